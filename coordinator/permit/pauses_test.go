// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPausesAreListedAndRestored(t *testing.T) {
	t.Parallel()
	web := &volleyv1.Limit{Name: "web", Keyed: true, Rates: []*volleyv1.Rate{{Amount: 10, WindowMs: 1000}}}
	o := newOne(t, web, &volleyv1.Limit{Name: "x", Concurrency: 1, Paused: true})
	wantPauses := func(after time.Duration, want ...*volleyv1.Pause) {
		t.Helper()
		if diff := cmp.Diff(want, o.a.Pauses(o.now.Add(after), o.unix+after.Milliseconds()), protocmp.Transform()); diff != "" {
			t.Error(diff)
		}
	}
	o.a.Request(o.now, o.unix, 1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "web", Key: "example.com", Refusals: 1, HoldMs: 60_000, Reason: "429", Job: 7}}})
	site := &volleyv1.Pause{Limit: "web", Key: "example.com", Until: o.unix + 60_000, Reason: "429", Job: 7}
	wantPauses(time.Second, &volleyv1.Pause{Limit: "x"}, site)
	o.lead("another clock", web)
	o.a.RestorePause(o.now, o.unix, site)
	wantPauses(time.Second, site)
	wantPauses(time.Minute)
	o.a.Resume("web")
	wantPauses(0)
}
