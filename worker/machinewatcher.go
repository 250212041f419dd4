// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/logs"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/spot"
)

// reportEndEvery is how often the machine's end is reported again without a change. The coordinator
// converts it to its own clock, which may have been set since.
const reportEndEvery = 10 * time.Minute

// maxTimeLeft caps the reported time until the end. Clouds give the year 9999 for an unknown time, and the
// coordinator refuses such values.
const maxTimeLeft = 10 * 365 * 24 * time.Hour

// machine is what is known about the machine besides its capacity.
type machine struct {
	spot.Machine
	end   time.Time // zero: none is known
	going bool      // the cloud has announced that it reclaims the machine
	// unreported: the next message has to describe the machine.
	unreported bool
	reportedAt time.Time
}

// machineWatcher describes the machine to the coordinator, and drains the worker when a notice says that
// the machine is about to end.
type machineWatcher struct {
	cfg          *Config
	log          *slog.Logger
	mu           *stateLock
	link         *link
	sched        *scheduler
	archiver     *logs.Archiver // nil: output stays on this machine
	wakeReporter func()

	noticed  chan spot.Notice          // read by noticeLoop
	nearEnd  atomic.Pointer[time.Time] // when the machine ends; nil: not soon
	timeOver chan struct{}             // closed when the worker's time limit is reached
	overOnce sync.Once

	// Guarded by mu.
	machine    machine
	leaving    bool // the worker takes no more work because of a notice
	wasLeaving bool // leaving has been true
}

func newMachineWatcher(cfg *Config, mu *stateLock, log *slog.Logger, link *link, sched *scheduler, wakeReporter func()) *machineWatcher {
	w := &machineWatcher{
		cfg: cfg, mu: mu, log: log, link: link, sched: sched, wakeReporter: wakeReporter,
		noticed: make(chan spot.Notice, 1), timeOver: make(chan struct{}),
	}
	if cfg.Notices != nil {
		w.machine.end = cfg.Notices.End // known before the first task
	}
	return w
}

// queryCloud asks the cloud's metadata service about the machine. The worker starts without waiting for it.
func (w *machineWatcher) queryCloud(ctx context.Context) {
	m, ok := spot.Describe(ctx, *w.cfg.Notices)
	if !ok {
		return
	}
	w.log.Info("read the machine's cloud metadata", "spot", m.Spot, "type", m.InstanceType, "zone", m.Zone)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.Machine = m
	w.report()
}

// notePreemption applies `volley node preempt`. It is called under mu and must not block; if many come at
// once, one is enough.
func (w *machineWatcher) notePreemption(in time.Duration) {
	at := time.Now().Add(in)
	select {
	case w.noticed <- spot.Notice{ID: operatorSource, Kind: spot.Preempt, Source: operatorSource, Reason: "volley node preempt", At: at, Deadline: at, Withdrawn: in > maxOperatorDelay}:
	default:
	}
}

// noticeLoop reads notices of the machine's end and acts on them until ctx ends.
func (w *machineWatcher) noticeLoop(ctx context.Context) {
	var watch sync.WaitGroup
	defer watch.Wait()
	if w.cfg.Notices != nil {
		watch.Go(func() {
			if err := spot.Watch(ctx, *w.cfg.Notices, func(n spot.Notice) {
				select {
				case w.noticed <- n:
				case <-ctx.Done():
				}
			}); err != nil {
				w.log.Error("cannot watch for termination notices", "error", err)
			}
		})
	}
	n := notices{map[string]spot.Notice{}, map[string]time.Time{}}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case m := <-w.noticed:
			if _, known := n.active[m.ID]; m.Withdrawn && !known {
				continue
			}
			n.update(m)
			switch {
			case m.Withdrawn:
				w.log.Info("termination notice withdrawn", "kind", m.Kind, "source", m.Source)
			case m.Source == spot.LimitSource:
				w.log.Info("the worker's time is limited", "end", m.At)
			default:
				w.log.Warn("received a termination notice", "kind", m.Kind, "at", m.At, "source", m.Source, "reason", m.Reason)
			}
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		timer.Reset(w.handleNotices(&n))
	}
}

