// SPDX-License-Identifier: Apache-2.0

package scheduler

import "github.com/volley-batch/volley/coordinator/state"

const (
	// minShortJobs is how many jobs of a class must have been short in a row before any is queued.
	minShortJobs = 8
	// maxLearned is how many ended jobs one Plan looks at.
	maxLearned = 256
	// maxMeasuredClasses bounds the memory of recentDurations.
	maxMeasuredClasses = 4096
)

// recentDurations knows how long the last jobs with one task took, by class.
type recentDurations struct {
	byClass map[state.ClassKey]shortRun
	// lastEnded is the newest of State.EndedJobs that was looked at.
	lastEnded uint64
}

// shortRun describes the jobs of a class or a program since its last long one.
type shortRun struct {
	jobs   uint64
	meanUS uint64 // moving average
}

// with returns the run after one more job, whose tasks took us microseconds.
func (r shortRun) with(us uint64) shortRun {
	weight := min(r.jobs+1, minShortJobs)
	return shortRun{r.jobs + 1, (r.meanUS*(weight-1) + us) / weight}
}

// learn looks at the jobs that have ended since the last call. A job is long if it took more than targetUS.
func (d *recentDurations) learn(s *state.State, targetUS uint64) {
	ended := s.EndedJobs()
	first := len(ended)
	for first > 0 && len(ended)-first < maxLearned && ended[first-1] != d.lastEnded {
		first--
	}
	for _, id := range ended[first:] {
		d.lastEnded = id
		j := s.Job(id)
		switch us := j.MeanDuration(); {
		case us == 0 || !j.MayShareSlot():
		case us > targetUS:
			d.forget(j.Class())
		default:
			d.noteShort(j.Class(), us)
		}
	}
}

func (d *recentDurations) noteShort(key state.ClassKey, us uint64) {
	run := d.byClass[key]
	if d.byClass == nil || run.jobs == 0 && len(d.byClass) >= maxMeasuredClasses {
		d.byClass = map[state.ClassKey]shortRun{}
	}
	d.byClass[key] = run.with(us)
}

// forget has the class prove again that its jobs are short.
func (d *recentDurations) forget(key state.ClassKey) { delete(d.byClass, key) }

// jobsWithin is how many jobs of the class may be expected to run in us microseconds, one after the other.
// It is no more than were short in a row, so that little is taken back where long jobs are among short ones.
func (d *recentDurations) jobsWithin(key state.ClassKey, us uint64) uint64 {
	run := d.byClass[key]
	if run.jobs < minShortJobs {
		return 0
	}
	return min(us/max(run.meanUS, 1), run.jobs)
}
