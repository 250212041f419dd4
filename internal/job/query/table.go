// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// MetricName stands for the column of the job's metric.
const MetricName = "metric"

// Table has the results of a job, or what was made of them. It must be closed.
type Table struct {
	kind   export.RowKind
	metric *volleyv1.Metric
	// jobs is set by LoadJobs. With several, metric is the one that they share.
	jobs []labeledJob
	// hasExperiments: the rows have ExperimentColumn.
	hasExperiments bool
	// derived: the rows are groups or pairs, which have no index, state or times.
	derived bool
	columns []*Column
	byKey   map[string]*Column
	file    *os.File
	// places has the rows that are left, in their order.
	places []place
	// rankings are the parts of places, one for each value of metric.per; nil: it is not sorted by the metric.
	rankings [][]place
}

// place is where a row is in the file, in bytes.
type place struct{ offset, size int64 }

// Load reads all results. metric is that of their job, or nil.
func Load(results iter.Seq2[*volleyv1.Child, error], kind export.RowKind, metric *volleyv1.Metric) (*Table, error) {
	return fillTable(&Table{kind: kind, metric: metric}, results)
}

func fillTable(t *Table, results iter.Seq2[*volleyv1.Child, error]) (_ *Table, err error) {
	if t.file, err = os.CreateTemp("", "volley-results-*"); err != nil {
		return nil, fmt.Errorf("spool results: %w", err)
	}
	os.Remove(t.file.Name()) // so that nothing is left behind however the process ends
	if err := t.addRows(results); err != nil {
		t.Close()
		return nil, err
	}
	t.placeScoreStepsLast()
	return t, nil
}

// placeScoreStepsLast lets the columns of the score's step take neither the position nor the name of another.
func (t *Table) placeScoreStepsLast() {
	ofStep := t.columnsWithPrefix(export.ScoreStepPrefix)
	t.columns = append(slices.DeleteFunc(t.columns, (*Column).isOfScoreStep), ofStep...)
	for _, c := range ofStep {
		c.isShadowed = t.byKey[paramPrefix+c.Name()] != nil || t.reportedColumn(c.Name()) != nil
	}
}

func (t *Table) addRows(results iter.Seq2[*volleyv1.Child, error]) error {
	t.byKey = map[string]*Column{}
	w, offset := bufio.NewWriterSize(t.file, 256<<10), int64(0)
	var paramTypes *string // each row needs them, since any may come first
	for c, err := range results {
		if err != nil {
			return err
		}
		paramTypes = cmp.Or(c.ParamTypes, paramTypes)
		c.ParamTypes = paramTypes
		encoded, err := proto.Marshal(c)
		if err != nil {
			return err
		}
		if _, err := w.Write(encoded); err != nil {
			break // Flush returns it
		}
		t.places = append(t.places, place{offset, int64(len(encoded))})
		offset += int64(len(encoded))
		t.visitCells(c, func(key string, cell Cell) {
			if t.byKey[key] == nil {
				t.byKey[key] = &Column{key: key}
				t.columns = append(t.columns, t.byKey[key])
			}
			t.byKey[key].noteKind(cell)
		})
	}
	if err := w.Flush(); err != nil {
		return fmt.Errorf("spool results: %w", err)
	}
	return nil
}

// visitCells calls visit with the key and the cell of each column that a row has.
func (t *Table) visitCells(c *volleyv1.Child, visit func(key string, cell Cell)) {
	visitMembers(paramPrefix, c.GetParams(), 0, visit)
	visitMembers(outputPrefix, c.GetOutput(), 0, visit)
	visitMembers(export.ScoreStepPrefix, export.ScoreStepColumns(c), 0, visit)
	if t.kind == export.Tasks {
		visitMappings(c.GetParams(), visit)
	} else {
		visitMembers(paramPrefix, export.Unpickled(c.GetParams(), export.ItemKey), 0, visit)
		visitMembers(outputPrefix, export.Unpickled(c.GetOutput(), export.ValueKey), 0, visit)
	}
	if !t.derived {
		export.VisitFixedCells(c, t.kind, func(name, value string) { visit(name, Cell(value)) })
	}
}

// Close frees the temporary file.
func (t *Table) Close() { t.file.Close() }

// Len is the number of rows.
func (t *Table) Len() int { return len(t.places) }

func (t *Table) resultAt(i int) (*volleyv1.Child, error) {
	c, encoded := &volleyv1.Child{}, make([]byte, t.places[i].size)
	if _, err := t.file.ReadAt(encoded, t.places[i].offset); err != nil {
		return nil, fmt.Errorf("read spooled results: %w", err)
	}
	return c, proto.Unmarshal(encoded, c)
}

