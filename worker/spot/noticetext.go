// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"fmt"
	"strings"
	"time"
)

// parseNoticeText reads a notice in one of the forms of Config.File. Text that it cannot read becomes
// a notice that ends now, beside the error: the machine may be gone before a better one comes.
func parseNoticeText(text string, now time.Time) ([]Notice, error) {
	text = strings.TrimSpace(text)
	n := Notice{ID: "end", Kind: Deadline, Reason: "told to end"}
	if text == "" {
		return []Notice{n}, nil
	}
	if text == "none" {
		return nil, nil
	}
	if list, err := parseAction([]byte(text)); err == nil {
		list[0].ID = n.ID
		return list, nil
	}
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		n.At = now.Add(d)
		return []Notice{n}, nil
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		n.At = at
		return []Notice{n}, nil
	}
	n.At = now
	return []Notice{n}, fmt.Errorf(
		`%.80q is not a notice: want nothing, a duration such as 90s, a time such as 2026-01-02T15:04:05Z, {"action":"terminate","time":"2026-01-02T15:04:05Z"}, or none`, text)
}
