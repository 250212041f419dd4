// SPDX-License-Identifier: Apache-2.0

package console

import (
	"math"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxMemberLinks is how many tasks of a mean the ranking links to.
const maxMemberLinks = 5

// A sweepTrial is a task, or the mean of several.
type sweepTrial struct {
	// Index is that of the task, or of the best task of a mean.
	Index          uint64
	State, Class   string
	Rank           int
	Params, Values []resultField
	// Value is NaN for a task that has none, or has failed.
	Value float64
	// Group is set for a mean.
	Group *volleyv1.ScoreGroup
	// Members are the best tasks of a mean that the console has computed.
	Members []uint64
}

// newSweepTrial takes the job's metric, which may be nil.
func newSweepTrial(c *volleyv1.Child, metric *volleyv1.Metric) *sweepTrial {
	t := &sweepTrial{Index: c.GetIndex(), State: render.TaskState(c), Params: parseFields(c.GetParams()), Group: c.GetScoreGroup()}
	t.Values = slices.DeleteFunc(parseFields(c.GetOutput()), func(f resultField) bool { return math.IsNaN(f.Number) })
	if !score.Of(metric).IsLast() { // a last value must not stand in for a missing score
		t.Values = slices.DeleteFunc(t.Values, func(f resultField) bool { return f.Name == metric.GetName() })
	}
	t.Values = append(scoreStepFields(c), t.Values...)
	if c.Metric != nil {
		t.Values = slices.Insert(t.Values, 0, newNumberField(metric.GetName(), c.GetMetric()))
	}
	return t
}

// valueOf is equal for trials that agree in these parameters.
func (t *sweepTrial) valueOf(params []string) (value string) {
	for _, name := range params {
		value += strconv.Quote(findField(t.Params, name).Exact)
	}
	return value
}

// tier sorts tasks that ran to their end before those with an interim value, and those before the rest.
func (t *sweepTrial) tier() int {
	switch {
	case math.IsNaN(t.Value):
		return 2
	case t.State != "SUCCEEDED", t.Group != nil && !t.Group.GetComplete():
		return 1
	}
	return 0
}

// A trialSelection has the best of the tasks or means that a filter has kept.
type trialSelection struct {
	trials []*sweepTrial
	// ranked counts all trials with a value, and unscored the tasks that have succeeded without one.
	ranked, unscored int
}

// hasRoomFor keeps the first values of metric.per from crowding out the others. rank is that within a trial's value.
func (s *trialSelection) hasRoomFor(rank uint64) bool {
	const most = maxSweepTasks + score.MaxListedValues*maxRanked
	return len(s.trials) < maxSweepTasks || (rank <= maxRanked && len(s.trials) < most)
}

// selectTasks takes a table that is sorted by its metric.
func selectTasks(tasks *query.Table, jobMetric *volleyv1.Metric) (s trialSelection, _ error) {
	ranks := score.NewRankCounter(jobMetric)
	err := tasks.VisitRows(func(_ int, row query.Row) {
		_, hasValue := row.Cell(tasks.Metric()).Number()
		switch {
		case row.GetState() == volleyv1.JobState_JOB_STATE_FAILED:
			return
		case hasValue:
			s.ranked++
		case row.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED:
			s.unscored++
		}
		if rank := ranks.Next(row.Child); s.hasRoomFor(rank) && (hasValue || row.GetState() == volleyv1.JobState_JOB_STATE_RUNNING) {
			s.trials = append(s.trials, newSweepTrial(row.Child, jobMetric))
		}
	})
	return s, err
}

// selectMeans is selectTasks for the means of a metric with `over`. names are those of the values to show.
func selectMeans(r *request, tasks *query.Table, metric *volleyv1.Metric, names []string) (s trialSelection, _ error) {
	ranks := score.NewRankCounter(metric)
	means, by, err := averageOver(r, tasks, metric.GetOver())
	if err != nil {
		return s, err
	}
	defer means.Close()
	if err := means.Sort(query.MetricName); err != nil {
		return s, err
	}
	byKey := map[string]*sweepTrial{}
	if err := means.VisitRows(func(_ int, row query.Row) {
		if _, hasValue := row.Cell(means.Metric()).Number(); !hasValue {
			return
		}
		s.ranked++
		if rank := ranks.Next(row.Child); s.hasRoomFor(rank) {
			t := newMeanTrial(means, row, names)
			s.trials, byKey[row.KeyOf(means.Params())] = append(s.trials, t), t
		}
	}); err != nil {
		return s, err
	}
	err = tasks.VisitRows(func(_ int, row query.Row) {
		_, hasValue := row.Cell(tasks.Metric()).Number()
		if !hasValue && row.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED {
			s.unscored++
		}
		if t := byKey[row.KeyOf(by)]; t != nil {
			t.addMember(row.GetIndex(), hasValue && row.IsComplete())
		}
	})
	return s, err
}

func newMeanTrial(means *query.Table, row query.Row, names []string) *sweepTrial {
	t := &sweepTrial{State: "SUCCEEDED", Params: parseFields(row.GetParams()), Group: &volleyv1.ScoreGroup{Complete: row.IsComplete()}}
	t.Group.Mean, _ = row.Cell(means.Metric()).Number()
	t.Group.Stddev, _ = row.Cell(means.SpreadOf(means.Metric())).Number()
	for _, name := range names {
		if mean, isNumber := row.Cell(means.MeanOf(name)).Number(); isNumber {
			t.Values = append(t.Values, newNumberField(name, mean))
		}
	}
	return t
}

// addMember takes the tasks of a mean, the best first.
func (t *sweepTrial) addMember(index uint64, isScored bool) {
	t.Members = firstRows(append(t.Members, index), maxMemberLinks)
	t.Index, t.Group.BestIndex = t.Members[0], t.Members[0]
	t.Group.Tasks++
	if isScored {
		t.Group.Scored++
	}
}
