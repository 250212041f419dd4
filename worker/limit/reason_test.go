// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestRefusalKeepsTheServersWords(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		`{"error": {"type": "quota", "message": "No \"credit\""}}`: `429: No "credit"`,
		`{"error": "ratelimited"}`:                                 `429: {"error": "ratelimited"}`,
		"<html><style>p {}</style><p>Slow\r\n&amp; steady</p>":     "429: Slow & steady",
		"d\xe9pass\n":                          "429: d\uFFFDpass",
		"{}":                                   "429",
		strings.Repeat("x", 2*maxRefusalBytes): "429: " + strings.Repeat("x", maxReasonBytes-8) + "…",
	} {
		resp := &http.Response{Status: "429", Body: io.NopCloser(strings.NewReader(body))}
		if got := describeRefusal(resp); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if left, _ := io.ReadAll(resp.Body); string(left) != body {
			t.Errorf("%s: the task gets %.80q", want, left)
		}
		line, _ := json.Marshal(map[string]any{"permit": 1, "status": 429, "reason": body})
		if r, err := parseReport(line, time.Now()); err != nil || r.signal.Reason != want {
			t.Errorf("%s: reported as %+v, %v", want, r, err)
		}
	}
}
