// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/limit"
)

const (
	// Tasks are looked at every waitCheckEvery, and every pausedCheckEvery while there are pauses: each record that runs
	// into one holds its slot for that long.
	waitCheckEvery, pausedCheckEvery = 500 * time.Millisecond, 100 * time.Millisecond
	// minWait is how long a wait lasts before it is reported, and its task lends its CPU.
	minWait = time.Second
	// A node has at most lendersPerCPU tasks for each CPU that lend theirs, but minLenders in any case. Each may be a
	// process whose memory nobody has declared. One job gets no more room once it has a quarter of them.
	lendersPerCPU, minLenders = 4, 32
)

// taskWait is the wait of a slot's task.
type taskWait struct {
	*volleyv1.Wait       // nil: it works
	lentCPU        int64 // thousandths
}

// cpuLoan is as volleyv1.CpuLoan.
type cpuLoan struct {
	tasks        uint32
	holdsJobBack bool
}

// waitWatcher finds the tasks that wait for a store or a pause, reports them, and lends their CPUs to others.
// Guarded by the state lock.
type waitWatcher struct {
	sched *scheduler

	// What the last check has found, and what of it the current session was sent. Loans are by lease.
	waits, sentWaits *volleyv1.TaskWaits
	loans, sentLoans map[uint64]cpuLoan
}

// run checks the tasks until ctx ends. It takes the lock.
func (ww *waitWatcher) run(ctx context.Context) {
	timer := time.NewTimer(waitCheckEvery)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		ww.sched.mu.Lock()
		ww.checkTasks(time.Now())
		if ww.sched.busy > 0 && ww.sched.procs.Pauses.Load() != nil {
			timer.Reset(pausedCheckEvery)
		} else {
			timer.Reset(waitCheckEvery)
		}
		ww.sched.mu.Unlock()
	}
}

// receive takes the welcome, the pauses and the limits of a message, before its grants.
func (ww *waitWatcher) receive(m *volleyv1.ConnectResponse) {
	if m.GetWelcome() != nil {
		ww.sentWaits, ww.sentLoans = nil, nil
	}
	if procs := ww.sched.procs; procs != nil && (m.GetWelcome() != nil || m.GetPauses() != nil) {
		procs.Pauses.Store(limit.NewPauses(m.GetPauses()))
	}
	if procs := ww.sched.procs; procs != nil && (m.GetWelcome() != nil || m.GetLimits() != nil) {
		procs.Limits.Replace(m.GetLimits().GetLimits())
	}
}

func (ww *waitWatcher) checkTasks(now time.Time) {
	sc, pauses := ww.sched, ww.sched.procs.Pauses.Load()
	var found []*volleyv1.TaskWait
	var waiting []*slot
	for _, s := range sc.slots {
		if s.lease == nil || s.lease.Dropped() || s.task.StopForPause(pauses) {
			continue
		}
		s.setWait(s.task.CurrentWait(pauses), now)
		if s.wait.Wait != nil && now.UnixMilli()-s.wait.GetSince() >= minWait.Milliseconds() {
			found = append(found, &volleyv1.TaskWait{LeaseId: s.lease.ID(), Job: s.task.Job, Index: s.task.Index, Count: s.task.Count, Wait: s.wait.Wait})
			waiting = append(waiting, s)
		} else {
			s.endLoan()
		}
	}
	for _, l := range sc.core.Ready() {
		if j := l.Data.job; j != nil && !j.ready {
			if w := j.PreparationWait(now); w != nil {
				found = append(found, &volleyv1.TaskWait{LeaseId: l.ID(), Job: j.Number, Wait: w})
			}
		}
	}
	if len(found)+len(ww.waits.GetTasks()) == 0 {
		return
	}
	if waits := (&volleyv1.TaskWaits{Tasks: found}); !proto.Equal(waits, ww.waits) {
		ww.waits, ww.loans = waits, ww.lendCPUs(waiting)
		sc.link.wakeWriterLocked()
		sc.startTasks()
	}
}

// lendCPUs frees the CPUs of waiting tasks, within the node's bound, and returns all loans.
func (ww *waitWatcher) lendCPUs(waiting []*slot) map[uint64]cpuLoan {
	most, lenders := max(int(ww.sched.total.cpu/defaultCPU)*lendersPerCPU, minLenders), 0
	ofJob := map[*job]int{}
	for _, s := range waiting {
		ofJob[s.lease.job]++
		if s.wait.lentCPU > 0 {
			lenders++
		}
	}
	loans := map[uint64]cpuLoan{}
	for _, s := range waiting {
		if lenders < most && s.mayLendCPU() {
			s.lendCPU()
			lenders++
		}
		if s.wait.lentCPU == 0 {
			continue
		}
		othersMayWork := s.wait.GetKey() != "" || s.wait.GetLimit() != "" && s.task.HasSeveralUpstreams()
		loan := loans[s.lease.ID()]
		loans[s.lease.ID()] = cpuLoan{loan.tasks + 1, loan.holdsJobBack || !othersMayWork || ofJob[s.lease.job] >= most/4}
	}
	return loans
}

// takeNews adds to m what the coordinator has not been told. It takes the lock.
func (ww *waitWatcher) takeNews(m *volleyv1.ConnectRequest) {
	ww.sched.mu.Lock()
	defer ww.sched.mu.Unlock()
	if ww.waits == ww.sentWaits {
		return
	}
	for l := range ww.sched.core.allLeases {
		if loan := ww.loans[l.ID()]; loan != ww.sentLoans[l.ID()] {
			m.CpuLoans = append(m.CpuLoans, &volleyv1.CpuLoan{LeaseId: l.ID(), Tasks: loan.tasks, HoldsJobBack: loan.holdsJobBack})
		}
	}
	m.Waits, ww.sentWaits, ww.sentLoans = ww.waits, ww.waits, ww.loans
}
