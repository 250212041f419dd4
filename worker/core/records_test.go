// SPDX-License-Identifier: Apache-2.0

package core_test

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
)

// TestRecordsAreBounded: rows come in order and before the end of their task, in reports of bounded size, and
// records are done only with the last of them.
func TestRecordsAreBounded(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	l := w.grant(1, 0, 0, 1)
	task := w.start(l, 1)
	var all []byte
	for i, size := range []int{400 << 10, 400 << 10, 400 << 10, rows.MaxRow, 10} {
		all = rows.Append(all, rows.Entry{Record: uint64(i), Text: make([]byte, size)})
	}
	for _, part := range core.SplitRecords(&volleyv1.RecordReport{Done: []uint64{0, 5}, Rows: all}) {
		w.NoteRecords(l, part)
	}
	w.Finish(l, task, &core.Result{})
	var got []byte
	sent := w.send()
	for n, m := range sent {
		if size := proto.Size(m); size > rows.MaxRow+100 {
			t.Errorf("report %d has %d bytes", n, size)
		}
		lr := m.GetLeases()[0]
		got = append(got, lr.GetRecords()[0].GetRows()...)
		last := n == len(sent)-1
		expect(t, "has done records, has the end", []bool{last, last}, []bool{len(lr.GetRecords()[0].GetDone()) > 0, len(lr.GetFinished()) > 0})
	}
	if len(sent) != 4 || !bytes.Equal(got, all) {
		t.Errorf("%d reports with %d bytes of rows, want 4 with %d", len(sent), len(got), len(all))
	}
}

func TestRoomForRecords(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	l := w.grant(1, 0, 0, 1)
	w.start(l, 1)
	r := &volleyv1.RecordReport{Rows: make([]byte, 1<<20)}
	fill := func() (mib int) {
		for ; w.HasRoomForRecords(); mib++ {
			w.NoteRecords(l, r)
		}
		w.Flush()
		return mib
	}
	expect(t, "MiB until the first cut, the second, and an acknowledgement", []int{8, 8, 0}, []int{fill(), fill(), fill()})
	w.ack(1)
	expect(t, "MiB after an acknowledgement", 8, fill())
	w.Disconnect()
	expect(t, "MiB for each cut without a session", []int{8, 8}, []int{fill(), fill()})
}

// TestHelloHoldsTasksForTheirRecords: a task that has ended without a result is given up only after its records.
func TestHelloHoldsTasksForTheirRecords(t *testing.T) {
	t.Parallel()
	records := func() *volleyv1.RecordReport { return &volleyv1.RecordReport{Index: 4, Tasks: 3, Done: []uint64{0, 1}} }
	for name, prepare := range map[string]func(w worker){
		"preempted": func(w worker) {
			l := w.grant(1, 0, 4, 3)
			task := w.start(l, 3)
			w.NoteRecords(l, records())
			task.Stop(core.Preempted)
			w.Finish(l, task, &core.Result{Outcome: killed})
		},
		"in the spool of a killed worker": func(w worker) {
			if _, err := w.Restore(&volleyv1.Report{Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Records: []*volleyv1.RecordReport{records()}}}}); err != nil {
				w.tb.Fatal(err)
			}
		},
		"never reported by a killed worker": func(w worker) { w.AdoptRecords(1, records()) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorker(t)
			prepare(w)
			h := w.connect()
			expect(t, "held", []*volleyv1.HeldLease{{LeaseId: 1, Finished: []uint64{4, 3}}}, h.GetHeld())
			sent := w.send()
			if len(sent) != 2 || sent[1].GetSeq() <= h.GetLastSeq() {
				t.Fatalf("reports are %v, want one from before the Hello and one from after it", sent)
			}
			expect(t, "records", []*volleyv1.RecordReport{records()}, sent[0].GetLeases()[0].GetRecords())
			expect(t, "preempted", []uint64{4, 3}, sent[1].GetLeases()[0].GetPreempted())
			w.ack(2)
			expect(t, "leases that are left", 0, len(w.Leases()))
		})
	}
	t.Run("running", func(t *testing.T) {
		t.Parallel()
		w := newWorker(t)
		l := w.grant(1, 0, 4, 3)
		w.start(l, 3)
		w.NoteRecords(l, records())
		expect(t, "held", []*volleyv1.HeldLease{{LeaseId: 1, Unfinished: []uint64{4, 3}}}, w.connect().GetHeld())
		expect(t, "reports", 1, len(w.send()))
	})
}

// TestLostRowsFailTheirTask: a running task whose rows cannot be read back must not succeed without them.
func TestLostRowsFailTheirTask(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	l := w.grant(1, 0, 0, 1)
	w.start(l, 1)
	w.NoteRecords(l, &volleyv1.RecordReport{Done: []uint64{0, 1}, Rows: rows.Append(nil, rows.Entry{Text: []byte("{}")})})
	got := w.Flush()[0].AsFailed("gone", began).GetLeases()[0]
	expect(t, "finished", []uint64{0, 1}, got.GetFinished())
	expect(t, "outcome", []uint32{uint32(failed)}, got.GetOutcome())
}