// Row returns the row at a position below Len.
func (t *Table) Row(i int) (Row, error) {
	c, err := t.resultAt(i)
	if err != nil {
		return Row{}, err
	}
	r := Row{c, map[*Column]Cell{}}
	t.visitCells(c, func(key string, cell Cell) {
		if cell != "" {
			r.cells[t.byKey[key]] = cell
			t.fillNamesake(r, key, cell)
		}
	})
	return r, nil
}

// fillNamesake lets one name find a value that one job reports in results.json, and another on its socket.
func (t *Table) fillNamesake(r Row, key string, cell Cell) {
	name, isFromSocket := strings.CutPrefix(key, metricsPrefix)
	if !isFromSocket || len(t.jobs) < 2 {
		return
	}
	if c := t.byKey[outputPrefix+name]; c != nil && r.cells[c] == "" {
		r.cells[c] = cell
	}
}

// jobColumn returns nil unless the rows are of several jobs, and tell of which.
func (t *Table) jobColumn() *Column {
	if len(t.jobs) < 2 {
		return nil
	}
	return t.byKey[paramPrefix+JobColumn]
}

// jobPosition is that of a row's job among those of LoadJobs, or 0 if the row does not tell.
func (t *Table) jobPosition(r Row) int {
	label := r.Cell(t.jobColumn()).Text()
	return max(slices.IndexFunc(t.jobs, func(j labeledJob) bool { return j.label == label }), 0)
}

// JobOf returns the job of a row that LoadJobs has read.
func (t *Table) JobOf(r Row) *volleyv1.Job { return t.jobs[t.jobPosition(r)].Job }

// HasMetric reports whether MetricName stands for something.
func (t *Table) HasMetric() bool { return t.metric != nil }

// metrics returns those of all jobs that have one.
func (t *Table) metrics() []*volleyv1.Metric {
	list := []*volleyv1.Metric{t.metric}
	for _, j := range t.jobs {
		list = append(list, j.GetMetric())
	}
	return slices.DeleteFunc(list, func(m *volleyv1.Metric) bool { return m == nil })
}

// MetricNames returns the different names of the jobs' metrics, as far as the table has them.
func (t *Table) MetricNames() (names []string) {
	for _, m := range t.metrics() {
		if c := t.scoreColumn(m); c != nil && !slices.Contains(names, c.averagedName()) {
			names = append(names, c.averagedName())
		}
	}
	return names
}

// AveragedNames returns the names of the values whose means a table of groups has.
func (t *Table) AveragedNames() (names []string) {
	for _, c := range t.columns {
		if c.isMean() {
			names = append(names, c.averagedName())
		}
	}
	return names
}

func (t *Table) isGroupScore(c *Column) bool {
	return slices.ContainsFunc(t.metrics(), func(m *volleyv1.Metric) bool {
		return len(m.GetOver()) > 0 && c.Name() == m.GetName()+groupScoreSuffix
	})
}

// VisitRows calls visit with each row and its position, in order.
func (t *Table) VisitRows(visit func(i int, r Row)) error {
	for i := range t.places {
		r, err := t.Row(i)
		if err != nil {
			return err
		}
		visit(i, r)
	}
	return nil
}

// Results returns the rows for package export.
func (t *Table) Results() iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		for i := range t.places {
			if !yield(t.resultAt(i)) {
				return
			}
		}
	}
}

// Params returns the columns of parameters, or of the fields of records. The members of a mapping stand for it.
func (t *Table) Params() []*Column {
	return slices.DeleteFunc(t.columnsWithPrefix(paramPrefix), func(c *Column) bool { return !c.hasPlainCells })
}

func (t *Table) columnsWithPrefix(prefix string) []*Column {
	return slices.DeleteFunc(slices.Clone(t.columns), func(c *Column) bool { return !strings.HasPrefix(c.key, prefix) })
}

// ReportedColumns returns the columns of reported values, that of the metric first, and those of the score's step last.
func (t *Table) ReportedColumns() []*Column {
	list := append(t.columnsWithPrefix(outputPrefix), t.columnsWithPrefix(export.ScoreStepPrefix)...)
	if at := slices.Index(list, t.Metric()); at > 0 {
		list = slices.Concat(list[at:at+1], list[:at], list[at+1:])
	}
	return list
}

// Metric returns the column of the job's metric, or of its score if the rows have that; nil: there is none.
func (t *Table) Metric() *Column {
	if t.metric == nil {
		return nil
	}
	return t.scoreColumn(t.metric)
}

func (t *Table) scoreColumn(m *volleyv1.Metric) *Column {
	if !score.Of(m).IsLast() {
		return cmp.Or(t.reportedColumn(m.GetName()+ScoreSuffix), t.reportedColumn(m.GetName()))
	}
	return t.measuredColumn(m.GetName())
}

