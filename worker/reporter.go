// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/cluster/wire"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/limit"
)

// maxReportsInMemory keeps a long outage from filling the memory. Later reports are read back from the spool.
const maxReportsInMemory = 2 * core.MaxInFlight

// reporter cuts results into reports, and keeps these in the spool until the coordinator acknowledges them.
type reporter struct {
	log   *slog.Logger
	mu    *stateLock
	core  workerCore
	link  *link
	sched *scheduler
	bills *limit.Bills
	procs *executor.Processes // nil with Config.Executor

	wakeup chan struct{} // wakes flushLoop
	// flushMu guards spool, and is held while a report is cut, so that reports are numbered and spooled in
	// the same order. It is taken before mu.
	flushMu sync.Mutex
	spool   *reportSpool
}

// openSpool opens the spool and restores the reports that an earlier agent could not deliver.
func (rp *reporter) openSpool(dir *dataDir, guard *wire.Guard) error {
	sp, err := openReportSpool(dir.path("spool"), guard, rp.core.Restore)
	if err != nil {
		return fmt.Errorf("read the spool of %s: %w", dir.root, err)
	}
	rp.spool = sp
	if n := rp.core.Pending(); n > 0 {
		rp.log.Info("found results of an earlier process in the spool", "reports", n)
	}
	return nil
}

// spoolLeftovers puts into the spool what the tasks of maps had done when an earlier agent was killed. It is
// called before the ends of any of these tasks are recorded.
func (rp *reporter) spoolLeftovers() {
	list, remove := rp.procs.LeftoverRecords()
	if len(list) == 0 {
		remove()
		return
	}
	rp.mu.Lock()
	for _, left := range list {
		rp.core.AdoptRecords(left.Lease, left.Report)
	}
	rp.sched.afterSpooled = append(rp.sched.afterSpooled, remove)
	rp.mu.Unlock()
	rp.flush()
}

func (rp *reporter) close() error { return rp.spool.Close() }

// flushLoop cuts reports when they are due.
func (rp *reporter) flushLoop(ctx context.Context) {
	timer := time.NewTimer(core.Never)
	defer timer.Stop()
	for {
		rp.mu.Lock()
		wait := rp.core.ReportDue(time.Now(), rp.sched.starts.Pending.Load())
		rp.mu.Unlock()
		if at, hasCharges := rp.bills.DueAt(); hasCharges {
			wait = min(wait, time.Until(at))
		}
		if wait <= 0 {
			rp.flush()
		}
		rp.trimSpool()
		if wait <= 0 {
			continue
		}
		timer.Reset(wait)
		select {
		case <-rp.wakeup:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
	}
}

// wake makes flushLoop check whether a report is due. It never blocks.
func (rp *reporter) wake() {
	select {
	case rp.wakeup <- struct{}{}:
	default:
	}
}

// flush cuts all results into reports now.
func (rp *reporter) flush() {
	rp.flushMu.Lock()
	defer rp.flushMu.Unlock()
	rp.cutReports()
}

// cutReports puts all results into reports, and the reports into the spool. Called under flushMu. It holds
// mu only while it takes the results, not while it writes.
func (rp *reporter) cutReports() {
	rp.mu.Lock()
	rp.sched.noteStartedTasks()
	hadRoom := rp.core.HasRoomForRecords()
	reports := rp.core.CutWithBills(rp.bills.TakeReport()) // under mu, so that no result is ahead of its charges
	rp.core.NoteCut(time.Now(), len(rp.sched.slots)-rp.sched.guests)
	acks, afterSpooled := rp.sched.takeSupervisorAcks(), rp.sched.takeAfterSpooled()
	inFlight := rp.core.Pending()
	if !hadRoom {
		rp.mu.notify() // tasks wait to report records
	}
	rp.mu.Unlock()
	if rp.procs != nil && len(reports) > 0 {
		rp.procs.FlushOutput()
	}
	allSpooled := true
	for i, r := range reports {
		r.Seal()
		if err := rp.spool.append(r); err != nil {
			allSpooled = false
			rp.log.Error("cannot spool a report; it is lost if the worker is killed before the coordinator has it", "error", err)
		} else if inFlight+i >= maxReportsInMemory {
			r.Evict()
		}
	}
	// Acknowledge to the supervisor before the reports can be sent. Otherwise it could repeat an exit that
	// the coordinator has recorded and the spool has dropped.
	if allSpooled && len(acks) > 0 {
		rp.procs.Supervisor.Ack(acks)
	}
	rp.mu.Lock()
	if !allSpooled { // the supervisor keeps the exits for the next agent
		rp.sched.supervisorAcks = append(rp.sched.supervisorAcks, acks...)
	}
	for _, r := range reports {
		rp.core.Enqueue(r)
	}
	rp.link.wakeWriterLocked()
	rp.mu.Unlock()
	if allSpooled {
		for _, f := range afterSpooled {
			f()
		}
	}
}

// trimSpool removes acknowledged reports from the spool.
func (rp *reporter) trimSpool() {
	rp.flushMu.Lock()
	defer rp.flushMu.Unlock()
	rp.mu.Lock()
	acked := rp.core.Acknowledged()
	rp.mu.Unlock()
	if err := rp.spool.trim(acked); err != nil {
		rp.log.Error("cannot trim the spool; its results will be sent again after a restart", "error", err)
	}
}

// messageOf returns what to send for r, from memory or from the spool; nil: it was acknowledged
// meanwhile.
func (rp *reporter) messageOf(r *core.Report) *volleyv1.Report {
	if m := r.Message(); m != nil {
		return m
	}
	rp.flushMu.Lock()
	m, err := rp.spool.read(r.Seq())
	rp.flushMu.Unlock()
	if err == nil {
		return m
	}
	rp.mu.Lock()
	defer rp.mu.Unlock()
	if rp.core.Acknowledged() >= r.Seq() {
		return nil // and its file may be gone
	}
	// A retry would fail again, and block all later reports.
	rp.log.Error("results cannot be read back from the disk, and their tasks count as failed", "error", err)
	return r.AsFailed("its result could not be read back from the worker's disk: "+err.Error(), time.Now())
}
