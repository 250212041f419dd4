// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/plot"
)

// maxCurveSteps is how many points a mean curve has, beside those at which it begins and ends to be of all tasks.
const maxCurveSteps = 1000

// CurveQuery asks for the mean curves of a table of HistoryRows.
type CurveQuery struct {
	// Grouping may name StepColumn, which is ignored.
	Grouping
	// Values name the metrics to draw, like keys of Table.Sort. There must be one.
	Values []string
	// RankBy is a key of Table.Sort that chooses among too many groups. Empty: the first are drawn.
	RankBy string
	// Limit is how many groups are drawn; 0: plot.MaxGroups, which is also the most.
	Limit uint64
}

// Curves is the answer to a CurveQuery.
type Curves struct {
	// Figure has the best groups if there are too many, in the order in which they occur.
	Figure plot.MeanCurves
	// Groups counts all that have a curve, and LeftOut the tasks that have a history but are not complete.
	Groups, LeftOut int
}

// curveGroup collects the histories of the complete tasks of a group.
type curveGroup struct {
	first Row
	// tasks has, for each task, the finite points of each value.
	tasks [][][]plot.Point
	// ranked has, for each task, the number of the curveRanking, or NaN.
	ranked []float64
	// last is the task that is being read. The rows of a task follow each other.
	last taskID
}

type taskID struct {
	job   string
	index uint64
}

// MeanCurves averages the histories of each group. As in GroupBy, only complete tasks count. The table must not be sorted.
func MeanCurves(t *Table, q CurveQuery) (*Curves, error) {
	if t.Len() == 0 {
		return nil, errors.New("there is no history to draw")
	}
	step := t.byKey[outputPrefix+StepColumn]
	by, err := q.columnsOf(t)
	if err != nil {
		return nil, err
	}
	by = slices.DeleteFunc(by, func(c *Column) bool { return c == step })
	var values []*Column
	for _, name := range q.Values {
		c, _, err := t.SortColumn(name)
		if err != nil {
			return nil, err
		}
		values = append(values, c)
	}
	ranking, err := findRanking(t, q.RankBy)
	if err != nil {
		return nil, err
	}
	var groups []*curveGroup
	byKey := map[string]*curveGroup{}
	leftOut := map[taskID]bool{}
	if err := q.visitRows(t, by, func(key string, r Row) {
		task := taskID{t.JobOf(r).GetId(), r.GetIndex()}
		if !r.IsComplete() {
			leftOut[task] = true
			return
		}
		if byKey[key] == nil {
			byKey[key] = &curveGroup{first: r}
			groups = append(groups, byKey[key])
		}
		byKey[key].addRow(task, r, step, values, ranking)
	}); err != nil {
		return nil, err
	}
	groups = slices.DeleteFunc(groups, (*curveGroup).isEmpty)
	curves := &Curves{Groups: len(groups), LeftOut: len(leftOut)}
	groups = ranking.bestGroups(groups, int(min(cmp.Or(q.Limit, plot.MaxGroups), plot.MaxGroups)))
	curves.Figure, err = figureOfGroups(groups, by, values)
	return curves, err
}

// curveRanking orders groups by the mean of one number of each task.
type curveRanking struct {
	// column has that number in the last row that has any. nil: the number is the task's score.
	column       *Column
	isDescending bool
}

// findRanking takes CurveQuery.RankBy.
func findRanking(t *Table, key string) (curveRanking, error) {
	if key == "" {
		return curveRanking{column: &Column{}}, nil // no row has a cell there, so all groups tie
	}
	column, isDescending, err := t.SortColumn(key)
	if strings.TrimPrefix(key, "-") == MetricName {
		column = nil
	}
	return curveRanking{column, isDescending}, err
}

func (k curveRanking) numberOf(r Row) (float64, bool) {
	if k.column == nil {
		return r.GetMetric(), r.Metric != nil
	}
	return r.Cell(k.column).Number()
}

// bestGroups keeps the order of the groups. One in which a task lacks its number ranks last.
func (k curveRanking) bestGroups(groups []*curveGroup, limit int) []*curveGroup {
	costs := map[*curveGroup]float64{}
	for _, g := range groups {
		var m moments
		for _, number := range g.ranked {
			m.addValue(number)
		}
		switch {
		case math.IsNaN(m.mean):
			costs[g] = math.Inf(1)
		case k.isDescending:
			costs[g] = -m.mean
		default:
			costs[g] = m.mean
		}
	}
	best := slices.SortedStableFunc(slices.Values(groups), func(a, b *curveGroup) int { return cmp.Compare(costs[a], costs[b]) })
	best = best[:min(len(best), limit)]
	return slices.DeleteFunc(groups, func(g *curveGroup) bool { return !slices.Contains(best, g) })
}