// handleNotices drains the worker, and then stops its tasks, as the machine's end comes near. It returns
// the time until the next call.
func (w *machineWatcher) handleNotices(n *notices) time.Duration {
	o, more := n.outlook()
	left := o.left
	if end := time.Now().Add(left); left <= o.drainBefore {
		w.nearEnd.Store(&end)
	} else {
		w.nearEnd.Store(nil)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setEnd(o.end, n.isReclaimed())
	if w.sched.stopping {
		return time.Hour
	}
	if w.leaving == more {
		w.leaving, w.wasLeaving = !more, true
		w.link.wakeWriterLocked()
	}
	if left > o.drainBefore {
		return min(time.Minute, left-o.drainBefore)
	}
	if left <= saveBefore {
		w.archiver.UploadSoon()
	}
	w.sched.handBackAll()
	reason := "its machine is about to go"
	awaitsSlurm := false
	for _, s := range w.sched.slots {
		if s.lease != nil && endsWithAllocation(s.task.Spec) && !n.isReclaimed() {
			awaitsSlurm = true
			continue
		}
		if s.lease == nil || s.held.Stopping() {
			continue
		}
		spec := s.task.Spec
		need := executor.Grace(spec)
		if c := spec.GetCheckpoint(); c.GetSignal() != "" || c.GetHook() != "" {
			need *= 2 // the signal or hook gets a grace period first
		}
		if spec.GetSbatch().GetFailsAtTimeLimit() && s.hasAllTime && w.isTimeLimitWithin(need+endMargin) {
			s.stop(core.TimedOut, "the script's #SBATCH --time is over") // no allocation would be longer
		} else if left <= need+endMargin || spec.GetCheckpoint() != nil && left <= o.saveBefore {
			w.log.Warn("stopping a task", "job", s.task.JobID, "index", s.task.Index, "reason", reason, "left", left.Round(time.Second))
			w.sched.preemptSlot(s, reason)
		}
	}
	w.wakeReporter()
	isIdle := w.sched.busy == 0 && len(w.sched.core.Leases()) == 0
	isLate := left <= endMargin/2 && !awaitsSlurm
	if n.hasTimeLimit() && (isIdle || isLate) {
		w.overOnce.Do(func() { close(w.timeOver) })
	}
	return time.Second
}

func (w *machineWatcher) isTimeLimitWithin(d time.Duration) bool {
	return w.cfg.Notices != nil && !w.cfg.Notices.End.IsZero() && time.Until(w.cfg.Notices.End) <= d
}

// setEnd records when the machine ends (zero: it does not), and whether the cloud reclaims it. Called under mu.
func (w *machineWatcher) setEnd(end time.Time, going bool) {
	m := &w.machine
	if end.IsZero() && w.cfg.Notices != nil {
		end = w.cfg.Notices.End // its notice has not come yet
	}
	near := m.end.IsZero() == end.IsZero() && end.Sub(m.end).Abs() < time.Second
	if near && going == m.going && (end.IsZero() || time.Since(m.reportedAt) < reportEndEvery) {
		return
	}
	m.end, m.going = end, going
	w.report()
}

// report has the next message describe the machine. Called under mu.
func (w *machineWatcher) report() {
	w.machine.unreported = true
	w.link.wakeWriterLocked()
}

// takeReport returns the description of the machine for the next message; nil: nothing has
// changed.
func (w *machineWatcher) takeReport() *volleyv1.Machine {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.machine.unreported {
		return nil
	}
	return cmp.Or(w.describe(), &volleyv1.Machine{}) // empty: nothing is known any more
}

// describe returns the description of the machine and marks it as reported; nil: nothing is known. Called
// under mu.
func (w *machineWatcher) describe() *volleyv1.Machine {
	m := &w.machine
	m.unreported, m.reportedAt = false, time.Now()
	if !m.Spot && !w.cfg.Machine.Spot && m.InstanceType+m.Zone == "" && w.cfg.Machine.Price == 0 && m.end.IsZero() {
		return nil
	}
	msg := &volleyv1.Machine{
		Spot: m.Spot || w.cfg.Machine.Spot, InstanceType: m.InstanceType, Zone: m.Zone, PricePerHour: w.cfg.Machine.Price, Going: m.going,
	}
	if !m.end.IsZero() {
		// left is how long tasks without checkpoints and with the default grace period keep running; see
		// handleNotices.
		stays := time.Until(m.end)
		left := max(min(stays-runner.DefaultGrace-endMargin, maxTimeLeft), 0)
		msg.LeftMs = left.Milliseconds() + 1
		msg.StoppingMs = min(max(stays-left, 0), runner.DefaultGrace+endMargin).Milliseconds()
	}
	return msg
}
