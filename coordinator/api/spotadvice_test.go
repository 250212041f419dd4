// SPDX-License-Identifier: Apache-2.0

package api

import (
	"math"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// market is a state in which time passes.
type market struct {
	t   *testing.T
	st  *state.State
	now time.Duration
	seq uint64
}

func (m *market) apply(e *journalv1.Entry) state.Result {
	m.t.Helper()
	e.TimeMs = 1e9 + m.now.Milliseconds()
	r, _, err := m.st.Apply(e)
	if err != nil {
		m.t.Fatal(err)
	}
	return r
}

func (m *market) hello(epoch uint64, machine *volleyv1.Machine) {
	m.t.Helper()
	m.seq = 0
	m.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "a", Name: "a", Epoch: epoch, Capacity: &volleyv1.Resources{CpuMilli: 4000}, Machine: machine,
	}}}})
}

// taken has machines taken away, each after so long.
func (m *market) taken(n int, after time.Duration) {
	m.t.Helper()
	for i := range n {
		m.hello(uint64(i+1), &volleyv1.Machine{Spot: true, Going: true, LeftMs: after.Milliseconds()})
		m.now += after
		m.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerLeft{WorkerLeft: &journalv1.WorkerLeft{NodeId: "a", Epoch: uint64(i + 1)}}})
	}
	m.hello(uint64(n+1), &volleyv1.Machine{Spot: true})
}

// job runs tasks of a length, each with a checkpoint that has taken so long.
func (m *market) job(n uint64, length, save time.Duration, spec *volleyv1.JobSpec) *state.Job {
	m.t.Helper()
	spec.Name = "j"
	id := m.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: n, Array: true, Spec: spec, Tally: true}}}).Job
	w := m.st.WorkerByNode("a")
	lease := m.apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "a", Job: id, Attempt: 1, Parallel: 4, Runs: []uint64{0, n}}}}).Lease
	lr := &volleyv1.LeaseReport{LeaseId: lease, Finished: []uint64{0, n}}
	for i := range n {
		lr.DurationUs = append(lr.DurationUs, uint64(length.Microseconds()))
		if save > 0 {
			lr.Saved = append(lr.Saved, i, 1)
			lr.SavedNumber, lr.SavedMs, lr.SavedTookMs = append(lr.SavedNumber, 1), append(lr.SavedMs, 0), append(lr.SavedTookMs, uint32(save.Milliseconds()))
		}
	}
	m.seq++
	m.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: "a", Epoch: w.Epoch, Session: w.Session, Report: &volleyv1.Report{Seq: m.seq, Leases: []*volleyv1.LeaseReport{lr}},
	}}})
	return m.st.Job(id)
}

func TestSpotAdvice(t *testing.T) {
	t.Parallel()
	every := func(d time.Duration) *volleyv1.JobSpec {
		return &volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{EveryMs: d.Milliseconds()}}
	}
	plain := func() *volleyv1.JobSpec { return &volleyv1.JobSpec{} }
	const rare, often = 3, 12 // machines that are taken away
	tests := []struct {
		name         string
		machines     int
		n            uint64
		length, save time.Duration
		spec         *volleyv1.JobSpec
		every, tasks time.Duration // that are advised
	}{
		{"an hour without checkpoints", often, 3, time.Hour, 0, plain(), 0, 871 * time.Second},
		{"one task, which is all there is", often, 1, time.Hour, 0, plain(), 0, 871 * time.Second},
		{"short tasks", often, 3, 10 * time.Minute, 0, plain(), 0, 0},
		{"too few machines", rare, 3, time.Hour, 0, plain(), 0, 0},
		{"saved far too often", often, 3, 4 * time.Hour, 30 * time.Second, every(0), 735 * time.Second, 0},
		{"saved far too rarely", often, 3, 4 * time.Hour, 30 * time.Second, every(2 * time.Hour), 735 * time.Second, 0},
		{"saved about as often as is best", often, 3, 4 * time.Hour, 30 * time.Second, every(20 * time.Minute), 0, 0},
		{"too few checkpoints", often, 2, 4 * time.Hour, 30 * time.Second, every(0), 0, 0},
		{"no checkpoint was measured", often, 3, 4 * time.Hour, 0, every(0), 0, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			m := &market{t: t, st: state.New()}
			m.taken(tt.machines, 150*time.Minute) // 0.4 an hour
			j := m.job(tt.n, tt.length, tt.save, tt.spec)
			a := spotAdvice(m.st, j, m.st.SpotPools(m.st.Now()))
			if a != nil {
				findingtest.WantKind(t, finding.SpotWorkRepeated, describeSpotAdvice(a))
			}
			if (a != nil) != (tt.every+tt.tasks > 0) {
				t.Fatalf("advice %v", a)
			}
			if a == nil {
				return
			}
			near := func(ms int64, d time.Duration) bool {
				return math.Abs(float64(ms-d.Milliseconds())) <= 0.01*float64(d.Milliseconds())
			}
			if !near(a.GetEveryMs(), tt.every) || !near(a.GetLengthMs(), tt.tasks) || math.Abs(a.GetTakenPerHour()-0.4) > 0.001 || a.GetTaskMs() != tt.length.Milliseconds() {
				t.Errorf("advice %v", a)
			}
		})
	}
}
