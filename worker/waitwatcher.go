// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/startrate"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/limit"
)

const (
	// Tasks are looked at every waitCheckEvery, and every pausedCheckEvery while there are pauses: each record that runs
	// into one holds its slot for that long.
	waitCheckEvery, pausedCheckEvery = 500 * time.Millisecond, 100 * time.Millisecond
	// minWait is how long a wait lasts before it is reported, and its task lends its CPU.
	minWait = time.Second
	// A node lends each CPU at most lendersPerCPU times, but has minLenders tasks that lend in any case. Each may be a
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

// lenders sums up tasks that lend their CPUs.
type lenders struct {
	tasks int
	cpu   int64 // thousandths
}

func (l lenders) withLoanOf(s *slot) lenders {
	if s.wait.lentCPU == 0 {
		return l
	}
	return lenders{l.tasks + 1, l.cpu + s.wait.lentCPU}
}

// fillShareOf reports whether they are one of so many parts of a bound.
func (l lenders) fillShareOf(bound lenders, parts int) bool {
	return l.tasks >= bound.tasks/parts && l.cpu >= bound.cpu/int64(parts)
}

// waitWatcher finds the tasks that wait for a store or a pause, reports them, and lends their CPUs to others.
// Guarded by the state lock.
type waitWatcher struct {
	sched *scheduler

	// What the last check has found, and what of it the current session was sent. Loans are by lease.
	waits, sentWaits *volleyv1.TaskWaits
	loans, sentLoans map[uint64]cpuLoan
	// warnings are sent with the waits. watchGPUUse sets them.
	warnings []*volleyv1.TaskWarning
	// crowded is the result of findCrowded.
	crowded []*volleyv1.Wait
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
	procs := ww.sched.procs
	if procs == nil {
		return
	}
	if m.GetWelcome() != nil || m.GetPauses() != nil {
		procs.Pauses.Store(limit.NewPauses(m.GetPauses()))
	}
	if m.GetWelcome() != nil || m.GetLimits() != nil {
		procs.Limits.Replace(m.GetLimits().GetLimits())
	}
}

func (ww *waitWatcher) checkTasks(now time.Time) {
	sc, pauses := ww.sched, ww.sched.procs.Pauses.Load()
	var found []*volleyv1.TaskWait
	var waiting []*slot
	warnings := slices.Clip(ww.warnings)
	for _, s := range sc.slots {
		if s.lease == nil || s.lease.Dropped() || s.task.StopForPause(pauses) {
			continue
		}
		if f := s.task.CheckpointFinding(); f != nil {
			warnings = append(warnings, &volleyv1.TaskWarning{Job: s.task.Job, Index: s.task.Index, Text: finding.Sentence(f), Finding: f})
		}
		s.setWait(s.task.CurrentWait(pauses), now)
		if s.wait.Wait != nil && now.UnixMilli()-s.wait.GetSince() >= minWait.Milliseconds() {
			found = append(found, &volleyv1.TaskWait{LeaseId: s.lease.ID(), Job: s.task.Job, Index: s.task.Index, Count: s.task.Count, Wait: s.wait.Wait})
			waiting = append(waiting, s)
		} else {
			s.endLoan()
		}
	}
	for l := range sc.core.allLeases {
		if l.job == nil {
			continue
		}
		if f := l.job.UnfitTorch(); f != nil && !hasWarning(warnings, l.job.Number, f) {
			warnings = append(warnings, &volleyv1.TaskWarning{Job: l.job.Number, Text: finding.Sentence(f), Finding: f})
		}
	}
	for _, l := range sc.core.Ready() {
		if j := l.Data.job; j != nil && !j.ready {
			if w := j.PreparationWait(now); w != nil {
				found = append(found, &volleyv1.TaskWait{LeaseId: l.ID(), Job: j.Number, Wait: w})
			}
		}
	}
	found = append(found, ww.checkLeases(pauses, waiting)...)
	if len(found)+len(ww.waits.GetTasks())+len(warnings)+len(ww.waits.GetWarnings()) == 0 {
		return
	}
	if waits := (&volleyv1.TaskWaits{Tasks: found, Warnings: warnings}); !proto.Equal(waits, ww.waits) {
		ww.waits, ww.loans = waits, ww.lendCPUs(waiting)
		sc.link.wakeWriterLocked()
		sc.startTasks()
	}
}

func hasWarning(list []*volleyv1.TaskWarning, job uint64, f *volleyv1.Finding) bool {
	return slices.ContainsFunc(list, func(w *volleyv1.TaskWarning) bool {
		return w.GetJob() == job && finding.KeyOf(w.GetFinding()) == finding.KeyOf(f)
	})
}

// checkLeases finds the leases that start no task because of a budget, so that they keep no room. It returns the waits
// of those that have asked for no permit, of which the coordinator would otherwise know nothing.
func (ww *waitWatcher) checkLeases(pauses *limit.Pauses, waiting []*slot) (found []*volleyv1.TaskWait) {
	ww.crowded = ww.findCrowded(waiting)
	for l := range ww.sched.core.allLeases {
		if l.job == nil {
			continue
		}
		wait := ww.crowdedWaitOf(l)
		awaits := l.Unstarted() > 0 && (wait != nil || pauses.KeepsFromStarting(l.job.Number, startrate.ListUses(l.job.Number, l.job.Spec)))
		ww.sched.permits.setAwaitsBudget(l, awaits)
		if awaits && wait != nil {
			found = append(found, &volleyv1.TaskWait{LeaseId: l.ID(), Job: l.job.Number, Wait: wait})
		}
	}
	slices.SortFunc(found, func(a, b *volleyv1.TaskWait) int { return cmp.Compare(a.GetLeaseId(), b.GetLeaseId()) })
	return found
}

// findCrowded returns a wait for each limit whose rates hold up half of the tasks that may lend. Further jobs under
// such a limit would use up the bound, and then keep the CPUs.
func (ww *waitWatcher) findCrowded(waiting []*slot) (crowded []*volleyv1.Wait) {
	byLimit := map[string]lenders{}
	bound := ww.mostLenders()
	for _, s := range waiting {
		name := s.wait.GetLimit()
		if s.wait.GetRate() == "" || s.wait.GetKey() != "" || byLimit[name].fillShareOf(bound, 2) {
			continue
		}
		byLimit[name] = byLimit[name].withLoanOf(s)
		if byLimit[name].fillShareOf(bound, 2) {
			crowded = append(crowded, s.wait.Wait)
		}
	}
	return crowded
}

// crowdedWaitOf returns the wait for which no task of a lease starts, see findCrowded; nil: they may.
func (ww *waitWatcher) crowdedWaitOf(l *lease) *volleyv1.Wait {
	for _, w := range ww.crowded {
		if l.multiNode == nil && executor.MakesRequestsUnder(l.job.Spec, w.GetLimit()) {
			return w
		}
	}
	return nil
}

func (ww *waitWatcher) mostLenders() lenders {
	cpu := ww.sched.total.cpu
	return lenders{max(int(cpu/defaultCPU)*lendersPerCPU, minLenders), cpu * lendersPerCPU}
}

// lendCPUs frees the CPUs of waiting tasks, within the node's bound, and returns all loans.
func (ww *waitWatcher) lendCPUs(waiting []*slot) map[uint64]cpuLoan {
	most := ww.mostLenders()
	var all lenders
	ofJob := map[*job]int{}
	for _, s := range waiting {
		ofJob[s.lease.job]++
		all = all.withLoanOf(s)
	}
	loans := map[uint64]cpuLoan{}
	for _, s := range waiting {
		if !all.fillShareOf(most, 1) && s.mayLendCPU() {
			s.lendCPU()
			all = all.withLoanOf(s)
		}
		if s.wait.lentCPU == 0 {
			continue
		}
		othersMayWork := s.wait.GetKey() != "" || s.wait.GetLimit() != "" && s.task.HasSeveralUpstreams()
		loan := loans[s.lease.ID()]
		loans[s.lease.ID()] = cpuLoan{loan.tasks + 1, loan.holdsJobBack || !othersMayWork || ofJob[s.lease.job] >= most.tasks/4}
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
