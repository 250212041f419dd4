// SPDX-License-Identifier: Apache-2.0

package core_test

import (
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/core"
)

const (
	now    = clock.Moment(time.Hour)
	failed = volleyv1.Outcome_OUTCOME_FAILED
	killed = volleyv1.Outcome_OUTCOME_KILLED
)

var began = time.UnixMilli(1000)

type lease = core.Lease[struct{}]

// worker drives a core for a test.
type worker struct {
	*core.Core[struct{}]
	tb testing.TB
}

func newWorker(tb testing.TB) worker {
	tb.Helper()
	w := worker{core.New(core.Config[struct{}]{}), tb}
	w.connect()
	return w
}

func (w worker) connect() *volleyv1.Hello {
	w.Disconnect()
	w.Flush()
	h := &volleyv1.Hello{}
	w.Hello(h, now)
	w.Receive(&volleyv1.ConnectResponse{Welcome: &volleyv1.Welcome{}}, now)
	return h
}

func (w worker) grant(id uint64, priority int32, runs ...uint64) *lease {
	w.tb.Helper()
	l, _, err := w.Grant(&volleyv1.Grant{LeaseId: id, Attempt: 1, Parallel: 2, Priority: priority, Runs: runs})
	if err != nil {
		w.tb.Fatal(err)
	}
	return l
}

func (w worker) start(l *lease, most uint64) *core.Task {
	t := &core.Task{}
	w.Start(l, t, most)
	return t
}

func (w worker) ack(seq uint64) { w.Receive(&volleyv1.ConnectResponse{AckedSeq: seq}, now) }

// send returns copies of the reports that are to be sent.
func (w worker) send() (sent []*volleyv1.Report) {
	w.Flush()
	for r := w.NextReport(now); r != nil; r = w.NextReport(now) {
		sent = append(sent, proto.CloneOf(r.Message()))
		w.NoteSent(r)
	}
	return sent
}

