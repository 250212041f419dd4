// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/reconcile"
	"github.com/volley-batch/volley/coordinator/permit"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Some records need no call, so a budget counts as bypassed only if all of these hold.
const (
	// bypassDelay has passed since the first success. Workers report a request within half of it.
	bypassDelay = 2 * time.Second
	// minBypassRecords have succeeded, or a quarter of a smaller job.
	minBypassRecords = 10
	// Each running task finishes fewer than maxPaidRecordRate records a second, which no paid API allows.
	maxPaidRecordRate = 1000
)

// spendingGuard notices running jobs whose spending no budget can bound. It stops them as their budget would if their
// rules make that an error. Otherwise it has a bypass shown; the bill shows the other alarms by itself.
type spendingGuard struct {
	d    *Dispatcher
	loop *reconcile.Queue[uint64]

	mu sync.Mutex
	// unseen has the jobs of state.AwaitsFirstRequest and state.UnusedSharedLimit. A new leader begins anew.
	unseen map[uint64]*unseenWork
}

// unseenWork is what a job has done without any request.
type unseenWork struct {
	// doneBefore is the work of earlier runs and leaders.
	doneBefore     uint64
	firstSuccessAt time.Time
	// sharedLimit is set for a step that may rightly send nothing, and so is never stopped.
	sharedLimit string
}

// isBypass judges a job that has finished done records or tasks of total, and runs so many tasks.
func (u *unseenWork) isBypass(now time.Time, done, total, running uint64) bool {
	elapsed := now.Sub(u.firstSuccessAt)
	if u.firstSuccessAt.IsZero() || elapsed < bypassDelay || done >= total {
		return false
	}
	unseen := done - min(done, u.doneBefore)
	isTooFast := float64(unseen) > maxPaidRecordRate*elapsed.Seconds()*float64(max(running, 1))
	return unseen >= min(minBypassRecords, max(total/4, 2)) && !isTooFast
}

func newSpendingGuard(d *Dispatcher) *spendingGuard {
	g := &spendingGuard{d: d, unseen: map[uint64]*unseenWork{}}
	g.loop = reconcile.New(1, g.checkJob)
	g.loop.LogErrorsTo(d.log, "spending of jobs")
	return g
}

// noteChange is called for each change of a job. It does not block.
func (g *spendingGuard) noteChange(st *state.State, id uint64) {
	j := st.Job(id)
	if j != nil && state.FatalAlarm(j) != nil {
		g.loop.Wake(id)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	awaitsRequest := j != nil && state.AwaitsFirstRequest(st, j)
	sharedLimit := ""
	if j != nil && !awaitsRequest {
		sharedLimit = state.UnusedSharedLimit(st, j)
	}
	if !awaitsRequest && sharedLimit == "" {
		if g.unseen[id] != nil {
			delete(g.unseen, id)
			g.d.waits.SetJobWarning(id, nil)
		}
		return
	}
	done, _ := state.CountOwnWork(j)
	switch u := g.unseen[id]; {
	case u == nil:
		g.unseen[id] = &unseenWork{doneBefore: done, sharedLimit: sharedLimit}
	case done > u.doneBefore:
		if u.firstSuccessAt.IsZero() {
			u.firstSuccessAt = time.Now()
		}
		g.loop.Wake(id)
	}
}

func (g *spendingGuard) checkJob(ctx context.Context, id uint64) (next time.Time, err error) {
	var fatal *volleyv1.Finding
	err = g.d.engine.View(ctx, func(st *state.State) {
		if j := st.Job(id); j != nil {
			fatal, next = g.judgeJob(st, j)
		}
	})
	if fatal != nil {
		g.d.permits.stopAtBudget(permit.Stop{Job: id, Reason: bill.AlarmStopReason(fatal), Terminate: true})
	}
	return next, err
}

// judgeJob returns the finding for which to stop a job, or else when to look again.
func (g *spendingGuard) judgeJob(st *state.State, j *state.Job) (fatal *volleyv1.Finding, next time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	u := g.unseen[j.ID]
	if alarm := state.FatalAlarm(j); alarm != nil || u == nil {
		return alarm, time.Time{}
	}
	now := time.Now()
	if dueAt := u.firstSuccessAt.Add(bypassDelay); dueAt.After(now) {
		return nil, dueAt
	}
	done, total := state.CountOwnWork(j)
	if !u.isBypass(now, done, total, j.Counts().GetRunning()) {
		return nil, time.Time{}
	}
	if u.sharedLimit != "" {
		of := j.Spec.GetStepOf()
		if flow := st.Job(of.GetJob()); flow != nil {
			step := flow.Spec.GetFlow().GetSteps()[of.GetIndex()]
			g.d.waits.SetJobWarning(j.ID, bill.WarnOfStepWithoutRequests(step.GetName(), u.sharedLimit))
		}
		return nil, time.Time{}
	}
	bypass := bill.WarnOfBypass(j.RecordCounts() != nil)
	if finding.ActionFor(j.Spec.GetWarningRules(), bypass) == finding.Fail {
		return bypass, time.Time{}
	}
	g.d.waits.SetJobWarning(j.ID, bypass)
	return nil, time.Time{}
}

// reset handles the loss of leadership.
func (g *spendingGuard) reset() {
	g.loop.Reset()
	g.mu.Lock()
	defer g.mu.Unlock()
	for id := range g.unseen {
		g.d.waits.SetJobWarning(id, nil)
	}
	clear(g.unseen)
}
