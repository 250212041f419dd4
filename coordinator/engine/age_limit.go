// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
)

// AgeLimit says when ended jobs age by time. With the zero value none does.
type AgeLimit struct {
	age               time.Duration
	sparesExperiments bool
}

// agesAt is for an ended job that nothing else keeps. It returns Unix milliseconds; 0: never.
func (l AgeLimit) agesAt(j *state.Job, isExperiment bool) int64 {
	if l.age <= 0 || (isExperiment && l.sparesExperiments) {
		return 0
	}
	return j.Stopped + l.age.Milliseconds()
}

// Forecast returns the dates of the jobs in a state. It costs nothing until one is asked for.
func (l AgeLimit) Forecast(s *state.State) *AgeForecast {
	return &AgeForecast{limit: l, state: s, spared: sparedJobs{state: s}}
}

// AgeForecast says when purgeOldJobs will take jobs for their age. It is valid until the next entry.
type AgeForecast struct {
	limit  AgeLimit
	state  *state.State
	spared sparedJobs
	// ofWholes has the dates of the jobs whose parts were asked for, so that a list of steps does not take quadratic time.
	ofWholes map[uint64]int64
}

// AgesAt returns Job.ages_at. A job for which an unfinished one waits outlasts its date until that has ended.
func (f *AgeForecast) AgesAt(j *state.Job) (at int64) {
	if !j.Terminal() || j.Pinned {
		return 0
	}
	wholes := state.JobsWithPart(f.state, j)
	if len(wholes) == 0 {
		parts := state.AppendJobWithParts(nil, f.state, j)
		at = f.limit.agesAt(j, state.IsExperiment(parts))
		if at == 0 || slices.ContainsFunc(parts, f.spared.contains) {
			return 0
		}
		return at
	}
	for _, whole := range wholes {
		date := f.dateOfWhole(whole)
		if date == 0 {
			return 0
		}
		at = max(at, date)
	}
	return at
}

func (f *AgeForecast) dateOfWhole(j *state.Job) int64 {
	at, isKnown := f.ofWholes[j.ID]
	if isKnown {
		return at
	}
	at = f.AgesAt(j)
	if f.ofWholes == nil {
		f.ofWholes = map[uint64]int64{}
	}
	f.ofWholes[j.ID] = at
	return at
}
