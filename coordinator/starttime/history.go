// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

const (
	// maxHistory is how many of the newest jobs are looked at.
	maxHistory = 1024
	// maxSamples is how many ended tasks of a job are.
	maxSamples = 16
	// minStrangers is how many jobs of others it takes to say something about one like them.
	minStrangers = 3
)

// likeness is what jobs have in common that are expected to take similarly long. Without user and name it
// is the weaker likeness of strangers.
type likeness struct {
	shape state.Shape
	// size is 0 for one task, 1 for a few and 2 for many.
	size       int
	user, name string
}

func likenessOf(j *state.Job) (own, strangers likeness) {
	const many = 32
	strangers.shape = j.Shape
	switch {
	case j.Size >= many:
		strangers.size = 2
	case j.Size > 1:
		strangers.size = 1
	}
	own = strangers
	own.user, own.name = j.User, j.Name()
	return own, strangers
}

// history has the newest jobs of one kind of use.
type history struct {
	// jobs are newest first.
	jobs []*state.Job
	// since is when the oldest job of any kind that was looked at was created, in Unix milliseconds.
	since int64
	// means has the mean durations of their tasks, in seconds, ascending.
	means map[likeness][]float64
}

func newHistory(s *state.State, kind state.UseKind) *history {
	h := &history{since: s.Now(), means: map[likeness][]float64{}}
	for id := s.LastJob(); id > 0 && s.LastJob()-id < maxHistory; id-- {
		j := s.Job(id)
		if j == nil {
			continue
		}
		if h.since = j.Created; j.Shape.UseKind() != kind {
			continue
		}
		h.jobs = append(h.jobs, j)
		if us := j.MeanDuration(); us > 0 {
			own, strangers := likenessOf(j)
			h.means[own] = append(h.means[own], float64(us)/1e6)
			h.means[strangers] = append(h.means[strangers], float64(us)/1e6)
		}
	}
	for _, means := range h.means {
		slices.Sort(means)
	}
	return h
}

// durationsOf says how long the tasks of a job take. Only with measure does it look at single tasks.
func (h *history) durationsOf(j *state.Job, measure bool) durations {
	d := durations{spread: -1, timeout: float64(j.TimeoutMS()) / 1e3}
	if ended, mean := j.UninterruptedAttempts(); ended > 0 {
		d.typical, d.doubt = []float64{max(mean.Seconds(), 1e-6)}, 0.4/math.Sqrt(float64(ended))
		if measure {
			measureSpread(j, ended, &d)
		}
		return d
	}
	own, strangers := likenessOf(j)
	switch ms := j.Spec.GetEstimateMs(); {
	case ms > 0:
		d.typical, d.doubt = []float64{float64(ms) / 1e3}, 0.4
	case len(h.means[own]) > 0:
		d.typical, d.doubt = h.means[own], 0.5+0.3/float64(len(h.means[own]))
	case len(h.means[strangers]) >= minStrangers:
		d.typical, d.doubt = h.means[strangers], 0.9
	}
	return d
}

// measureSpread refines d from a sample of the job's ended tasks, if there are enough.
func measureSpread(j *state.Job, ended uint64, d *durations) {
	const minSamples, minSpread = 3, 0.003
	var n, sum, squares float64
	begun := min(ended+j.Leased(), j.Size)
	for i, step := uint64(0), begun/maxSamples+1; i < begun; i += step {
		if us, ok := j.TaskDuration(i); ok {
			x := math.Log(float64(max(us, 1)))
			n, sum, squares = n+1, sum+x, squares+x*x
		}
	}
	if n < minSamples {
		return
	}
	d.spread = max(math.Sqrt(max(squares-sum*sum/n, 0)/(n-1)), minSpread)
	d.typical[0] *= math.Exp(-d.spread * d.spread / 2) // from the mean to the median
	// The tasks that end first are the short ones, and differ less than all do.
	unended := float64(j.Leased()) / float64(begun)
	d.spread *= 1 + unended*unended
	d.typical[0] *= math.Exp(d.spread * unended * unended)
	d.doubt = d.spread * (1/math.Sqrt(float64(ended)) + unended/4)
}