func (t *Table) reportedColumn(name string) *Column {
	return cmp.Or(t.byKey[outputPrefix+name], t.byKey[metricsPrefix+name], t.byKey[outputPrefix+strings.TrimPrefix(name, "metrics.")+meanSuffix])
}

// measuredColumn returns the one of ReportedColumns that a name means, or nil.
func (t *Table) measuredColumn(name string) *Column {
	return cmp.Or(t.reportedColumn(name), t.byKey[export.ScoreStepPrefix+strings.TrimPrefix(name, export.ScoreStepPrefix)])
}

// MeanOf returns the column in which GroupBy has put the means of a reported value, or nil.
func (t *Table) MeanOf(name string) *Column {
	return t.byKey[outputPrefix+strings.TrimPrefix(name, "metrics.")+meanSuffix]
}

// SpreadOf returns the column with the standard deviation for one of means, or nil.
func (t *Table) SpreadOf(mean *Column) *Column {
	return t.byKey[strings.TrimSuffix(mean.key, meanSuffix)+spreadSuffix]
}

// countOf returns the column that counts the values behind a mean, or nil if no group lacks any.
func (t *Table) countOf(mean *Column) *Column {
	return t.byKey[strings.TrimSuffix(mean.key, meanSuffix)+countSuffix]
}

// Column finds a column by its heading in `volley results`, or by a shorter name that means nothing else.
func (t *Table) Column(name string) (*Column, error) {
	if c := t.byKey[paramPrefix+ownJobParam]; c != nil && name == ownJobParam {
		return c, nil
	}
	if c := cmp.Or(t.byKey[name], t.byKey[paramPrefix+name], t.reportedColumn(name)); c != nil {
		return c, nil
	}
	var names []string
	for _, c := range t.columns {
		if aliasOf(c.Name()) == aliasOf(name) {
			return c, nil
		}
		names = append(names, c.Name())
	}
	aliased := slices.IndexFunc(t.columns, func(c *Column) bool { return aliasOf(c.averagedName()) == aliasOf(name) })
	switch {
	case name == MetricName, name == t.metric.GetName() && name != "":
		return t.requireMetric()
	case aliased >= 0:
		return t.columns[aliased], nil
	case t.Len() == 0: // nothing tells a right name from a wrong one
		return &Column{key: name}, nil
	}
	return nil, &UnknownColumnError{name, fmt.Errorf("there is no column %q, only %s", name, render.Truncate(strings.Join(names, ", "), 300))}
}

// UnknownColumnError says that a table has no column of a name.
type UnknownColumnError struct {
	Name string
	err  error
}

func (e *UnknownColumnError) Error() string { return e.err.Error() }

func (e *UnknownColumnError) Unwrap() error { return e.err }

// HeadingOf returns the name by which Column finds a column: with its prefix only if the name is taken. It is empty for nil.
func (t *Table) HeadingOf(c *Column) string {
	if c == nil {
		return ""
	}
	if found, _ := t.Column(c.Name()); found == c && c.Name() != MetricName {
		return c.Name()
	}
	return c.key
}

// requireMetric returns an empty column for a metric that nobody has reported yet.
func (t *Table) requireMetric() (*Column, error) {
	if t.metric == nil && len(t.jobs) > 1 {
		return nil, fmt.Errorf("the jobs have no `metric` in common (%s): name a column", render.Clean(describeMetrics(t.jobs)))
	}
	if t.metric == nil {
		return nil, errors.New("the job has no `metric`: name a column")
	}
	return cmp.Or(t.Metric(), &Column{key: outputPrefix + t.metric.GetName()}), nil
}

// Where keeps the rows of which a condition is true. If there is none, hint has examples of what it compares.
func (t *Table) Where(condition string) (hint string, err error) {
	var used []*Column
	var examples []string
	unknownName := ""
	compiled, err := sharding.CompileCondition("--where", condition, func(name string) ([]sharding.Value, error) {
		c, err := t.Column(name)
		if err != nil {
			unknownName = name
			return nil, fmt.Errorf("%w; %s", err, t.spellingHint(condition, name))
		}
		used = append(used, c)
		if len(c.examples) > 0 {
			examples = append(examples, name+" has values such as "+render.Truncate(string(c.examples[0].AppendJSON(nil)), 40))
		}
		return c.examples, nil
	})
	if unknownName != "" {
		return "", &UnknownColumnError{unknownName, err}
	}
	if err != nil {
		return "", err
	}
	var kept []place
	values := make([]sharding.Value, len(used))
	err = t.VisitRows(func(i int, r Row) {
		for n, c := range used {
			values[n] = r.Cell(c).toValue()
		}
		if compiled.Holds(values) {
			kept = append(kept, t.places[i])
		}
	})
	t.places = kept
	if len(kept) == 0 {
		hint = render.Clean(strings.Join(append([]string{"no row matches"}, examples...), "; "))
	}
	return hint, err
}

