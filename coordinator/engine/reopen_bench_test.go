// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// reopenTasks have finished before.
const reopenTasks = 1_000_000

// BenchmarkReopen is what a lost leadership costs, and a start: the journal is opened
// and read with a million finished tasks in it, until its node leads again.
//
//	go test ./coordinator/engine -run '^$' -bench Reopen -benchtime 5x
func BenchmarkReopen(b *testing.B) {
	tasks := benchtest.Size[uint64](reopenTasks)
	cfg := journal.RaftConfig{Dir: b.TempDir()}
	open := func() (*journal.Raft, *engine.Core) {
		b.Helper()
		j, err := journal.OpenRaft(cfg)
		if err != nil {
			b.Fatal(err)
		}
		return j, engine.NewCore(j, "bench", engine.Options{}, func(*state.State, []state.Effect) {})
	}
	pump := func(j *journal.Raft, c *engine.Core, until func() bool) {
		b.Helper()
		for !until() {
			<-j.Ready()
			for ev, ok := j.Next(); ok; ev, ok = j.Next() {
				if err := c.HandleJournalEvent(time.Now(), ev); err != nil {
					b.Fatal(err)
				}
			}
			if err := c.Flush(time.Now()); err != nil {
				b.Fatal(err)
			}
		}
	}
	j, c := open()
	pump(j, c, c.Leading)
	do := func(e *journalv1.Entry) {
		b.Helper()
		pump(j, c, c.Accepts)
		done := false
		c.Do(time.Now(), e, func(_ state.Result, err error) {
			if done = true; err != nil {
				b.Fatalf("%.200v: %v", e, err)
			}
		})
		if err := c.Flush(time.Now()); err != nil {
			b.Fatal(err)
		}
		pump(j, c, func() bool { return done })
	}
	const step = 1000 // slots, and indexes of a report; each report is a record of its own
	do(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "n1", Name: "n1", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: step},
	}}}})
	do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
		Size: tasks, Array: true, Spec: &volleyv1.JobSpec{Name: "a", Resources: &volleyv1.Resources{CpuMilli: 1}},
	}}})
	ones, starts, durations, cpu := make([]uint32, step), make([]int64, step), make([]uint64, step), make([]uint64, step)
	clear(ones)
	for i := range starts {
		starts[i], durations[i], cpu[i] = int64(i), uint64(1000+i), uint64(i)
	}
	for seq := uint64(1); c.State().Job(1).Counts().GetSucceeded() < tasks; seq++ {
		leases := c.State().WorkerByNode("n1").Leases()
		if len(leases) == 0 {
			b.Fatal("nothing is granted")
		}
		l := c.State().Lease(leases[0])
		var done []uint64
		n := uint64(0)
		for r := range l.Unstarted(step).Ranges() {
			k := min(r.Count, step-n)
			if done, n = append(done, r.First, k), n+k; n == step {
				break
			}
		}
		do(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "n1", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: seq, Leases: []*volleyv1.LeaseReport{{
				LeaseId: l.ID, Finished: done, Outcome: ones[:n], ExitCode: ones[:n], StartMs: starts[:n], DurationUs: durations[:n], PeakKib: cpu[:n], CpuMs: cpu[:n],
			}}},
		}}})
	}
	if got := c.State().Job(1).Counts().GetSucceeded(); got != tasks {
		b.Fatalf("%d tasks have succeeded", got)
	}
	st := j.Stats()
	if err := j.Close(); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		j, c := open()
		pump(j, c, c.Leading)
		if c.State().Job(1).Counts().GetSucceeded() != tasks {
			b.Fatal("some are missing")
		}
		if err := j.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(st.RecordsSinceSnapshot), "records-replayed")
	b.ReportMetric(float64(st.BytesSinceSnapshot)/(1<<20), "MiB-replayed")
}
