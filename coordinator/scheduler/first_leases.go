// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// guessLastsPlans is after how many full plans a job without a result counts as long, beyond two report intervals.
	guessLastsPlans = 2
	// maxWatchedJobs bounds the time of firstLeases.
	maxWatchedJobs = 256
)

// firstLeases spares arrays of very short tasks the leases that only measure them: an array with no more tasks
// than there are slots would take a round trip for each. Once minShortJobs arrays of a program were short in a row,
// the first leases of the next have a backlog by their mean duration. If its tasks turn out longer, that is taken back.
type firstLeases struct {
	byProgram shortRuns[program]
	// watched have had their first lease, and have no result yet.
	watched []watchedJob
}

// program is what jobs have in common whose tasks may take equally long.
type program struct {
	shape state.Shape
	run   string
	// command has the first words, such as an interpreter and its script.
	command [2]string
}

func programOf(j *state.Job) program {
	p := program{shape: j.Shape, run: j.Spec.GetRun()}
	copy(p.command[:], j.Spec.GetCommand())
	return p
}

type watchedJob struct {
	id        uint64
	program   program
	guessUS   uint64 // 0: there was no guess
	fullPlans int    // since it has had a slot
}

// guessDuration is called before a grant for a job whose duration is not known. It returns how long its tasks
// will take, in microseconds; 0: unknown.
func (f *firstLeases) guessDuration(s *state.State, j *state.Job) uint64 {
	// A job that waits alone is better measured on all workers at once.
	othersWait := s.WaitingOwners() > 1 || len(j.WaitingIn().Jobs()) > 1
	if !othersWait || !mayGuessDuration(s, j) {
		return 0
	}
	for _, w := range slices.Backward(f.watched) { // the newest is the likeliest
		if w.id == j.ID {
			return w.guessUS
		}
	}
	if j.Leased() > 0 || len(f.watched) == maxWatchedJobs {
		return 0
	}
	w := watchedJob{id: j.ID, program: programOf(j)}
	w.guessUS = f.durationOf(w.program)
	f.watched = append(f.watched, w)
	return w.guessUS
}

// durationOf is how long the tasks of a program have lately taken, in microseconds; 0: too few were short.
func (f *firstLeases) durationOf(p program) uint64 {
	if run := f.byProgram[p]; run.jobs >= minShortJobs {
		return max(run.meanUS, 1)
	}
	return 0
}

// expectedDuration is the measured duration of the job's tasks, or else that of its program; 0: unknown.
func (f *firstLeases) expectedDuration(s *state.State, j *state.Job) uint64 {
	if us := j.MeanDuration(); us > 0 || len(f.byProgram) == 0 || !mayGuessDuration(s, j) {
		return us
	}
	return f.durationOf(programOf(j))
}

// watchQueued is called before a queued grant, and reports whether the job's duration is known or its guess will be
// reviewed. It leaves a quarter of the watched jobs to those that get room.
func (f *firstLeases) watchQueued(s *state.State, j *state.Job) bool {
	return j.MeanDuration() > 0 || len(f.watched) < maxWatchedJobs*3/4 && f.guessDuration(s, j) > 0
}

// maxGuessedDuration is the longest task whose duration is guessed. Longer ones are mostly reported one by one anyway.
func maxGuessedDuration(s *state.State) time.Duration { return ReportEvery(s.ReadyWorkers(), 0) / 2 }

// mayGuessDuration reports whether the job is an array that needs only room, and has no estimate that says it is long.
func mayGuessDuration(s *state.State, j *state.Job) bool {
	if sharding.StartsWithPermit(j.Spec) {
		return false
	}
	isPlainArray := j.Size > 1 && j.Shape.GPU == 0 && j.Spec.GetSpace().GetMap() == nil
	return isPlainArray && j.Spec.GetEstimateMs() <= maxGuessedDuration(s).Milliseconds()
}

// correctGuesses learns from the watched jobs that have a result or are overdue, and takes back backlogs that are twice as
// long as they should be. It begins each Plan.
func (f *firstLeases) correctGuesses(s *state.State, full bool, reportEvery, backlog time.Duration, emit Emit) {
	patience := guessLastsPlans + int(2*reportEvery/FullPlanInterval)
	if full {
		for i, w := range f.watched {
			if j := s.Job(w.id); j != nil && j.Slots() > 0 {
				f.watched[i].fullPlans++
			}
		}
	}
	f.watched = slices.DeleteFunc(f.watched, func(w watchedJob) bool {
		j := s.Job(w.id)
		if j == nil {
			return true
		}
		switch us := j.MeanDuration(); {
		case us == 0 && j.Leased() == 0:
			return true
		case us == 0 && w.fullPlans < patience:
			return false
		case us == 0 || us > uint64(maxGuessedDuration(s).Microseconds()):
			delete(f.byProgram, w.program)
		default:
			f.byProgram.noteShort(w.program, us)
		}
		if w.guessUS > 0 {
			takeBackLongBacklogs(s, j, 2*backlog, emit)
		}
		return true
	})
}

// takeBackLongBacklogs takes back the whole backlog of the job's leases where it is longer than most.
func takeBackLongBacklogs(s *state.State, j *state.Job, most time.Duration, emit Emit) {
	for _, id := range j.Leases() {
		l := s.Lease(id)
		if backlogWork(j, l) <= uint64(most.Microseconds()) {
			continue
		}
		if set := l.Unstarted(l.Remaining() - l.Slots() - l.AskedBack()); !set.Empty() {
			emit(&journalv1.Entry{Op: &journalv1.Entry_TakeBack{TakeBack: &journalv1.TakeBack{LeaseId: id, Runs: set.AppendPacked(nil)}}})
		}
	}
}