func expect(t *testing.T, what string, want, got any) {
	t.Helper()
	if diff := cmp.Diff(want, got, protocmp.Transform(), cmpopts.EquateNaNs()); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func TestStartOrder(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	w.grant(3, 0, 30, 1)
	w.grant(2, 0, 21, 1)
	w.grant(4, 0, 40, 1)
	w.grant(4, 5) // a new priority alone
	if _, _, err := w.Grant(&volleyv1.Grant{LeaseId: 2, Attempt: 2, Parallel: 2, Runs: []uint64{20, 1}}); err != nil {
		t.Fatal(err)
	}
	var got [][2]uint64
	for w.Unstarted() > 0 {
		task := w.start(w.Ready()[0], 10)
		got = append(got, [2]uint64{task.First, uint64(task.Attempt)})
	}
	expect(t, "index and attempt", [][2]uint64{{40, 1}, {20, 2}, {21, 1}, {30, 1}}, got)
	if w.Lease(2).HasFreeSlot() || !w.Lease(3).HasFreeSlot() {
		t.Error("two tasks of a lease may run at once, no more and no fewer")
	}
}

func TestStartInGrantOrder(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	l := w.grant(1, 0, 90, 2)
	l.StartsInGrantOrder = true
	w.grant(1, 0, 50, 1, 70, 1)
	w.grant(1, 0, 10, 1)
	got := []uint64{w.start(l, 1).First}
	w.Requeue(l, w.start(l, 1))
	got = append(got, w.start(l, 1).First)
	w.grant(1, 0, 5, 1)
	w.HandBack(l, sharding.NewSet(sharding.Run{First: 70, Count: 1}))
	for w.Unstarted() > 0 {
		got = append(got, w.start(l, 1).First)
	}
	expect(t, "indexes", []uint64{90, 91, 50, 10, 5}, got)
}

func TestMalformedMessages(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	for _, g := range []*volleyv1.Grant{{Attempt: 1, Runs: []uint64{0, 1}}, {LeaseId: 1, Runs: []uint64{0, 1}}, {LeaseId: 1, Attempt: 1, Runs: []uint64{0}}} {
		if l, _, err := w.Grant(g); err == nil || l != nil || len(w.Leases()) > 0 {
			t.Errorf("%v is taken", g)
		}
	}
	w.grant(1, 0, 0, 1)
	if v, err := w.Revoke(&volleyv1.Revoke{LeaseId: 1, Runs: []uint64{0}}); err == nil || v.Lease != nil || w.Unstarted() != 1 {
		t.Error("a malformed revoke is taken")
	}
}

func TestHowEndsAreReported(t *testing.T) {
	t.Parallel()
	result := func(outcome volleyv1.Outcome) *volleyv1.LeaseReport {
		r := &volleyv1.LeaseReport{Finished: []uint64{0, 1}, StartMs: []int64{1000}, DurationUs: []uint64{0}}
		if outcome != 0 {
			r.Outcome = []uint32{uint32(outcome)}
		}
		return r
	}
	preempted := func(moved ...uint64) *volleyv1.LeaseReport {
		return &volleyv1.LeaseReport{Preempted: []uint64{0, 1}, PreemptedAgoMs: []uint64{7}, Moved: moved}
	}
	noProcess := result(killed)
	noProcess.ExitCode = []uint32{1<<16 - 1}
	for name, tt := range map[string]struct {
		causes  []core.StopCause
		outcome volleyv1.Outcome
		lost    bool
		want    *volleyv1.LeaseReport
	}{
		"succeeded":                     {want: result(0)},
		"failed":                        {outcome: failed, want: result(failed)},
		"killed, whatever it says":      {causes: []core.StopCause{core.Killed}, want: result(killed)},
		"killed, and not started":       {causes: []core.StopCause{core.Killed}, outcome: volleyv1.Outcome_OUTCOME_NOT_STARTED, want: noProcess},
		"the first cause stays":         {causes: []core.StopCause{core.Killed, core.Moved}, outcome: failed, want: result(killed)},
		"preempted":                     {causes: []core.StopCause{core.Preempted}, outcome: killed, want: preempted()},
		"moved":                         {causes: []core.StopCause{core.Moved}, outcome: killed, want: preempted(0, 1)},
		"done before it could be moved": {causes: []core.StopCause{core.Moved}, want: result(0)},
		"lost":                          {lost: true, want: preempted()},
		"lost while it was moved":       {causes: []core.StopCause{core.Moved}, lost: true, want: preempted()},
		"returned":                      {causes: []core.StopCause{core.Returned}, outcome: failed, want: &volleyv1.LeaseReport{Returned: []uint64{0, 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorker(t)
			l := w.grant(1, 0, 0, 1)
			task := w.start(l, 1)
			for _, cause := range tt.causes {
				task.Stop(cause)
			}
			w.Finish(l, task, &core.Result{Outcome: tt.outcome, Lost: tt.lost, StartedAt: began, EndedAgo: 7 * time.Millisecond})
			tt.want.LeaseId = 1
			expect(t, "reports", []*volleyv1.Report{{Seq: 1, Leases: []*volleyv1.LeaseReport{tt.want}}}, w.send())
			if w.ack(1); len(w.Leases()) > 0 || w.Pending() > 0 {
				t.Error("something is held after the acknowledgement")
			}
		})
	}
}

// TestColumns: a column that begins late is filled up, indexes of one process share its time, and
// memory that is used again brings nothing along.
func TestColumns(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	for seq := range uint64(3) {
		l := w.grant(1, 0, 0, 6)
		l.HasMetric = true
		w.Finish(l, w.start(l, 1), &core.Result{StartedAt: began})
		w.Finish(l, w.start(l, 2), &core.Result{StartedAt: began.Add(time.Second), Duration: 2 * time.Millisecond, Output: []byte("{}"), HasMetric: true, GPU: core.GPUUse{Millis: 8}})
		w.Finish(l, w.start(l, 1), &core.Result{StartedAt: began, Outcome: failed, ExitCode: 3, Reason: "why"})
		first, second := w.start(l, 1), w.start(l, 1)
		w.NoteStarted(l, second)
		w.NoteStarted(l, first)
		w.NoteStarted(l, first)
		w.NoteCheckpoint(1, core.Checkpoint{Index: 5, Number: 1, Until: began})
		w.NoteCheckpoint(1, core.Checkpoint{Index: 5, Number: 2, Until: began, Took: time.Microsecond, Local: true})
		w.NoteCheckpoint(1, core.Checkpoint{Index: 4, Number: 1, Until: began.Add(time.Second), Local: true})
		nan := math.NaN()
		expect(t, "reports", []*volleyv1.Report{{Seq: 2*seq + 1, Leases: []*volleyv1.LeaseReport{{
			LeaseId: 1, Finished: []uint64{0, 4}, StartMs: []int64{1000, 1000, 0, -1000}, DurationUs: []uint64{0, 1000, 1000, 0},
			Outcome: []uint32{0, 0, 0, uint32(failed)}, ExitCode: []uint32{0, 0, 0, 3}, Reason: []uint32{0, 0, 0, 1}, Reasons: []string{"why"},
			ReasonFindings: []*volleyv1.ReasonFindings{{}},
			Metric:         []float64{nan, 0, nan, nan}, Output: [][]byte{nil, []byte("{}"), nil, nil}, Started: []uint64{4, 2}, GpuMs: []uint64{0, 4, 4, 0},
			Saved: []uint64{4, 2}, SavedNumber: []uint64{1, 2}, SavedMs: []int64{2000, -1000}, SavedTookMs: []uint32{0, 1}, SavedHere: true,
		}}}}, w.send())
		w.Finish(l, first, &core.Result{Lost: true})
		w.Finish(l, second, &core.Result{Lost: true})
		w.send()
		w.ack(2*seq + 2)
	}
}

func TestFindingsAreInternedWithReasons(t *testing.T) {
	t.Parallel()
	ofKind := func(name string) []*volleyv1.Finding { return []*volleyv1.Finding{{Kind: name}} }
	w := newWorker(t)
	l := w.grant(1, 0, 0, 7)
	for _, r := range []core.Result{
		{},
		{Findings: ofKind("a")},
		{Reason: "x", Findings: ofKind("a")},
		{Reason: "x", Findings: ofKind("b")},
		{Findings: ofKind("a")},
		{Reason: "x", Findings: ofKind("\xff")},
		{},
	} {
		w.Finish(l, w.start(l, 1), &r)
	}
	got := w.send()[0].GetLeases()[0]
	expect(t, "column", []uint32{0, 1, 2, 3, 1, 4, 0}, got.GetReason())
	expect(t, "reasons", []string{"", "x", "x", "x"}, got.GetReasons())
	expect(t, "findings", []*volleyv1.ReasonFindings{{Findings: ofKind("a")}, {Findings: ofKind("a")}, {Findings: ofKind("b")}, {}}, got.GetReasonFindings())
}

func TestHelloAndRepeatedGrants(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	l := w.grant(1, 0, 0, 5)
	w.Finish(l, w.start(l, 1), &core.Result{})
	w.NoteStarted(l, w.start(l, 1))
	w.start(l, 1)
	if _, err := w.Revoke(&volleyv1.Revoke{LeaseId: 1, Runs: []uint64{4, 1}}); err != nil {
		t.Fatal(err)
	}
	sent := w.send()
	if w.grant(1, 0, 0, 5); w.Unstarted() != 1 {
		t.Errorf("%d indexes wait after a repeated grant, want the one that did before", w.Unstarted())
	}
	expect(t, "hello", &volleyv1.Hello{Number: 2, LastSeq: 1, Held: []*volleyv1.HeldLease{
		{LeaseId: 1, Finished: []uint64{0, 1}, Unfinished: []uint64{1, 3}, Running: []uint64{1, 1}},
	}}, w.connect())
	expect(t, "repeated reports", sent, w.send())
	w.grant(1, 0, 4, 1)
	if w.ack(1); w.Unstarted() != 2 || !l.Holds(4) || l.Holds(0) {
		t.Error("what was handed back before the Hello and granted after it is not held")
	}
}

func TestDroppedLeaseReportsNothing(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	l := w.grant(1, 0, 0, 4)
	w.Finish(l, w.start(l, 1), &core.Result{})
	running, missed := w.start(l, 1), w.start(l, 1)
	if v, err := w.Revoke(&volleyv1.Revoke{LeaseId: 1, Drop: true}); err != nil || !v.Covers(running) {
		t.Fatalf("a running task is not covered: %v", err)
	}
	w.NoteStarted(l, running)
	w.NoteCheckpoint(1, core.Checkpoint{Number: 1})
	w.Finish(l, running, &core.Result{})
	w.Requeue(l, missed)
	if sent := w.send(); len(sent) > 0 || len(w.Leases()) > 0 || w.Unstarted() > 0 {
		t.Errorf("reports %v, %d leases, %d indexes wait", sent, len(w.Leases()), w.Unstarted())
	}
}

func TestNextProcessTakesOver(t *testing.T) {
	t.Parallel()
	w := worker{core.New(core.Config[struct{}]{}), t}
	var last *core.Report
	for _, l := range []*volleyv1.LeaseReport{
		{LeaseId: 1, Started: []uint64{0, 2}},
		{LeaseId: 1, Started: []uint64{2, 1}, Finished: []uint64{0, 1}, Returned: []uint64{3, 1}},
	} {
		var err error
		if last, err = w.Restore(&volleyv1.Report{Seq: 17, Leases: []*volleyv1.LeaseReport{l}}); err != nil {
			t.Fatal(err)
		}
	}
	w.Adopt(1, &core.Task{}, 1, 1, 1)
	if w.MayStart(now) || w.NextReport(now) != nil {
		t.Error("it starts or sends before its first session")
	}
	expect(t, "hello", &volleyv1.Hello{Number: 1, LastSeq: 1, Held: []*volleyv1.HeldLease{
		{LeaseId: 1, Finished: []uint64{0, 1}, Unfinished: []uint64{1, 1}, Running: []uint64{1, 1}},
	}}, w.connect())
	expect(t, "reports", []*volleyv1.Report{{Seq: 1, Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Finished: []uint64{0, 1}, Returned: []uint64{3, 1}}}}}, w.send())
	expect(t, "in place of an unreadable one", &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{{
		LeaseId: 1, Finished: []uint64{0, 1}, StartMs: []int64{1000}, DurationUs: []uint64{0}, Outcome: []uint32{uint32(failed)},
		ExitCode: []uint32{1<<16 - 1}, Reason: []uint32{1}, Reasons: []string{"gone"}, ReasonFindings: []*volleyv1.ReasonFindings{{}},
	}}}, last.AsFailed("gone", began))
}

