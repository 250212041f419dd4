// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"slices"
	"strings"
)

// Grouping says which rows are averaged together.
type Grouping struct {
	// By has the names of the columns in which the rows of a group agree.
	By []string
	// MergesJobs lets a group have rows of several jobs of one experiment. Otherwise JobColumn is always among By.
	MergesJobs bool
}

// Apply returns a row for each group, as GroupBy does.
func (g Grouping) Apply(t *Table) (*Table, error) { return averageGroups(t, g) }

// columnsOf finds the columns of By in a table.
func (g Grouping) columnsOf(t *Table) (by []*Column, _ error) {
	for _, name := range g.By {
		c, err := t.Column(strings.TrimSpace(name))
		if err != nil {
			return nil, err
		}
		by = append(by, c)
	}
	by = withPerColumns(t, by)
	apart := t.jobColumn()
	switch {
	case slices.Contains(by, apart):
		return by, nil
	case g.MergesJobs && t.hasExperiments:
		apart = t.byKey[paramPrefix+ExperimentColumn]
	case g.MergesJobs:
		return by, nil
	}
	if apart != nil && !slices.Contains(by, apart) {
		by = slices.Insert(by, 0, apart)
	}
	return by, nil
}

// visitRows calls visit with each row and the key of its group. If several jobs have the same result in one group,
// because one has reused it, only the rows of the first job are visited.
func (g Grouping) visitRows(t *Table, by []*Column, visit func(group string, r Row)) error {
	firstJobs := map[groupedResult]string{}
	return t.VisitRows(func(_ int, r Row) {
		group := r.KeyOf(by)
		if g.MergesJobs && t.jobColumn() != nil {
			result := identifyResult(t, group, r)
			job := t.JobOf(r).GetId()
			firstJobs[result] = cmp.Or(firstJobs[result], job)
			if firstJobs[result] != job {
				return
			}
		}
		visit(group, r)
	})
}

// groupedResult identifies the run of a task behind a row, within a group.
type groupedResult struct {
	group string
	// job and index are those of the task that ran.
	job   string
	index uint64
	// These tell the run from a later one of `volley rerun`. The rows of a history have no duration.
	durationUs int64
	score      float64
}

func identifyResult(t *Table, group string, r Row) groupedResult {
	result := groupedResult{group: group, job: cmp.Or(r.GetReusedFrom(), t.JobOf(r).GetId()), index: r.GetIndex()}
	if r.ReusedIndex != nil {
		result.index = r.GetReusedIndex()
	}
	if attempts := r.GetAttempts(); len(attempts) > 0 {
		result.durationUs = attempts[len(attempts)-1].GetDurationUs()
	} else if t.metric != nil {
		result.score = r.GetMetric()
	}
	return result
}
