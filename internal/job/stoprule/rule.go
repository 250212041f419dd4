// SPDX-License-Identifier: Apache-2.0

package stoprule

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	asha   = volleyv1.StopMethod_STOP_METHOD_ASHA
	median = volleyv1.StopMethod_STOP_METHOD_MEDIAN

	// MaxFactor is the largest volleyv1.StopRule.factor.
	MaxFactor = 100
)

// Rule is the `stop` of a job, with its defaults. Stopped tasks are reused under an equal Rule, also with another
// score. The zero Rule is that of a job without.
type Rule struct {
	method           volleyv1.StopMethod
	metric           string
	per              string  // the sorted names of metric.per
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
	r.per = strings.Join(slices.Sorted(slices.Values(spec.GetMetric().GetPer())), "\n")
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

// Table has the scores of one job's tasks at its rungs. With metric.over it compares groups of tasks; otherwise each
// task is a group. With metric.per, each value needs its own Table. It is not safe for concurrent use.
type Table struct {
	rule   Rule
	score  score.Rule
	groups score.Groups
	rungs  []uint64
	values [][]rungValue // of each rung, by ascending cost
	// finalSteps are those at which tasks have finished.
	finalSteps map[uint64]bool
	tasks      map[uint64]position
	// gathering has the rungs that only some tasks of a group have reached.
	gathering map[groupRung]groupValue
	// readsPrinted: values without steps may be printed ones, which stand in until a task reports values with steps.
	readsPrinted, hasSteps bool
}

// rungValue is the score up to the first value at or after a rung.
type rungValue struct {
	step uint64
	cost float64
}

type groupRung struct {
	firstTask uint64
	rung      int
}

// groupValue has the means of a group at a rung, once all its tasks are in it.
type groupValue struct {
	rungValue
	bestCost float64 // up to step
	rung     int
	tasks    int
}

// position is where a task stands.
type position struct {
	rungs    int // how many it has reached
	lastStep uint64
	// group is of the last rung that its whole group has reached; zero: there is none.
	group groupValue
}

// NewTable returns an empty table for a job with a stop rule.
func NewTable(spec *volleyv1.JobSpec) *Table {
	rungs := Of(spec).Rungs()
	return &Table{
		rule: Of(spec), score: score.Of(spec.GetMetric()), groups: spec.GetNextInScoreGroup(), rungs: rungs, values: make([][]rungValue, len(rungs)),
		finalSteps: map[uint64]bool{}, tasks: map[uint64]position{}, gathering: map[groupRung]groupValue{},
		readsPrinted: metrichistory.ReadsByName(spec.GetMetric()),
	}
}

// admit reports whether a series can be compared with those in the table. The tenth printed value is not that of step 10,
// so the first series with steps replaces all printed ones.
func (t *Table) admit(s *volleyv1.MetricSeries) bool {
	switch {
	case !t.readsPrinted, len(s.GetSteps()) == 0:
	case s.GetCounted():
		return !t.hasSteps
	case !t.hasSteps:
		t.hasSteps = true
		clear(t.values)
		clear(t.finalSteps)
		clear(t.tasks)
		clear(t.gathering)
	}
	return true
}

// Record takes all values that a task has so far; s may be nil. If its group has reached another rung with them,
// Record returns the tasks of the group.
func (t *Table) Record(task uint64, s *volleyv1.MetricSeries) (atRung []uint64) {
	if !t.admit(s) {
		return nil
	}
	p, best, members := t.tasks[task], math.Inf(1), t.groups.Members(task)
	for i, step := range s.GetSteps() {
		best, p.lastStep = min(best, t.rule.cost(s.Values[i])), step
		for ; p.rungs < len(t.rungs) && t.rungs[p.rungs] <= step; p.rungs++ {
			cost := t.rule.cost(t.score.OfValues(s.Values[:i+1]))
			if math.IsNaN(s.Values[i]) { // it has diverged, however good it once was
				cost = math.Inf(1)
			}
			g := t.addToRung(members, p.rungs, rungValue{step, cost}, best)
			if g.tasks == len(members) {
				p.group, atRung = g, members
			}
		}
	}
	t.tasks[task] = p
	for _, member := range atRung {
		other := t.tasks[member]
		other.group = p.group
		t.tasks[member] = other
	}
	return atRung
}

// addToRung adds the value of one member to that of its group. With the last member, the group enters the comparison.
func (t *Table) addToRung(members []uint64, rung int, v rungValue, bestCost float64) groupValue {
	key, size := groupRung{members[0], rung}, float64(len(members))
	g := t.gathering[key]
	g = groupValue{rungValue{max(g.step, v.step), g.cost + v.cost/size}, g.bestCost + bestCost/size, rung, g.tasks + 1}
	if g.tasks < len(members) {
		t.gathering[key] = g
		return g
	}
	delete(t.gathering, key)
	at, _ := slices.BinarySearchFunc(t.values[rung], g.cost, func(v rungValue, cost float64) int { return cmp.Compare(v.cost, cost) })
	t.values[rung] = slices.Insert(t.values[rung], at, g.rungValue)
	return g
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

// Judge compares a task's group with the others at its last rung; nil: it goes on. So does a tie, and NaN never does.
func (t *Table) Judge(task uint64) *volleyv1.EarlyStop {
	p, lastStep, r := t.tasks[task].group, t.tasks[task].lastStep, t.rule
	if p.tasks == 0 || lastStep >= r.maxStep || t.finalSteps[lastStep] {
		return nil
	}
	all, diverged := t.costsUpTo(p.rung, p.step), math.IsInf(p.cost, 1)
	if len(all) < r.minTasks {
		return nil
	}
	cost, cutoff := p.cost, all[(len(all)-1)/r.factor]
	if r.method == median {
		cutoff = medianWithout(all, p.cost)
		if !diverged && t.score.IsLast() {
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
