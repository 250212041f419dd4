// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
)

func TestDoWith(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	var before, after int
	var got answer
	refusal := errors.New("no")
	do := func(verdict error) {
		before, after, got = -1, -1, answer{}
		r.core.DoWith(r.wall(), submit("a"), Views{
			Before: func(s *state.State) error { before = s.Jobs(); return verdict },
			After:  func(s *state.State, _ state.Result) { after = s.Jobs() },
		}, func(res state.Result, err error) { got = answer{true, res, err} })
	}
	if do(refusal); before != 0 || after != -1 || !errors.Is(got.err, refusal) || r.core.State().Jobs() != 0 {
		t.Errorf("refused: the views saw %d and %d jobs, the answer is %+v", before, after, got)
	}
	if do(nil); before != 0 || after != 1 || got.done {
		t.Errorf("before the commit: the views saw %d and %d jobs, the answer is %+v", before, after, got)
	}
	if r.commit(); got.err != nil || got.result.Job != 1 {
		t.Errorf("the answer is %+v", got)
	}
}

// submitMany submits jobs in batches of a thousand, and calls then with the number of each.
func (r *rig) submitMany(jobs int, then func(job uint64)) {
	for n := range jobs {
		r.do(submit("a"))
		if then(r.core.State().LastJob()); n%1000 == 0 {
			r.commit()
		}
	}
	r.commit()
}

// TestPurgeKeepsUp: separate jobs end by the thousand in a second, and must go as fast.
func TestPurgeKeepsUp(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{KeepJobs: 10})
	r.submitMany(3*maxPurge+500, func(job uint64) { r.do(cancel(job)) })
	r.run(time.Second)
	if n := r.core.State().Jobs(); n != 10 {
		t.Errorf("%d jobs are left, want 10", n)
	}
}

func TestSnapshotsGrowRarerWithJobs(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{SnapshotRecords: 100})
	r.submitMany(2*jobsPerInterval, func(uint64) {})
	for r.commit(); !r.core.snapshots.writing.Load(); r.commit() {
		r.do(submit("b"))
	}
	if n := r.mem.Stats().RecordsSinceSnapshot; n != 200 {
		t.Errorf("a snapshot began after %d records, want 200", n)
	}
}
