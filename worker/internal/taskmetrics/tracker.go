// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/stoprule"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/tasksocket"
)

// maxAppended is the bytes of updates at checkpoints after which the thinned history replaces them.
const maxAppended = 64 << 10

// Attempt is what a Tracker follows.
type Attempt struct {
	Spec   *volleyv1.JobSpec
	Lease  uint64
	Ref    output.Ref
	Logs   *output.Store
	Socket *tasksocket.Socket // nil: it has none
	// Resumed: it has begun with a checkpoint.
	Resumed bool
}

// Tracker follows the attempts of one slot, one after the other. The zero Tracker follows none. It is safe for
// concurrent use, and its methods may block while a log is read.
type Tracker struct {
	mu      sync.Mutex
	current trackedAttempt // Spec is nil if there is none
}

// Begin follows an attempt whose process has started. The tasks of maps have no histories.
func (t *Tracker) Begin(a Attempt) {
	if a.Spec.GetSpace().GetMap() != nil {
		return
	}
	if a.Socket != nil {
		a.Socket.LockHistory().Main = a.Spec.GetMetric().GetName()
		a.Socket.UnlockHistory()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = trackedAttempt{Attempt: a, log: newLogMetrics(a.Spec.GetMetric(), a.Logs, a.Ref), rungs: stoprule.Of(a.Spec).Rungs()}
}

// Forget ends an attempt that has no result.
func (t *Tracker) Forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = trackedAttempt{}
}

// End adds what the attempt has printed to its report, and returns its whole history; nil: it has none.
func (t *Tracker) End(report *selfreport.Report, succeeded bool) *volleyv1.HistoryUpdate {
	t.mu.Lock()
	a := t.current
	t.current = trackedAttempt{}
	t.mu.Unlock()
	if a.Spec == nil {
		return nil
	}
	if a.log != nil {
		a.log.finish(report)
	}
	report.History.Main = a.Spec.GetMetric().GetName()
	if succeeded && a.Spec.GetStop() != nil && a.log == nil && !a.Resumed && report.History.MainSeries() == nil {
		report.Remark("stop needs the metric while the task runs: write it to VOLLEY_SOCKET, or set metric.pattern")
	}
	all := a.takeChanges(&report.History, metrichistory.Journal, true)
	isCurve := func(s *volleyv1.MetricSeries) bool { return !s.GetCounted() || len(s.GetSteps()) > 1 }
	if !slices.ContainsFunc(all, isCurve) && a.Spec.GetStop() == nil && a.Spec.GetCheckpoint() == nil {
		return nil // single values are results, and a million tasks may have them
	}
	return a.updateOf(all, true)
}

// AtCheckpoint returns what to report with a checkpoint; nil: nothing.
func (t *Tracker) AtCheckpoint() *volleyv1.HistoryUpdate {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := &t.current
	if a.Spec == nil {
		return nil
	}
	a.readLog()
	u := a.takeUpdate(metrichistory.Journal, a.appendable <= 0)
	if u.GetWhole() {
		a.appendable = max(maxAppended, len(u.GetHistory()))
	} else {
		a.appendable -= len(u.GetHistory())
	}
	return u
}

// takeLive returns what a session lacks; nil: nothing. Unless it is due, only a rung is worth an update.
func (t *Tracker) takeLive(session uint64, due bool) *volleyv1.HistoryUpdate {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := &t.current
	if a.Spec == nil || !due && len(a.rungs) == 0 {
		return nil
	}
	a.readLog()
	whole, reached := a.session != session, a.rungsReached()
	atRung := reached > 0 && (whole || reached != a.sentRungs)
	if !due && !atRung {
		return nil
	}
	u := a.takeUpdate(metrichistory.Leader, whole)
	if u == nil && atRung { // the value at the rung came in while the last update was taken
		u = &volleyv1.HistoryUpdate{LeaseId: a.Lease, Index: a.Ref.Index, Resumed: a.Resumed}
	}
	if u != nil {
		u.AtRung, a.session, a.sentRungs = atRung, session, reached
	}
	return u
}

type trackedAttempt struct {
	Attempt
	log   *logMetrics // nil: the job has no pattern
	rungs []uint64
	// session got the last live update, and sentRungs is what rungsReached was then.
	session, sentRungs uint64
	// appendable is how many more bytes may follow the last whole update in the journal.
	appendable int
}

func (a *trackedAttempt) readLog() {
	if a.log != nil {
		_ = a.log.read(false) // tried again, and remarked on, at the end
	}
}

// rungsReached returns a number that changes when the job's metric may have reached a rung; 0: it has reached none.
func (a *trackedAttempt) rungsReached() uint64 {
	var s *volleyv1.MetricSeries
	switch {
	case len(a.rungs) == 0:
	case a.log != nil:
		s = a.log.history.MainSeries()
	case a.Socket != nil:
		s = a.Socket.LockHistory().MainSeries()
		defer a.Socket.UnlockHistory()
	}
	if s.GetCounted() && a.Resumed {
		return metrichistory.LastStep(s) // only the coordinator knows where the count began
	}
	n, _ := slices.BinarySearch(a.rungs, metrichistory.LastStep(s)+1)
	return uint64(n)
}

func (a *trackedAttempt) takeUpdate(to metrichistory.Receiver, whole bool) *volleyv1.HistoryUpdate {
	reported := &metrichistory.History{}
	if a.Socket != nil {
		reported = a.Socket.LockHistory()
		defer a.Socket.UnlockHistory()
	}
	return a.updateOf(a.takeChanges(reported, to, whole), whole)
}

// takeChanges joins the changes from the socket and from the log. The metrics of the pattern come from the log alone.
func (a *trackedAttempt) takeChanges(reported *metrichistory.History, to metrichistory.Receiver, whole bool) []*volleyv1.MetricSeries {
	list := reported.TakeChanges(to, whole)
	if a.log == nil {
		return list
	}
	list = slices.DeleteFunc(list, func(s *volleyv1.MetricSeries) bool { return a.log.pattern.Finds(s.GetName()) })
	return append(a.log.history.TakeChanges(to, whole), list...)
}

func (a *trackedAttempt) updateOf(list []*volleyv1.MetricSeries, whole bool) *volleyv1.HistoryUpdate {
	if len(list) == 0 {
		return nil
	}
	return &volleyv1.HistoryUpdate{LeaseId: a.Lease, Index: a.Ref.Index, History: metrichistory.Encode(list), Whole: whole, Resumed: a.Resumed}
}
