// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/job/startrate"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOwnLimitIsOnlyForStartsOfItsJob(t *testing.T) {
	t.Parallel()
	name := startrate.LimitName(7)
	wantOf := func(id, job uint64, startsTask bool) *volleyv1.PermitWant {
		return &volleyv1.PermitWant{Id: id, Job: job, StartsTask: startsTask, Count: 100, Limits: []*volleyv1.LimitUse{of(name)}}
	}
	pauseBy := func(job uint64) []*volleyv1.LimitSignal {
		return []*volleyv1.LimitSignal{{Limit: name, Job: job, HoldMs: 60_000}}
	}
	o := newOne(t, perSecond(name, 5))
	ofProgram := &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{wantOf(1, 7, true)}, Signals: pauseBy(7)}
	DropTaskStarts(ofProgram)
	o.say(9, ofProgram)
	o.say(1, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{wantOf(2, 8, true), wantOf(3, 7, false), wantOf(4, 7, true)}, Signals: pauseBy(8)})
	o.say(2, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{wantOf(5, 7, true)}})
	o.pass(10 * time.Second)
	if n := o.given(1) + o.given(2) + o.given(3); n != 0 {
		t.Errorf("others got %d permits", n)
	}
	if n := o.given(4) + o.given(5); n < 49 || n > 51 { // one is granted ahead
		t.Errorf("two workers got %d permits in 10 s at 5/1s", n)
	}
}