// spellingHint says what an unknown name in a condition may have been meant as.
func (t *Table) spellingHint(condition, name string) string {
	for _, c := range t.columns {
		if strings.Contains(c.Name(), name) && strings.Contains(condition, c.Name()) && aliasOf(c.Name()) != c.Name() {
			return fmt.Sprintf("for %s write %s", c.Name(), aliasOf(c.Name()))
		}
	}
	if word := map[string]string{"true": "true", "false": "false", "none": "nil", "null": "nil"}[strings.ToLower(name)]; word != "" {
		return "write " + word
	}
	return "strings are written in quotes"
}

// SortColumn reads one key of Sort.
func (t *Table) SortColumn(key string) (c *Column, descending bool, err error) {
	name, descending := strings.CutPrefix(strings.TrimSpace(key), "-")
	if name == MetricName && t.metric != nil {
		c, err = t.requireMetric()
		return c, descending != (t.metric.GetGoal() == volleyv1.Goal_GOAL_MAX), err
	}
	c, err = t.Column(name)
	return c, descending, err
}

// Sort orders the rows by columns: ascending, or with "-" before the name descending; by MetricName the best
// complete row first, within each value of metric.per. In both directions numbers come before text, and that before empty cells.
func (t *Table) Sort(keys ...string) error {
	for _, key := range slices.Backward(keys) {
		column, descending, err := t.SortColumn(key)
		if err != nil {
			return err
		}
		list := make([]sortedRow, t.Len())
		if err := t.VisitRows(func(i int, r Row) {
			cell, isComplete := r.Cell(column), r.IsComplete()
			if strings.TrimPrefix(key, "-") == MetricName && r.GetScoreGroup() != nil && cell != "" {
				cell, isComplete = groupScoreCell(r.GetScoreGroup()), r.GetScoreGroup().GetComplete()
			}
			list[i] = newSortedRow(t.places[i], i, cell)
			if key == MetricName && !isComplete {
				list[i].class = max(list[i].class, unfinishedClass)
			}
		}); err != nil {
			return err
		}
		slices.SortFunc(list, func(a, b sortedRow) int { return compareSortedRows(a, b, descending) })
		for i, row := range list {
			t.places[i] = row.place
		}
		t.rankings = nil
		if strings.TrimPrefix(key, "-") == MetricName && len(t.metric.GetPer()) > 0 {
			t.rankings, err = splitRanking(t)
			if err != nil {
				return err
			}
			t.places = slices.Concat(t.rankings...)
		}
	}
	return nil
}

// LeadScoreGroups prepares a Sort by MetricName, so that the best task of a group of metric.over comes first in it,
// and groups of equal means are in the coordinator's order.
func (t *Table) LeadScoreGroups() error {
	type member struct {
		place
		bestIndex uint64
		// rank is 0 for the best task of a group, and 1 for its others.
		rank int
	}
	members := make([]member, t.Len())
	if err := t.VisitRows(func(i int, r Row) {
		members[i].place = t.places[i]
		if g := r.GetScoreGroup(); g != nil {
			members[i].bestIndex = g.GetBestIndex()
			if r.GetIndex() != g.GetBestIndex() {
				members[i].rank = 1
			}
		}
	}); err != nil {
		return err
	}
	slices.SortStableFunc(members, func(a, b member) int { return cmp.Or(cmp.Compare(a.bestIndex, b.bestIndex), a.rank-b.rank) })
	for i, m := range members {
		t.places[i] = m.place
	}
	return nil
}

// RankingCount is how many values of metric.per a Sort by MetricName has found, and otherwise 1.
func (t *Table) RankingCount() int { return max(len(t.rankings), 1) }

// InterleaveRankings puts the best row of each value of metric.per first, then the second best of each, and so on.
func (t *Table) InterleaveRankings() {
	ranks := map[place]int{}
	for _, ranking := range t.rankings {
		for rank, p := range ranking {
			ranks[p] = rank
		}
	}
	slices.SortStableFunc(t.places, func(a, b place) int { return ranks[a] - ranks[b] })
}

// Limit keeps the first n rows; 0: all. After a Sort by MetricName it keeps n of each value of metric.per.
func (t *Table) Limit(n uint64) {
	if n == 0 {
		return
	}
	rankings := t.rankings
	if rankings == nil {
		rankings = [][]place{t.places}
	}
	for i, ranking := range rankings {
		rankings[i] = ranking[:min(n, uint64(len(ranking)))]
	}
	t.places = slices.Concat(rankings...)
}
