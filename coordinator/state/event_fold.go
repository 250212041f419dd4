// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"maps"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// EventFold computes the states of all jobs and tasks from events alone. Tests and the simulator use it
// like CheckInvariants: it finds a change that has no event, and an event that is not true. The zero
// value is an empty cluster.
type EventFold struct {
	jobs map[uint64]*foldedJob
}

type foldedJob struct {
	state volleyv1.JobState
	// tasks by state. Those without an event are in no set.
	tasks [stateFailed + 1]sharding.Set
}

// stepsOfTasks has the states that may follow each state of a task. A rank that the attempt lacks or
// that was handed back is PENDING, and ends with its job.
var stepsOfTasks = [...][]volleyv1.JobState{
	stateSubmitted: {statePending, stateRunnable, stateSucceeded, stateFailed},
	statePending:   {stateRunnable, stateSucceeded, stateFailed},
	stateRunnable:  {statePending, stateStarting, stateFailed},
	stateStarting:  {statePending, stateRunnable, stateRunning, stateFailed},
	stateRunning:   {stateRunnable, stateSucceeded, stateFailed},
	stateSucceeded: {statePending, stateRunnable, stateFailed},
	stateFailed:    {statePending, stateRunnable},
}

// Add folds events in. It fails if one does not begin where the last of its job or task has ended, or
// skips a step.
func (f *EventFold) Add(events []Event) error {
	if f.jobs == nil {
		f.jobs = map[uint64]*foldedJob{}
	}
	for _, e := range events {
		if e.Purged() != nil {
			delete(f.jobs, e.Job)
			continue
		}
		j := f.jobs[e.Job]
		if j == nil {
			j = &foldedJob{state: stateSubmitted}
			j.tasks[stateSubmitted].AddRange(0, maxSize)
			f.jobs[e.Job] = j
		}
		fits := e.From() != e.To() && (e.Counts() != nil || slices.Contains(stepsOfTasks[e.From()], e.To()))
		if e.Tasks.Count == 0 {
			fits, j.state = fits && j.state == e.From(), e.To()
		} else {
			fits = fits && j.tasks[e.From()].ContainsRange(e.Tasks.First, e.Tasks.Count)
			j.tasks[e.From()].RemoveRange(e.Tasks.First, e.Tasks.Count)
			j.tasks[e.To()].AddRange(e.Tasks.First, e.Tasks.Count)
		}
		if !fits {
			return fmt.Errorf("job %d, tasks %v: %v to %v does not follow from the events before it", e.Job, e.Tasks, e.From(), e.To())
		}
	}
	return nil
}

// Check compares with the state whose events were added. Of long runs of tasks it checks both ends.
func (f *EventFold) Check(s *State) error {
	const longRun = 16
	withEvents := 0
	for _, j := range s.jobs.byID {
		withEvents += b2i(!j.IsCompanion())
	}
	if len(f.jobs) != withEvents {
		return fmt.Errorf("there are events of %d jobs, and %d jobs", len(f.jobs), withEvents)
	}
	for _, id := range slices.Sorted(maps.Keys(f.jobs)) {
		folded, j := f.jobs[id], s.Job(id)
		if j == nil || j.State() != folded.state {
			return fmt.Errorf("job %d is not %v as its events say", id, folded.state)
		}
		if isSingle(j) || j.IsDeferred() {
			continue
		}
		if first, _ := folded.tasks[stateSubmitted].Min(); first != j.Size%maxSize {
			return fmt.Errorf("task %d of job %d with %d tasks has no event", first, id, j.Size)
		}
		for want := statePending; want <= stateFailed; want++ {
			for run := range folded.tasks[want].Ranges() {
				for i := run.First; i < run.End(); i++ {
					if i == run.First+longRun {
						i = max(i, run.End()-longRun)
					}
					if got := j.TaskState(s, i); got != want {
						return fmt.Errorf("task %d of job %d is %v, its events say %v", i, id, got, want)
					}
				}
			}
		}
	}
	return nil
}
