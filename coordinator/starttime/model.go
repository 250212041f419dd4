// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// Model is a copy of what decides when a job's next task starts. It shares nothing with the state. Its
// parts refer to each other by position.
type Model struct {
	seed uint64
	// halfLife is in seconds.
	halfLife float64
	// free is the room of each node.
	free     []resources
	accounts []account
	batches  []batch
	running  []runningTask
	// target is the batch of the job that is asked about.
	target int
	// arrivals are the batches that stand for jobs to come. One of them comes every arrivalGap seconds on
	// average.
	arrivals   []int
	arrivalGap float64
}

// resources are in thousandths of CPUs and GPUs, and in bytes.
type resources struct{ cpu, memory, gpu int64 }

func (r resources) holds(need resources) bool {
	return r.cpu >= need.cpu && r.memory >= need.memory && r.gpu >= need.gpu
}

func (r *resources) add(other resources, times int64) {
	r.cpu, r.memory, r.gpu = r.cpu+times*other.cpu, r.memory+times*other.memory, r.gpu+times*other.gpu
}

// account is that of an owner or a group.
type account struct {
	// group is the account of its group; its own position if it is a group or has none.
	group  int
	weight float64
	// held is in thousandths of a CPU or GPU, and used in those times seconds.
	held, used float64
}

// demand is what the tasks of a class need.
type demand struct {
	// need is by node; the zero value: they cannot run there.
	need []resources
	// amount is what each task is charged, as account.held.
	amount float64
}

// batch is a job, or several of a class that follow each other.
type batch struct {
	owner          int
	tier, priority int32
	job            uint64
	// demand is nil if it only has running tasks.
	demand    *demand
	durations durations
	// waiting and room count tasks. room is how many more may run at once, by concurrency and quotas.
	waiting, room float64
}

// runningTask is a slot of a lease.
type runningTask struct {
	batch, node int
	need        resources
	amount      float64
	// age is in seconds. backlog is how many tasks follow it in the slot.
	age, backlog float64
	// delay is for how many seconds it waits before it goes on.
	delay float64
}

// Range is when a task starts, counted from the time of the Model.
type Range struct {
	// Median is as likely to be too early as too late. P90 is not too early 9 times out of 10.
	Median, P90 time.Duration
}

const (
	// An estimate has maxRuns, or fewer if they take more than maxSteps together, but at least minRuns.
	minRuns, maxRuns = 9, 39
	maxSteps         = 1_000_000
	// maxRunSteps is where one run is given up.
	maxRunSteps = 500_000
	// The model is too hopeful, mostly because jobs that have ended are shorter than those that have not.
	// So the median is read at medianPercent of the runs, and the bound is moved out by margin times its
	// distance from the median. Both are calibrated with TestCoverage.
	medianPercent = 60
	margin        = 2
	// While others submit, the bound is at least so many medians. The model expects them to go on as they did
	// lately, but people submit many times more in the morning than in the night before.
	minMediansAmongOthers = 4
	// dispatchTime is added to the bound: from the end of one task to the start of the next.
	dispatchTime = time.Second
)

// Estimate returns the range; ok is false if too little is known, or the start is too far off. steps is a
// measure of the work that it took.
func (m *Model) Estimate() (r Range, ok bool, steps int) {
	run := newRun(m, rand.New(rand.NewPCG(m.seed, 0))) //nolint:gosec // no secret, and it must repeat
	var starts []float64
	failed := 0
	for len(starts) < minRuns || len(starts) < maxRuns && steps < maxSteps {
		start := run.untilStart()
		starts, steps = append(starts, start), steps+run.steps
		if math.IsInf(start, 1) {
			if failed++; failed > maxRuns/10 {
				return Range{}, false, steps
			}
		}
	}
	slices.Sort(starts)
	median, bound := starts[len(starts)*medianPercent/100], starts[(9*(len(starts)+1)+9)/10-1]
	// A job that would start at once, and waits, is held up by something that the model does not have.
	if median == 0 || math.IsInf(bound, 1) || 2*run.blindEnds > run.ends {
		return Range{}, false, steps
	}
	seconds := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	if bound += margin * (bound - median); m.othersSubmit() {
		bound = max(bound, minMediansAmongOthers*median)
	}
	return Range{seconds(median), seconds(bound) + dispatchTime}, true, steps
}

// othersSubmit reports whether jobs of other owners than the target's are expected.
func (m *Model) othersSubmit() bool {
	return m.arrivalGap > 0 && slices.ContainsFunc(m.arrivals, func(b int) bool { return m.batches[b].owner != m.batches[m.target].owner })
}
