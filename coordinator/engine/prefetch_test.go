// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestPrefetchWaitsForFormat: while a coordinator reads format 6 only, short jobs run one by one. They are
// queued on the worker from the first full plan after its upgrade.
func TestPrefetchWaitsForFormat(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.core.journal = older{r.core.journal, 6}
	r.core = NewCore(r.core.journal, "test", r.opts, r.core.release)
	r.core.startLeading(r.wall())
	join := hello("n")
	join.GetWorkerHello().GetHello().KnowsQueuedLeases = true
	r.do(join)
	r.submitMany(100, func(uint64) {})
	s := r.core.State()
	leases := func() []uint64 { return s.WorkerByNode("n").Leases() }
	for seq := range uint64(20) {
		if len(leases()) != 1 || s.Format() != 6 {
			t.Fatalf("after %d jobs the worker has the leases %v, and the state is of format %d", seq, leases(), s.Format())
		}
		r.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{
			Seq: seq + 1, Leases: []*volleyv1.LeaseReport{{LeaseId: leases()[0], Finished: []uint64{0, 1}, DurationUs: []uint64{1000}}},
		}}}})
		r.now = r.now.Add(fullPlanInterval)
		r.commit()
	}
	r.core.journal = older{r.mem, 7}
	r.now = r.now.Add(fullPlanInterval)
	if r.commit(); len(leases()) < 10 || !s.Lease(leases()[1]).Queued() || s.Format() != 7 {
		t.Errorf("after the upgrade the worker has the leases %v, and the state is of format %d", leases(), s.Format())
	}
}
