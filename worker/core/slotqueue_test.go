// SPDX-License-Identifier: Apache-2.0

package core_test

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
)

// queue grants the leases from first to last for a slot.
func (w worker) queue(slot, first, last uint64) {
	w.tb.Helper()
	for id := first; id <= last; id++ {
		if _, _, err := w.Grant(&volleyv1.Grant{LeaseId: id, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}, Slot: slot}); err != nil {
			w.tb.Fatal(err)
		}
	}
}

func (w worker) readyIDs() (ids []uint64) {
	for _, l := range w.Ready() {
		ids = append(ids, l.ID())
	}
	return ids
}

func (w worker) runToEnd(id uint64) {
	l := w.Lease(id)
	w.Finish(l, w.start(l, 1), &core.Result{StartedAt: began})
}

func (w worker) revoke(r *volleyv1.Revoke) {
	w.tb.Helper()
	if _, err := w.Revoke(r); err != nil {
		w.tb.Fatal(err)
	}
}

func TestQueuedLeasesRunOneAtATime(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	first := w.grant(1, 0, 0, 1)
	task := w.start(first, 1)
	w.queue(1, 2, 6)
	expect(t, "while the first runs", []uint64(nil), w.readyIDs())
	w.Finish(first, task, &core.Result{StartedAt: began})
	expect(t, "after it", []uint64{2}, w.readyIDs())
	w.revoke(&volleyv1.Revoke{LeaseId: 3})
	expect(t, "after a queued one was taken back", []uint64{2}, w.readyIDs())
	w.revoke(&volleyv1.Revoke{LeaseId: 2})
	expect(t, "after the holder was taken back", []uint64{4}, w.readyIDs())
	w.revoke(&volleyv1.Revoke{LeaseId: 4, Drop: true})
	expect(t, "after the holder was dropped", []uint64{5}, w.readyIDs())

	sent := w.send()
	w.ack(sent[len(sent)-1].GetSeq())
	w.connect()
	w.queue(1, 7, 7)
	expect(t, "when the lease that names the slot is forgotten", []uint64{5}, w.readyIDs())
	for id := uint64(5); id <= 7; id++ {
		w.runToEnd(id)
	}
	w.queue(1, 8, 9)
	expect(t, "when the grant comes after the end of all", []uint64{8}, w.readyIDs())
}

func TestLeaseIsQueuedBehindAnAdoptedTask(t *testing.T) {
	t.Parallel()
	w := worker{core.New(core.Config[struct{}]{}), t}
	var task core.Task
	adopted := w.Adopt(5, &task, 0, 1, 1)
	w.connect()
	w.queue(5, 6, 6)
	expect(t, "while it runs", []uint64(nil), w.readyIDs())
	w.Finish(adopted, &task, &core.Result{StartedAt: began})
	expect(t, "after it", []uint64{6}, w.readyIDs())
}

func TestQueuedLeasesShareAReport(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	w.grant(1, 0, 0, 1)
	w.queue(1, 2, 10)
	at := time.Unix(100, 0)
	w.NoteCut(at, 1)
	for id := uint64(1); id <= 8; id++ {
		if w.runToEnd(id); w.ReportDue(at, false) <= 0 {
			t.Fatalf("the end of lease %d forces a report", id)
		}
	}
	if w.runToEnd(9); w.ReportDue(at, false) > 0 {
		t.Error("no report is due although the queue runs dry")
	}
	if sent := w.send(); len(sent) != 1 || len(sent[0].GetLeases()) != 9 {
		t.Errorf("sent %v, want one report of 9 leases", sent)
	}
}

// TestLateTopUpKeepsItsSlot: a lease that had run out when its top-up came is still ahead of the next one.
func TestLateTopUpKeepsItsSlot(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	w.grant(1, 0, 0, 1)
	w.queue(1, 2, 2)
	w.runToEnd(1)
	w.runToEnd(2)
	if _, _, err := w.Grant(&volleyv1.Grant{LeaseId: 2, Attempt: 1, Parallel: 1, Runs: []uint64{1, 2}, Slot: 1}); err != nil {
		t.Fatal(err)
	}
	w.queue(1, 3, 3)
	w.runToEnd(2)
	expect(t, "before its last task", []uint64{2}, w.readyIDs())
	w.runToEnd(2)
	expect(t, "after it", []uint64{3}, w.readyIDs())
}
