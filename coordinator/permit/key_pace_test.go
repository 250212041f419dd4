// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/coordinator/internal/siteturns"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPaceOfKey(t *testing.T) {
	t.Parallel()
	l := perSecond("web", 1)
	l.Keyed = true
	o := newOne(t, l, perSecond("all", 1))
	o.want(1, 1, 3, &volleyv1.LimitUse{Name: "web", Key: "busy"})
	o.want(1, 1, 1, &volleyv1.LimitUse{Name: "web", Key: "delayed", SpacingMs: 5000})
	o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{
		{Limit: "web", Key: "paused", Refusals: 1, HoldMs: 3000}, {Limit: "web", Key: "closed", Refusals: 1, HoldMs: 60_000},
	}})
	o.pass(50 * time.Millisecond)
	isNear := cmp.Comparer(func(a, b time.Duration) bool { return (a - b).Abs() < 100*time.Millisecond })
	for key, want := range map[string]siteturns.Pace{
		"new":     {Spacing: time.Second},
		"busy":    {Wait: time.Second, Spacing: time.Second, Requests: 2, IsInUse: true},
		"delayed": {Wait: 5 * time.Second, Spacing: 5 * time.Second, IsInUse: true},
		"paused":  {Wait: 3 * time.Second, Spacing: time.Second, IsInUse: true},
		"closed":  {Wait: time.Minute, Spacing: time.Second, IsInUse: true, HasLongPause: true},
	} {
		if diff := cmp.Diff(want, o.a.PaceOf(o.now, "web", key), isNear); diff != "" {
			t.Errorf("%s (-want +got):\n%s", key, diff)
		}
	}
	for _, name := range []string{"all", "deleted"} {
		if got := o.a.PaceOf(o.now, name, "busy"); got != (siteturns.Pace{}) {
			t.Errorf("the limit %s has no keys, but a pace: %+v", name, got)
		}
	}
}
