// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/spacing"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// enoughTimed is how many have to have been measured, checkpoints or tasks, for a mean
	// of them to be built on. (Of machines see state.EnoughTaken.)
	enoughTimed = 3
	// mostRepeated is how much work done again is nothing to speak of.
	mostRepeated = 0.05
	// Another interval is advised if it is so many times as long or as short, and saves so
	// much of a machine's time. Around the best one the cost is flat: twice of it costs a
	// quarter more.
	farOff     = 2
	worthwhile = 0.01
	// neverEnds is of tasks that are begun anew so often that more says nothing.
	neverEnds = 1000
	// defaultEvery is that of jobs which say none, see docs/checkpoints.md.
	defaultEvery = time.Minute
)

// spotAdvice says how the job would lose less on Spot machines; nil: not much, or too
// little was measured to say it.
func spotAdvice(st *state.State, j *state.Job, pools state.SpotPools) *volleyv1.SpotAdvice {
	if len(pools) == 0 {
		return nil
	}
	taken, rate := st.SpotAround(j, pools)
	if rate == nil {
		return nil
	}
	a := &volleyv1.SpotAdvice{TakenPerHour: *rate, Taken: taken}
	losses := *rate
	if g := j.MultiNode(); g != nil {
		losses *= float64(max(g.Nodes, g.LeastNodes())) // one machine that goes stops all
	}
	ended, length := j.Lengths()
	a.TaskMs = length.Milliseconds()
	if c := j.Spec.GetCheckpoint(); c != nil {
		timed, takes := j.Saves()
		every := cmp.Or(time.Duration(c.GetEveryMs())*time.Millisecond, defaultEvery)
		best := spacing.OptimalInterval(takes, losses)
		near := every <= farOff*best && best <= farOff*every
		if timed < enoughTimed || near || spacing.Overhead(takes, every, losses)-spacing.Overhead(takes, best, losses) < worthwhile {
			return nil
		}
		a.CheckpointMs, a.EveryMs = max(takes.Milliseconds(), 1), best.Milliseconds()
		return a
	}
	a.Repeated = min(spacing.Rework(length, losses), neverEnds)
	if ended < min(enoughTimed, j.Size) || a.GetRepeated() < mostRepeated {
		return nil
	}
	a.LengthMs = spacing.LengthForRework(mostRepeated, losses).Milliseconds()
	return a
}