func TestLargeResultsAreSplit(t *testing.T) {
	t.Parallel()
	const tasks = 100
	w := newWorker(t)
	l := w.grant(1, 0, 0, tasks)
	for range tasks {
		w.Finish(l, w.start(l, 1), &core.Result{Output: make([]byte, 64<<10)})
	}
	results := 0
	for _, m := range w.send() {
		results += len(m.GetLeases()[0].GetOutput())
		if size := proto.Size(m); size > 2<<20 {
			t.Errorf("report %d has %d bytes", m.GetSeq(), size)
		}
	}
	expect(t, "results", tasks, results)
}

// TestReportDue: how long results wait depends on who listens, on what the coordinator has asked
// for, and on whether the worker runs out of work.
func TestReportDue(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		asked          uint32 // by the coordinator
		alone, urgent  bool
		inFlight       int
		since, lastCut time.Duration // ago
		want           time.Duration
	}{
		"at first ten milliseconds":             {lastCut: 4 * ms, want: 6 * ms},
		"after a rest at once":                  {lastCut: time.Hour, want: -time.Hour + 10*ms},
		"a large cluster":                       {asked: 500, lastCut: 100 * ms, want: 400 * ms},
		"a report is on its way":                {asked: 500, inFlight: 1, since: 200 * ms, lastCut: time.Hour, want: 300 * ms},
		"out of work":                           {asked: 500, urgent: true, lastCut: ms, want: 0},
		"out of work, and one is on its way":    {asked: 500, urgent: true, inFlight: 1, lastCut: ms, want: 0},
		"out of work, and two are on their way": {asked: 500, urgent: true, inFlight: 2, since: ms, want: 499 * ms},
		"nobody listens":                        {alone: true, urgent: true, since: 30 * ms, want: 70 * ms},
		"the coordinator does not keep up":      {inFlight: core.MaxInFlight, urgent: true, since: 30 * ms, want: 70 * ms},
		"a coordinator that asks for a day":     {asked: 86_400_000, want: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorker(t)
			w.Receive(&volleyv1.ConnectResponse{ReportEveryMs: tt.asked}, now)
			l := w.grant(1, 0, 0, 1000)
			for range tt.inFlight {
				w.Finish(l, w.start(l, 1), &core.Result{})
				w.Flush()
			}
			w.NoteCut(began.Add(-tt.lastCut), 1)
			expect(t, "without news", core.Never, w.ReportDue(began, false))
			if tt.alone {
				w.Disconnect()
			}
			most := uint64(1)
			if tt.urgent {
				most = w.Unstarted() - 1
			}
			w.Finish(l, w.start(l, most), &core.Result{})
			w.ReportDue(began.Add(-tt.since), false)
			expect(t, "due in", tt.want, w.ReportDue(began, false))
		})
	}
}

