// SPDX-License-Identifier: Apache-2.0

package earlystop

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/livehistory"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/metrichistory"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const tasksOfJob = 4

// leader is a judge with a real state, in which one lease has all tasks of one job. The rungs are 1, 2, 4, and so on.
type leader struct {
	request.Engine

	t         *testing.T
	judge     *Judge
	stopJudge func()
	lease     uint64
	log       strings.Builder

	mu      sync.Mutex
	state   *state.State
	refusal error // of all commands
	stopped []uint64
}

func newLeader(t *testing.T, groups ...uint32) *leader {
	l := &leader{t: t, state: state.New(), stopJudge: func() {}}
	l.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 64_000}, KnowsFormat8: true,
	}}}})
	l.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: tasksOfJob, Array: true, Spec: &volleyv1.JobSpec{
		Name: "j", Metric: &volleyv1.Metric{Name: "loss"}, NextInScoreGroup: groups,
		Stop: &volleyv1.StopRule{Method: volleyv1.StopMethod_STOP_METHOD_ASHA, Factor: 2, MinTasks: 2, MaxStep: 100},
	}}}})
	l.grantAll()
	l.startNewJudge()
	return l
}

func (l *leader) ViewLocal(_ context.Context, f func(*state.State)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l.state)
	return nil
}

func (l *leader) DoAll(_ context.Context, commands []engine.Command) []engine.Outcome {
	if l.refusal != nil {
		return []engine.Outcome{{Err: l.refusal}}
	}
	for _, c := range commands {
		if l.apply(c.Entry).Count > 0 {
			l.stopped = append(l.stopped, c.Entry.GetStopEarly().GetIndex())
		}
	}
	return nil
}

func (l *leader) apply(e *journalv1.Entry) state.Result {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.TimeMs = time.Now().UnixMilli()
	result, _, err := l.state.Apply(e)
	if err != nil {
		l.t.Error(err)
	}
	return result
}

// startNewJudge is a change of leader: only the state is left.
func (l *leader) startNewJudge() {
	l.stopJudge()
	ctx, cancel := context.WithCancel(l.t.Context())
	l.stopJudge = cancel
	l.judge = &Judge{Engine: l, Outputs: jobresults.NewOutputStore(l, nil, nil, nil), Live: livehistory.NewStore(), Log: slog.New(slog.NewTextHandler(&l.log, nil))}
	go l.judge.Run(ctx)
}

func (l *leader) grantAll() {
	l.lease++
	l.apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: uint32(l.lease), Parallel: tasksOfJob, Runs: []uint64{0, tasksOfJob}}}})
}

func (l *leader) historyOf(index uint64, values []float64) []*volleyv1.HistoryUpdate {
	s := &volleyv1.MetricSeries{Name: "loss", Values: values}
	for i := range values {
		s.Steps = append(s.Steps, uint64(i+1))
	}
	return []*volleyv1.HistoryUpdate{{LeaseId: l.lease, Index: index, Whole: true, AtRung: true, History: metrichistory.Encode([]*volleyv1.MetricSeries{s})}}
}

// reach sends the values of a running task, and checks which tasks that stops.
func (l *leader) reach(index uint64, values []float64, wantStopped ...uint64) {
	l.t.Helper()
	l.stopped = nil
	if err := l.judge.Live.Add(l.state.WorkerByNode("n").Num, l.historyOf(index, values)); err != nil {
		l.t.Fatal(err)
	}
	time.Sleep(pause)
	synctest.Wait()
	if !slices.Equal(l.stopped, wantStopped) {
		l.t.Errorf("task %d with %v stops %v, want %v", index, values, l.stopped, wantStopped)
	}
}

func (l *leader) finish(index uint64, values ...float64) {
	lr := &volleyv1.LeaseReport{LeaseId: l.lease, Finished: []uint64{index, 1}, Histories: l.historyOf(index, values)}
	l.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: "n", Epoch: 1, Session: l.state.WorkerByNode("n").Session, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{lr}},
	}}})
}

func TestNewLeaderComparesWithEndedTasks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t)
		l.reach(0, []float64{5})
		l.finish(1, 1, 1)
		l.reach(0, []float64{5}) // once at each rung
		l.startNewJudge()
		l.reach(0, []float64{5}, 0)
		l.reach(1, []float64{9, 9, 9, 9}) // it has ended
		time.Sleep(forgetInterval)
		left := l.judge.Live.Keys()
		if len(left) != 1 || left[0].Index != 0 {
			t.Errorf("live histories: %v", left)
		}
	})
}

func TestRerunBeginsANewComparison(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t)
		l.reach(0, []float64{1})
		l.reach(1, []float64{1})
		for i := range uint64(tasksOfJob) {
			l.finish(i, 1)
		}
		l.apply(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1}}})
		l.grantAll()
		l.reach(2, []float64{5})
		l.reach(0, []float64{6}, 0)
	})
}

func TestSeedsStopTogetherByTheirMean(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t, 1, 0, 3, 2)
		l.finish(0, 5, 5)
		l.finish(1, 5, 5)
		l.reach(2, []float64{8}) // an unlucky seed
		l.reach(3, []float64{1})
		l.reach(2, []float64{8, 8})
		l.reach(3, []float64{1, 4}, 2, 3)
	})
}

func TestRefusedStopIsLoggedAndTriedAgain(t *testing.T) {
	t.Parallel()
	for refusal, warns := range map[error]bool{engine.ErrFull: true, engine.ErrNotLeader: false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLeader(t)
			l.finish(0, 1, 1)
			l.refusal = fmt.Errorf("append: %w", refusal)
			l.reach(1, []float64{5})
			if strings.Contains(l.log.String(), "WARN") != warns {
				t.Errorf("%v: logged %q", refusal, l.log.String())
			}
			l.refusal = nil
			l.reach(1, []float64{5, 5}, 1)
		})
	}
}
