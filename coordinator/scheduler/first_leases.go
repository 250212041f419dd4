// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

const (
	// maxGuessedDuration is the longest task whose duration is guessed. Of longer ones a round trip is a small part.
	maxGuessedDuration = 10 * time.Millisecond
	// guessLastsPlans is after how many full plans a job without a result counts as long.
	guessLastsPlans = 2
	// maxWatchedJobs and maxPrograms bound the time and the memory of firstLeases.
	maxWatchedJobs = 256
	maxPrograms    = 256
)

// firstLeases spares arrays of very short tasks the lease that only measures them, which for a small array
// doubles the round trips. Once minShortJobs arrays of a program were short in a row, the first lease of the next
// has a backlog by their mean duration. If its tasks turn out longer, the backlog is taken back.
type firstLeases struct {
	byProgram map[program]shortRun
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

type watchedJob struct {
	id        uint64
	program   program
	guessed   bool
	fullPlans int // since its first lease
}

// guessDuration is called before a grant for a job whose duration is not known. It returns how long its tasks
// will take, in microseconds; 0: unknown.
func (f *firstLeases) guessDuration(s *state.State, j *state.Job) uint64 {
	// A job that waits alone is better measured on all workers at once.
	othersWait := s.WaitingOwners() > 1 || len(j.WaitingIn().Jobs()) > 1
	if !othersWait || j.Leased() > 0 || !mayGuessDuration(j) || len(f.watched) == maxWatchedJobs {
		return 0
	}
	p := program{shape: j.Shape, run: j.Spec.GetRun()}
	copy(p.command[:], j.Spec.GetCommand())
	run := f.byProgram[p]
	guessed := run.jobs >= minShortJobs
	f.watched = append(f.watched, watchedJob{id: j.ID, program: p, guessed: guessed})
	if !guessed {
		return 0
	}
	return max(run.meanUS, 1)
}

// mayGuessDuration reports whether the job is an array that needs only room, and has no estimate that says it is long.
func mayGuessDuration(j *state.Job) bool {
	return j.Size > 1 && j.Shape.GPU == 0 && len(j.Spec.GetLimits()) == 0 && j.Spec.GetSpace().GetMap() == nil &&
		j.Spec.GetEstimateMs() <= maxGuessedDuration.Milliseconds()
}

// review learns from the watched jobs that have a result or are overdue, and takes back backlogs that are twice as
// long as they should be. It begins each Plan.
func (f *firstLeases) review(s *state.State, full bool, backlog time.Duration, emit Emit) {
	if full {
		for i := range f.watched {
			f.watched[i].fullPlans++
		}
	}
	f.watched = slices.DeleteFunc(f.watched, func(w watchedJob) bool {
		j := s.Job(w.id)
		if j == nil {
			return true
		}
		switch us := j.MeanDuration(); {
		case us == 0 && j.Terminal():
			return true
		case us == 0 && w.fullPlans < guessLastsPlans:
			return false
		case us == 0 || us > uint64(maxGuessedDuration.Microseconds()):
			delete(f.byProgram, w.program)
		default:
			f.noteShort(w.program, us)
		}
		if w.guessed {
			takeBackLongBacklogs(s, j, 2*backlog, emit)
		}
		return true
	})
}

func (f *firstLeases) noteShort(p program, us uint64) {
	run := f.byProgram[p]
	if f.byProgram == nil || run.jobs == 0 && len(f.byProgram) >= maxPrograms {
		f.byProgram = map[program]shortRun{}
	}
	f.byProgram[p] = run.with(us)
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
