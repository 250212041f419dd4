// SPDX-License-Identifier: Apache-2.0

package stoprule

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	asha   = volleyv1.StopMethod_STOP_METHOD_ASHA
	median = volleyv1.StopMethod_STOP_METHOD_MEDIAN

	// MaxFactor is the largest volleyv1.StopRule.factor.
	MaxFactor = 100
)

// Rule is the `stop` of a job, with its defaults. Equal rules decide alike. The zero Rule is that of a job without.
type Rule struct {
	method           volleyv1.StopMethod
	metric           string
	sign             float64 // makes a cost of a value: less is better
	minStep, maxStep uint64
	factor, minTasks int
}

// Of returns the rule of a job that Check accepts.
func Of(spec *volleyv1.JobSpec) Rule {
	s := spec.GetStop()
	if s == nil {
		return Rule{}
	}
	r := Rule{
		method: s.GetMethod(), metric: spec.GetMetric().GetName(), sign: 1, minStep: max(s.GetMinStep(), 1), maxStep: cmp.Or(s.GetMaxStep(), metrichistory.MaxStep),
		factor: int(cmp.Or(s.GetFactor(), 3)), minTasks: int(cmp.Or(s.GetMinTasks(), 3)),
	}
	if r.method == median {
		r.minTasks = int(cmp.Or(s.GetMinTasks(), 5))
	}
	if spec.GetMetric().GetGoal() == volleyv1.Goal_GOAL_MAX {
		r.sign = -1
	}
	return r
}

// Check says why the `stop` of a job cannot work.
func Check(spec *volleyv1.JobSpec) error {
	switch r := Of(spec); {
	case spec.GetStop() == nil:
	case r.method != asha && r.method != median:
		return errors.New("stop.rule must be asha or median")
	case r.metric == "":
		return errors.New("stop needs a metric to compare, as in metric: {name: val_loss, goal: min}")
	case spec.GetMultiNode() != nil:
		return errors.New("stop cannot end the ranks of a multi-node job: remove stop or multiNode")
	case spec.GetSpace() == nil || spec.GetSpace().GetMap() != nil:
		return errors.New("stop compares the tasks of a sweep or an array, and this job is neither")
	case r.maxStep <= r.minStep || r.maxStep > metrichistory.MaxStep:
		return fmt.Errorf("stop.maxStep %d must be above stop.minStep %d, and at most 1e15", r.maxStep, r.minStep)
	case r.method == median && spec.GetStop().GetFactor() != 0:
		return errors.New("stop.factor is a setting of asha, not of median")
	case r.factor < 2 || r.factor > MaxFactor:
		return fmt.Errorf("stop.factor %d must be 2 to %d", r.factor, MaxFactor)
	case r.minTasks < 2:
		return fmt.Errorf("stop.minTasks %d must be at least 2", r.minTasks)
	}
	return nil
}

// Rungs returns the steps at which the rule compares, ascending: at most 400.
func (r Rule) Rungs() (steps []uint64) {
	for step := r.minStep; step < r.maxStep; {
		steps = append(steps, step)
		if r.method == asha {
			step *= uint64(max(r.factor, 2))
		} else {
			step += max(step/10, 1)
		}
	}
	return steps
}

// cost is less for a better value, and infinite for NaN.
func (r Rule) cost(value float64) float64 {
	if math.IsNaN(value) {
		return math.Inf(1)
	}
	return r.sign * value
}

func (r Rule) value(cost float64) float64 {
	if math.IsInf(cost, 0) {
		return math.NaN()
	}
	return r.sign * cost
}

// Table has the values of one job's tasks at its rungs. It is not safe for concurrent use.
type Table struct {
	rule   Rule
	rungs  []uint64
	values [][]rungValue // of each rung, by ascending cost
	// finalSteps are those at which tasks have finished.
	finalSteps map[uint64]bool
	tasks      map[uint64]position
}

// rungValue is a task's first value at or after a rung.
type rungValue struct {
	step uint64
	cost float64
}

// position is where a task stands.
type position struct {
	rungs    int    // how many it has reached
	step     uint64 // of its value at the last of them
	cost     float64
	bestCost float64 // up to step
	lastStep uint64
}

// NewTable returns an empty table.
func NewTable(r Rule) *Table {
	rungs := r.Rungs()
	return &Table{rule: r, rungs: rungs, values: make([][]rungValue, len(rungs)), finalSteps: map[uint64]bool{}, tasks: map[uint64]position{}}
}

// Record takes all values that a task has so far, and reports whether it has reached another rung. s may be nil.
func (t *Table) Record(task uint64, s *volleyv1.MetricSeries) (atRung bool) {
	p, best := t.tasks[task], math.Inf(1)
	for i, step := range s.GetSteps() {
		cost := t.rule.cost(s.Values[i])
		best, p.lastStep = min(best, cost), step
		for ; p.rungs < len(t.rungs) && t.rungs[p.rungs] <= step; p.rungs++ {
			at, _ := slices.BinarySearchFunc(t.values[p.rungs], cost, func(v rungValue, cost float64) int { return cmp.Compare(v.cost, cost) })
			t.values[p.rungs] = slices.Insert(t.values[p.rungs], at, rungValue{step, cost})
			p.step, p.cost, p.bestCost, atRung = step, cost, best, true
		}
	}
	t.tasks[task] = p
	return atRung
}

// NoteFinished says that a recorded task has run to its end. Unless the rule has a maxStep, others at its last step
// are spared: they are probably about to end too.
func (t *Table) NoteFinished(task uint64) {
	t.finalSteps[t.tasks[task].lastStep] = t.rule.maxStep == metrichistory.MaxStep
}

// costsUpTo returns the costs at a rung, ascending, without those of tasks that report less often and were further
// than step by then. A sixteenth further is within what thinning moves a value.
func (t *Table) costsUpTo(rung int, step uint64) (costs []float64) {
	for _, v := range t.values[rung] {
		if v.step <= step+step/16 {
			costs = append(costs, v.cost)
		}
	}
	return costs
}

// Judge compares a task with the others at its last rung; nil: it goes on. So does a tie, and NaN never does.
func (t *Table) Judge(task uint64) *volleyv1.EarlyStop {
	p, r := t.tasks[task], t.rule
	if p.rungs == 0 || p.lastStep >= r.maxStep || t.finalSteps[p.lastStep] {
		return nil
	}
	all, diverged := t.costsUpTo(p.rungs-1, p.step), math.IsInf(p.cost, 1)
	if len(all) < r.minTasks {
		return nil
	}
	cost, cutoff := p.cost, all[(len(all)-1)/r.factor]
	if r.method == median {
		cutoff = medianWithout(all, p.cost)
		if !diverged {
			cost = p.bestCost
		}
	}
	if cost <= cutoff && !diverged {
		return nil
	}
	better, _ := slices.BinarySearch(all, cost)
	return &volleyv1.EarlyStop{Method: r.method, Step: p.step, Value: r.value(cost), Cutoff: r.value(cutoff), Tasks: uint64(len(all)), Better: uint64(better)}
}

// medianWithout returns the median of at least two sorted numbers, less one that equals own.
func medianWithout(sorted []float64, own float64) float64 {
	other := func(i int) float64 {
		if sorted[i] >= own {
			i++
		}
		return sorted[i]
	}
	n := len(sorted) - 1
	return other((n-1)/2)/2 + other(n/2)/2
}