func TestEndsOfWaitingTasksShareAReport(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		mostlyWaits bool
		running     uint64
		outcome     volleyv1.Outcome
		isUrgent    bool
	}{
		"many tasks that wait":    {mostlyWaits: true, running: 20},
		"few of them":             {mostlyWaits: true, running: 4, isUrgent: true},
		"one of them fails":       {mostlyWaits: true, running: 20, outcome: volleyv1.Outcome_OUTCOME_FAILED, isUrgent: true},
		"many tasks that compute": {running: 20, isUrgent: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorker(t)
			l := w.grant(1, 0, 0, tt.running)
			l.MostlyWaits = tt.mostlyWaits
			var last *core.Task
			for range tt.running {
				last = w.start(l, 1)
			}
			w.NoteCut(began, int(tt.running))
			w.Finish(l, last, &core.Result{Outcome: tt.outcome})
			expect(t, "due at once", tt.isUrgent, w.ReportDue(began, false) <= 0)
		})
	}
}

func BenchmarkTask(b *testing.B) {
	w := newWorker(b)
	l := w.grant(1, 0, 0, 1<<40)
	var task core.Task
	b.ReportAllocs()
	for n := 1; b.Loop(); n++ {
		w.Start(l, &task, 1)
		w.Finish(l, &task, &core.Result{StartedAt: began})
		if n%1000 == 0 {
			w.Flush()
			r := w.NextReport(now)
			w.NoteSent(r)
			w.ack(r.Seq())
		}
	}
}