func (g *curveGroup) addRow(task taskID, r Row, step *Column, values []*Column, ranking curveRanking) {
	if len(g.tasks) == 0 || task != g.last {
		g.tasks = append(g.tasks, make([][]plot.Point, len(values)))
		g.ranked = append(g.ranked, math.NaN())
		g.last = task
	}
	if number, isKnown := ranking.numberOf(r); isKnown {
		g.ranked[len(g.ranked)-1] = number
	}
	curves := g.tasks[len(g.tasks)-1]
	for i, c := range values {
		if y, isNumber := r.Cell(c).Number(); isNumber {
			curves[i] = append(curves[i], plot.Point{X: r.Cell(step).numberOrNaN(), Y: y})
		}
	}
}

func (g *curveGroup) isEmpty() bool {
	return !slices.ContainsFunc(g.tasks, func(curves [][]plot.Point) bool {
		return slices.ContainsFunc(curves, func(c []plot.Point) bool { return len(c) > 0 })
	})
}

// meanCurve averages one value. Tasks may have different steps, since each history is thinned by itself. So a task
// counts at all steps from its first to its last, and between two of its own with the straight line through them.
func (g *curveGroup) meanCurve(value int) (mean []plot.CurvePoint) {
	var curves [][]plot.Point
	for _, task := range g.tasks {
		if len(task[value]) > 0 {
			curves = append(curves, task[value])
		}
	}
	for _, step := range chooseSteps(curves) {
		var m moments
		for _, curve := range curves {
			if y, isCovered := interpolate(curve, step); isCovered {
				m.addValue(y)
			}
		}
		p := plot.CurvePoint{Step: step, Mean: plot.Mean{Value: m.mean}, IsPartial: int(m.count) < len(g.tasks)}
		if deviation := m.deviation(); isFinite(deviation) {
			p.Deviation = deviation
		}
		if isFinite(p.Value) {
			mean = append(mean, p)
		}
	}
	return mean
}

func isFinite(v float64) bool { return math.Abs(v) <= math.MaxFloat64 }

// chooseSteps returns the steps of all curves, or of too many every nth and the ends.
func chooseSteps(curves [][]plot.Point) (chosen []float64) {
	if len(curves) == 0 {
		return nil
	}
	var steps, firsts, lasts []float64
	for _, curve := range curves {
		for _, p := range curve {
			steps = append(steps, p.X)
		}
		firsts = append(firsts, curve[0].X)
		lasts = append(lasts, curve[len(curve)-1].X)
	}
	slices.Sort(steps)
	steps = slices.Compact(steps)
	chosen = []float64{slices.Max(firsts), slices.Min(lasts), slices.Max(lasts)}
	for i := 0; i < len(steps); i += 1 + (len(steps)-1)/maxCurveSteps {
		chosen = append(chosen, steps[i])
	}
	slices.Sort(chosen)
	return slices.Compact(chosen)
}

func interpolate(curve []plot.Point, step float64) (y float64, isCovered bool) {
	at, isExact := slices.BinarySearchFunc(curve, step, func(p plot.Point, x float64) int { return cmp.Compare(p.X, x) })
	switch {
	case isExact:
		return curve[at].Y, true
	case at == 0, at == len(curve):
		return 0, false
	}
	before := curve[at-1]
	after := curve[at]
	part := (step - before.X) / (after.X - before.X)
	return before.Y*(1-part) + after.Y*part, true
}

func figureOfGroups(groups []*curveGroup, by, values []*Column) (figure plot.MeanCurves, _ error) {
	var firsts []Row
	for _, g := range groups {
		firsts = append(firsts, g.first)
	}
	for i, label := range labelGroups(firsts, by) {
		figure.Groups = append(figure.Groups, plot.CurveGroup{Label: label, Tasks: len(groups[i].tasks)})
	}
	for n, c := range values {
		points := 0
		for i, g := range groups {
			curve := g.meanCurve(n)
			figure.Groups[i].Curves = append(figure.Groups[i].Curves, curve)
			points += len(curve)
		}
		if points == 0 {
			return figure, fmt.Errorf("no task that has run to its end has a history of %q", c.Name())
		}
		figure.Metrics = append(figure.Metrics, c.Name())
	}
	return figure, nil
}
