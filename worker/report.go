// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"fmt"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/supervisor"
)

// openSpool reads the results that an earlier process could not deliver.
func (a *Agent) openSpool() error {
	sp, err := openReportSpool(a.home.path("spool"), a.guard, a.core.Restore)
	if err != nil {
		return fmt.Errorf("read the spool of %s: %w", a.home.dir, err)
	}
	a.spool = sp
	if n := a.core.Pending(); n > 0 {
		a.log.Info("found results of an earlier process in the spool", "reports", n)
	}
	return nil
}

// flushLoop cuts reports when they are due.
func (a *Agent) flushLoop(ctx context.Context) {
	timer := time.NewTimer(core.Never)
	defer timer.Stop()
	for {
		a.mu.Lock()
		wait := a.core.ReportDue(time.Now(), a.startedNews.Load())
		a.mu.Unlock()
		if wait <= 0 {
			a.flush()
		}
		a.trimSpool()
		if wait <= 0 {
			continue
		}
		timer.Reset(wait)
		select {
		case <-a.flusherWake:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
	}
}

// wakeFlusher has flushLoop check whether a report is due. It never blocks.
func (a *Agent) wakeFlusher() {
	select {
	case a.flusherWake <- struct{}{}:
	default:
	}
}

// flush cuts everything that is ready into reports.
func (a *Agent) flush() {
	a.flushMu.Lock()
	defer a.flushMu.Unlock()
	a.cutReports()
}

// cutReports puts all results into reports, and these into the spool. Called under flushMu.
// Agent.mu is held only while the results are taken, not while they are written.
func (a *Agent) cutReports() {
	a.mu.Lock()
	a.startedNews.Store(false)
	for _, s := range a.slots {
		if s.lease != nil && s.task.started.Load() {
			a.core.NoteStarted(s.lease.Lease, &s.held)
		}
	}
	reports := a.core.Cut()
	a.core.NoteCut(time.Now(), len(a.slots))
	marks := a.takeMarks()
	inFlight := a.core.Pending()
	a.mu.Unlock()
	if a.procs != nil && len(reports) > 0 {
		a.procs.flush()
	}
	allSpooled := true
	for i, r := range reports {
		r.Seal()
		if err := a.spool.append(r); err != nil {
			allSpooled = false
			a.log.Error("report not spooled; it is lost if the worker is killed before the coordinator has it", "error", err)
		} else if inFlight+i >= maxReportsInMemory {
			r.Evict()
		}
	}
	// Before the reports can be sent: what the coordinator has acknowledged and the spool has
	// forgotten must not be told by the supervisor again.
	if allSpooled && len(marks) > 0 {
		a.procs.sup.Ack(marks)
	}
	a.mu.Lock()
	if !allSpooled { // the supervisor keeps the ends for the next process
		a.supervisorAcks = append(a.supervisorAcks, marks...)
	}
	for _, r := range reports {
		a.core.Enqueue(r)
	}
	if s := a.session; s != nil {
		s.nudge()
	}
	a.mu.Unlock()
}

// maxReportsInMemory keeps a long outage from filling the memory: later reports are read back from
// the spool.
const maxReportsInMemory = 2 * core.MaxInFlight

// takeMarks returns the ends of tasks that the supervisor may forget, once their results
// are in the spool.
func (a *Agent) takeMarks() []supervisor.ExitAck {
	if a.procs == nil || a.procs.sup == nil {
		return nil
	}
	marks := a.supervisorAcks
	a.supervisorAcks = nil
	for _, s := range a.slots {
		if s.done > s.acked {
			s.acked = s.done
			marks = append(marks, supervisor.ExitAck{Slot: s.number, Seq: s.done})
		}
	}
	return marks
}

// trimSpool passes acknowledgements on to the disk.
func (a *Agent) trimSpool() {
	a.flushMu.Lock()
	defer a.flushMu.Unlock()
	a.mu.Lock()
	acked := a.core.Acknowledged()
	a.mu.Unlock()
	if err := a.spool.trim(acked); err != nil {
		a.log.Error("spool not trimmed; its results will be sent again after a restart", "error", err)
	}
}

// messageOf returns what to send for r, from memory or from the spool; nil: it was acknowledged
// meanwhile.
func (a *Agent) messageOf(r *core.Report) *volleyv1.Report {
	if m := r.Message(); m != nil {
		return m
	}
	a.flushMu.Lock()
	m, err := a.spool.read(r.Seq())
	a.flushMu.Unlock()
	if err == nil {
		return m
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.core.Acknowledged() >= r.Seq() {
		return nil // and its file may be gone
	}
	// It would be no better the next time, and all others would wait.
	a.log.Error("results cannot be read back from the disk, and their tasks count as failed", "error", err)
	return r.AsFailed("its result could not be read back from the worker's disk: "+err.Error(), time.Now())
}
