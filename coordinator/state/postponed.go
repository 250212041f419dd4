// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// FormatWaits adds tasks that are postponed, and tasks that lend their CPUs while they wait.
const FormatWaits = 9

const reasonPostponed = "Postponed for a paused site"

// Postponed is tasks of a job that are PENDING until a pause ends. Readers must not write to it.
type Postponed struct {
	Pause *volleyv1.Pause
	Tasks *sharding.Set
}

func (p Postponed) awaits(pause *volleyv1.Pause) bool {
	return p.Pause.GetKey() == pause.GetKey() && p.Pause.GetLimit() == pause.GetLimit()
}

// postponedList has one element for each limit and key. None is empty.
type postponedList []Postponed

func (list *postponedList) add(pause *volleyv1.Pause, tasks *sharding.Set) {
	i := slices.IndexFunc(*list, func(p Postponed) bool { return p.awaits(pause) })
	if i < 0 {
		*list = append(*list, Postponed{pause, tasks})
		return
	}
	(*list)[i].Pause = pause
	(*list)[i].Tasks.Union(tasks)
}

// remove forgets tasks that have become ready, or have ended.
func (list *postponedList) remove(tasks *sharding.Set) {
	for _, p := range *list {
		p.Tasks.Subtract(tasks)
	}
	*list = slices.DeleteFunc(*list, func(p Postponed) bool { return p.Tasks.Empty() })
}

func (list *postponedList) contains(i uint64) bool {
	return slices.ContainsFunc(*list, func(p Postponed) bool { return p.Tasks.Contains(i) })
}

func (list *postponedList) clone() (copied postponedList) {
	for _, p := range *list {
		copied = append(copied, Postponed{p.Pause, p.Tasks.Clone()})
	}
	return copied
}

func (list *postponedList) snapshot() (stored []*volleyv1.PostponedTasks) {
	for _, p := range *list {
		stored = append(stored, &volleyv1.PostponedTasks{Pause: p.Pause, Runs: p.Tasks.AppendPacked(nil)})
	}
	return stored
}

func (list *postponedList) restore(stored []*volleyv1.PostponedTasks) error {
	for _, m := range stored {
		tasks, err := sharding.ParsePacked(m.GetRuns())
		if err != nil {
			return fmt.Errorf("postponed: %w", err)
		}
		*list = append(*list, Postponed{m.GetPause(), tasks})
	}
	return nil
}

// heldPostponed returns the tasks that a report postpones and that its lease still holds.
func heldPostponed(lr *volleyv1.LeaseReport, l *Lease) (list []Postponed) {
	for _, m := range lr.GetPostponed() {
		if m.GetPause() != nil && len(l.Numbers) == 0 && !l.companion {
			list = append(list, Postponed{m.GetPause(), heldRuns(m.GetRuns(), l)})
		}
	}
	return list
}

// postponeReady sets aside those of heldPostponed that the rest of their report has made ready.
func postponeReady(j *Job, list []Postponed, step *applyContext) {
	for _, p := range list {
		p.Tasks.Intersect(j.ready)
		if p.Tasks.Empty() {
			continue
		}
		step.events.appendEventsOfSet(j, p.Tasks, stateRunnable, taskGroup{state: statePending})
		j.ready.Subtract(p.Tasks)
		j.postponed.add(p.Pause, p.Tasks)
		step.emit(PostponedEffect{})
	}
}

// applyPostponement keeps an attempt that has ended for a paused site from being charged.
func applyPostponement(j *Job, i uint64, e *attemptEnd) {
	switch {
	case e.outcome != volleyv1.Outcome_OUTCOME_POSTPONED || e.status != "":
	case j.cancel || j.killing.Contains(i):
		e.status = j.stopReasonOf(i)
	default:
		e.status, e.uncharged, e.requeued = reasonPostponed, true, true
	}
}

func hasPostponed(r *journalv1.WorkerReport) bool {
	return slices.ContainsFunc(r.GetReport().GetLeases(), func(l *volleyv1.LeaseReport) bool { return len(l.GetPostponed()) > 0 })
}
