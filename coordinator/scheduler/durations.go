// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"

	"github.com/volley-batch/volley/coordinator/state"
)

const (
	// minShortJobs is how many like jobs must have been short in a row before any is queued.
	minShortJobs = 8
	// maxLearned is how many ended jobs one Plan looks at.
	maxLearned = 256
	// maxShortRuns bounds the memory of shortRuns.
	maxShortRuns = 4096
	// maxHashedBytes is how much of a command tells it from others.
	maxHashedBytes = 256
)

// recentDurations knows how long the last jobs with one task took. Jobs are alike if they have the same owner and size,
// or the same command but for its numbers. The second spares each of many users the round trips that measure a program.
type recentDurations struct {
	byClass   shortRuns[state.ClassKey] // by ClassKey.InAnyQueue
	byCommand shortRuns[uint64]         // by hashCommand
	// lastEnded is the newest of State.EndedJobs that was looked at.
	lastEnded uint64
}

// shortRun describes like jobs since the last long one.
type shortRun struct {
	jobs      uint64
	meanUS    uint64 // moving average
	afterLong bool   // there has been a long one
}

// with returns the run after one more job, whose tasks took us microseconds.
func (r shortRun) with(us uint64) shortRun {
	weight := min(r.jobs+1, minShortJobs)
	return shortRun{r.jobs + 1, (r.meanUS*(weight-1) + us) / weight, r.afterLong}
}

// wasLongLately reports whether too few short jobs have followed a long one.
func (r shortRun) wasLongLately() bool { return r.afterLong && r.jobs < minShortJobs }

// shortRuns has a run for each kind of job. It forgets all when it is full.
type shortRuns[K comparable] map[K]shortRun

func (m *shortRuns[K]) setRun(key K, run shortRun) {
	if _, known := (*m)[key]; *m == nil || !known && len(*m) >= maxShortRuns {
		*m = shortRuns[K]{}
	}
	(*m)[key] = run
}

func (m *shortRuns[K]) noteShort(key K, us uint64) { m.setRun(key, (*m)[key].with(us)) }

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
			d.noteLong(j)
		default:
			d.byClass.noteShort(j.Class().InAnyQueue(), us)
			d.byCommand.noteShort(hashCommand(j), us)
		}
	}
}

// noteLong has jobs like this one prove again that they are short.
func (d *recentDurations) noteLong(j *state.Job) {
	d.byClass.setRun(j.Class().InAnyQueue(), shortRun{afterLong: true})
	d.byCommand.setRun(hashCommand(j), shortRun{afterLong: true})
}

// jobsWithin is how many jobs like this one may be expected to run in us microseconds, one after the other.
// It is no more than were short in a row, so that little is taken back where long jobs are among short ones.
func (d *recentDurations) jobsWithin(j *state.Job, us uint64) uint64 {
	run, ofCommand := d.byClass[j.Class().InAnyQueue()], d.byCommand[hashCommand(j)]
	if ofCommand.wasLongLately() {
		return 0
	}
	if !run.afterLong && run.jobs < ofCommand.jobs {
		run.jobs, run.meanUS = ofCommand.jobs, cmp.Or(run.meanUS, ofCommand.meanUS)
	}
	if run.jobs < minShortJobs {
		return 0
	}
	return min(us/max(run.meanUS, 1), run.jobs)
}

// hashCommand hashes the start of what a job runs, without digits. It has no seed, so that plans can be repeated.
func hashCommand(j *state.Job) (hash uint64) {
	const fnvPrime = 1099511628211
	left := maxHashedBytes
	addText := func(text string) {
		for i := 0; i < len(text) && left > 0; i++ {
			if text[i] < '0' || text[i] > '9' {
				hash, left = (hash^uint64(text[i]))*fnvPrime, left-1
			}
		}
	}
	addText(j.Spec.GetRun())
	for _, word := range j.Spec.GetCommand() {
		addText(word)
	}
	return hash
}
