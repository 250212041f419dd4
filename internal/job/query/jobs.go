// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// JobColumn tells the jobs of a table apart. It is the first parameter of each row.
	JobColumn = "job"
	// ownJobParam is what becomes of a parameter that has this name already.
	ownJobParam = paramPrefix + JobColumn
	// ExperimentColumn has the ids of the jobs whose rows may be merged with a row, unless that holds for all.
	ExperimentColumn = "merged_jobs"
)

// JobRows are the rows of one job.
type JobRows struct {
	Job  *volleyv1.Job
	Rows iter.Seq2[*volleyv1.Child, error]
	// Experiments is the same for all jobs of a table. With fewer than two, any rows may be merged.
	Experiments []*volleyv1.Experiment
}

// listLabels returns the names and values of the parameters that tell the rows of a job from those of others.
func (j JobRows) listLabels(label string) [][2]string {
	labels := [][2]string{{JobColumn, label}}
	for _, e := range j.Experiments {
		if len(j.Experiments) > 1 && slices.Contains(e.GetJobIds(), j.Job.GetId()) {
			labels = append(labels, [2]string{ExperimentColumn, strings.Join(e.GetJobIds(), "+")})
		}
	}
	return labels
}

// labeledJob is a job with its cell in JobColumn.
type labeledJob struct {
	*volleyv1.Job
	label string
}

// LoadJobs reads the rows of different jobs into one table, with the column JobColumn if there are several.
func LoadJobs(sources []JobRows, kind export.RowKind) (*Table, error) {
	t := &Table{kind: kind, jobs: labelJobs(sources), metric: commonMetric(sources), hasExperiments: len(sources[0].Experiments) > 1}
	if len(sources) == 1 {
		return fillTable(t, sources[0].Rows)
	}
	return fillTable(t, func(yield func(*volleyv1.Child, error) bool) {
		for i, source := range sources {
			paramTypes := new("") // those of the job before do not hold
			labels := source.listLabels(t.jobs[i].label)
			for row, err := range source.Rows {
				if err == nil {
					paramTypes = cmp.Or(row.ParamTypes, paramTypes)
					row.ParamTypes = paramTypes
					row.Params = withLabels(row.GetParams(), labels)
					if len(t.metric.GetOver()) == 0 { // means must not rank against single scores
						row.ScoreGroup = nil
					}
				}
				if !yield(row, err) {
					return
				}
			}
		}
	})
}

// labelJobs gives each job its name, with the id if the name repeats.
func labelJobs(sources []JobRows) (jobs []labeledJob) {
	uses := map[string]int{}
	for _, s := range sources {
		uses[s.Job.GetName()]++
	}
	for _, s := range sources {
		label := s.Job.GetName()
		if uses[label] > 1 {
			label = fmt.Sprintf("%s (%s)", label, s.Job.GetId())
		}
		jobs = append(jobs, labeledJob{s.Job, label})
	}
	return jobs
}

// commonMetric returns the metric by which all jobs score their tasks, or nil.
func commonMetric(sources []JobRows) *volleyv1.Metric {
	common := proto.CloneOf(sources[0].Job.GetMetric())
	for _, s := range sources[1:] {
		m := s.Job.GetMetric()
		if m == nil || !scoresAlike(common, m) {
			return nil
		}
		if !slices.Equal(common.GetOver(), m.GetOver()) {
			common.Over = nil
		}
		if !slices.Equal(common.GetPer(), m.GetPer()) {
			common.Per = nil
		}
	}
	return common
}

func scoresAlike(a, b *volleyv1.Metric) bool {
	return a.GetName() == b.GetName() && score.Of(a) == score.Of(b)
}

// withLabels gives a prefix to a parameter that is named like a label.
func withLabels(params string, labels [][2]string) string {
	var joined objectBuilder
	for _, label := range labels {
		joined.addCell(label[0], Cell(sharding.StringValue(label[1]).AppendJSON(nil)))
	}
	members, _ := rows.AppendMembers(nil, params) // what is no object has no columns
	for _, m := range members {
		name := rows.Unquote(m.Key)
		if slices.ContainsFunc(labels, func(label [2]string) bool { return label[0] == name }) {
			name = paramPrefix + name
		}
		joined.addCell(name, Cell(m.Value))
	}
	return joined.String()
}

// describeMetrics says by what each job ranks.
func describeMetrics(jobs []labeledJob) string {
	var parts []string
	for _, j := range jobs {
		text := "no metric"
		switch m := j.GetMetric(); {
		case m.GetGoal() == volleyv1.Goal_GOAL_MAX:
			text = "highest " + score.Describe(m)
		case m != nil:
			text = "lowest " + score.Describe(m)
		}
		parts = append(parts, j.label+": "+text)
	}
	return strings.Join(parts, "; ")
}

// DescribeExperiments says for each experiment but the first why its rows are kept apart.
func DescribeExperiments(experiments []*volleyv1.Experiment) (lines []string) {
	for _, e := range experiments {
		if len(e.GetDifferences()) > 0 {
			lines = append(lines, fmt.Sprintf("job %s is kept apart: %s", e.GetJobIds()[0], render.Clean(render.FirstNames(e.GetDifferences()))))
		}
	}
	return lines
}
