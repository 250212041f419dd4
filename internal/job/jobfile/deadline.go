// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"

	"github.com/volley-batch/volley/internal/job/calendar"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func readDeadline(d *decoder, n *node, path string, s jobSpec) {
	const hint = "write a duration such as 12h, or a date and time such as 2026-12-28 09:00"
	if !strings.ContainsAny(n.text, "-:/") {
		ms, _ := d.duration(n, path)
		s.Deadline = &volleyv1.Deadline{AfterMs: ms}
		return
	}
	zone, err := calendar.LocalZone()
	if err != nil {
		d.errorf(n, path, "write a duration such as 12h", "%s: %s", path, err)
		return
	}
	local, err := calendar.New(&volleyv1.BusinessCalendar{Zone: zone})
	if err != nil {
		d.errorf(n, path, hint, "%s: %s", path, err)
		return
	}
	// A date alone could mean its beginning or its end.
	at, err := local.ParseTime(n.text)
	if err != nil || !strings.Contains(n.text, ":") || at.UnixMilli() <= 0 {
		d.errorf(n, path, hint, "%s must be a duration, or a date with a time, not %s", path, n.describe())
		return
	}
	s.Deadline = &volleyv1.Deadline{At: at.UnixMilli()}
}
