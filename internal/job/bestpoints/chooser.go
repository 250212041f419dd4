// SPDX-License-Identifier: Apache-2.0

package bestpoints

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/sampler"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// MaxBest is the most points that a sweep can ask for.
const MaxBest = sharding.MaxStartPoints

// Chooser takes the results of a source in the order of its ranking, and keeps the best different points.
type Chooser struct {
	spec, source *volleyv1.JobSpec
	space        *sharding.Space // of the source
	best         uint64
	chosen       *rowSet
	// rankings has what was chosen for each combination of the values of Metric.per, by the keys of perValues.
	rankings  map[string]*rowSet
	perValues *rowSet
	// indexes are the tasks of the source that the rows of chosen come from.
	indexes []uint64
}

// NewChooser returns the chooser for a spec with Deferred.best_points. Its errors, and those of its methods,
// continue a sentence about the source.
func NewChooser(spec, source *volleyv1.JobSpec) (*Chooser, error) {
	sweep := spec.GetSpace().GetSweep()
	taken, _, err := Names(source, sweep)
	if err != nil {
		return nil, err
	}
	names := sharding.WrittenColumns(givenTable(sweep))
	if !slices.Equal(slices.Sorted(slices.Values(taken)), slices.Sorted(slices.Values(names))) {
		return nil, fmt.Errorf("gives the parameters %s, and this job was submitted for %s: submit it again", listNames(taken), listNames(names))
	}
	space, err := sharding.NewSpace(source.GetSpace().GetSweep())
	if err != nil {
		return nil, fmt.Errorf("has points that cannot be read: %w", err)
	}
	return &Chooser{
		spec: spec, source: source, space: space, best: spec.GetDeferred().GetBestPoints(),
		chosen: newRowSet(names), rankings: map[string]*rowSet{}, perValues: newRowSet(source.GetMetric().GetPer()),
	}, nil
}

func listNames(names []string) string { return text.Clip(strings.Join(names, ", "), 300) }

// Add takes the next result. It reports whether no later one can be chosen.
func (c *Chooser) Add(result *volleyv1.Child) (isDone bool, _ error) {
	point, err := c.pointOf(result)
	if err != nil {
		return false, fmt.Errorf("has a point that cannot be read: %w", err)
	}
	_, key := c.perValues.rowOf(point)
	if c.rankings[key] == nil {
		c.rankings[key] = newRowSet(c.chosen.names)
	}
	ranking := c.rankings[key]
	if uint64(len(ranking.rows)) == c.best {
		return false, nil
	}
	ranking.add(point)
	if c.chosen.add(point) {
		c.indexes = append(c.indexes, result.GetIndex())
	}
	return len(c.perValues.names) == 0 && uint64(len(ranking.rows)) == c.best, nil
}

func (c *Chooser) pointOf(result *volleyv1.Child) (sharding.Point, error) {
	if sharding.IsAdaptive(c.source) {
		return sharding.SearchSpace{Space: c.space}.ParsePoint(result.GetParams())
	}
	return c.space.At(result.GetIndex())
}

// Fewest returns the number of points that were chosen, with Metric.per for the value that has the fewest.
func (c *Chooser) Fewest() uint64 {
	fewest := len(c.indexes)
	for _, ranking := range c.rankings {
		fewest = min(fewest, len(ranking.rows))
	}
	return uint64(fewest)
}

// Choice is a chosen point.
type Choice struct {
	// Index is the task of the source.
	Index uint64
	// Values has a text NAME=VALUE for each parameter that is taken.
	Values []string
}

// Choices returns the chosen points in their order.
func (c *Chooser) Choices() []Choice {
	choices := make([]Choice, len(c.indexes))
	for n, row := range c.chosen.rows {
		choices[n].Index = c.indexes[n]
		for column, v := range row {
			if v.Present() {
				choices[n].Values = append(choices[n].Values, c.chosen.names[column]+"="+v.String())
			}
		}
	}
	return choices
}

// ReplaceExamples gives the spec the chosen points, and returns its number of tasks.
func (c *Chooser) ReplaceExamples() (uint64, error) {
	if len(c.indexes) == 0 {
		return 0, errors.New("has no result with a value of its metric")
	}
	sweep := c.spec.GetSpace().GetSweep()
	givenTable(sweep).Cells = c.chosen.cells()
	space, err := sharding.NewSpace(sweep)
	if err == nil {
		err = sampler.CheckJob(c.spec, space.Len())
	}
	if err != nil {
		return 0, fmt.Errorf("has best points that do not fit this job: %w", err)
	}
	rows, isExhausted := sharding.Distinct(sweep, space)
	if rows == nil || (sharding.IsAdaptive(c.spec) && !isExhausted) {
		return space.Len(), nil
	}
	c.spec.Space.Kind = &volleyv1.Space_Sweep{Sweep: sharding.ListOf(sweep, rows)}
	return uint64(len(rows.GetCells()) / len(rows.GetColumns())), nil
}
