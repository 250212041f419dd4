// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestSilenceIsNotToldTooOften(t *testing.T) {
	t.Parallel()
	w := silenceWarner{&volleyv1.Silence{Task: "1:0", Attempt: 1, SilentMs: 30}, time.Unix(0, 0)}
	for _, c := range []struct {
		silence *volleyv1.Silence
		after   time.Duration
		want    bool
	}{
		{nil, time.Hour, false},
		{&volleyv1.Silence{Task: "1:0", Attempt: 1, SilentMs: 89}, time.Minute, false},
		{&volleyv1.Silence{Task: "1:0", Attempt: 1, SilentMs: 90}, time.Minute, true},
		{&volleyv1.Silence{Task: "1:0", Attempt: 2, SilentMs: 30}, time.Minute, true},
		{&volleyv1.Silence{Task: "1:1", Attempt: 1, SilentMs: 30}, time.Minute, false},
		{&volleyv1.Silence{Task: "1:1", Attempt: 1, SilentMs: 30}, time.Hour, true},
	} {
		if got := w.isNews(c.silence, w.lastAt.Add(c.after)); got != c.want {
			t.Errorf("%v after %v is news: %v", c.silence, c.after, got)
		}
	}
}
