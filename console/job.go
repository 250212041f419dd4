// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	tasksPerPage = 12
	// taskSampleSize is how many failed, succeeded and running tasks stand for the others.
	taskSampleSize = 100
	bestTasksShown = 5
	// maxTasksToRank bounds the jobs that are ranked for their page. Larger ones show their best task only.
	maxTasksToRank = 20_000
)

// categoryNames is indexed by volleyv1.TaskCategory. The names are also colour classes.
var categoryNames = []string{"", "failed", "running", "cancelled", "waiting", "succeeded"}

type jobPage struct {
	*jobHeader
	Why      *volleyv1.ExplainJobResponse
	Warnings []shownWarning
	// Failure is set for a failed job whose Failures do not tell the cause.
	Failure *shownCause
	HeatMap heatMap
	// Tasks are one page of those of Category in HeatMap. The skips of its neighbours are empty if there are none.
	Tasks                            []*volleyv1.Child
	Category, PreviousSkip, NextSkip string
	Failures                         []failureRow
	MoreFailures                     int
	Best                             []*volleyv1.Child
	BestSteps                        query.RankingSteps
	Timeline                         template.HTML
}

func (s *Server) readJob(r *request) (*page, error) {
	header, err := readJobHeader(r, "")
	if err != nil {
		return nil, err
	}
	p := &jobPage{jobHeader: header, Category: strings.ToLower(r.Query("state"))}
	for _, read := range []func() error{p.readTasks, p.readSamples, p.readBest} {
		if err := read(); err != nil {
			return nil, err
		}
	}
	if err := p.readWarnings(s.options.Warnings); err != nil {
		return nil, err
	}
	if p.HasOwnCause() && !p.hasFailedByDependency() {
		p.Failure = readCause(r, p.Why.GetFailure())
	}
	return &page{Template: "job.html", Title: p.Job.GetName(), Data: p}, nil
}

// readTasks reads the tasks that the address selects.
func (p *jobPage) readTasks() error {
	first, firstErr := parseIndex(p.request, p.Query("from"))
	end, endErr := parseIndex(p.request, p.Query("end"))
	skip, skipErr := parseIndex(p.request, p.Query("skip"))
	if err := cmp.Or(firstErr, endErr, skipErr); err != nil {
		return err
	}
	category := slices.Index(categoryNames, p.Category)
	if category < 0 {
		return p.invalid("%q is not one of: %s.", p.Category, strings.Join(categoryNames[1:], ", "))
	}
	summary, err := p.client.SummarizeTasks(p.Context(), &volleyv1.SummarizeTasksRequest{
		JobId: p.Job.GetId(), FirstIndex: first, EndIndex: end,
		Picks: []*volleyv1.TaskPick{{Category: volleyv1.TaskCategory(category), Skip: skip, Limit: tasksPerPage}},
	})
	if err != nil {
		return err
	}
	p.HeatMap, p.Tasks = newHeatMap(p.jobHeader, summary.GetRanges()), summary.GetPicked()[0].GetTasks()
	if skip > 0 {
		p.PreviousSkip = fmt.Sprint(skip - min(skip, tasksPerPage))
	}
	if skip+tasksPerPage < p.HeatMap.Counts[p.Category] {
		p.NextSkip = fmt.Sprint(skip + tasksPerPage)
	}
	return nil
}

// readSamples reads what is about the whole job: why it waits or fails, and its timeline.
func (p *jobPage) readSamples() (err error) {
	p.Why, err = p.session.Explain(p.Context(), client.Ref{ID: p.Job.GetId()})
	if err != nil {
		return err
	}
	if p.Job.GetFlow() {
		return nil
	}
	summary, err := p.client.SummarizeTasks(p.Context(), &volleyv1.SummarizeTasksRequest{JobId: p.Job.GetId(), Picks: []*volleyv1.TaskPick{
		{Category: volleyv1.TaskCategory_TASK_CATEGORY_FAILED, Limit: taskSampleSize, Sample: true},
		{Category: volleyv1.TaskCategory_TASK_CATEGORY_SUCCEEDED, Limit: taskSampleSize, Sample: true},
		{Category: volleyv1.TaskCategory_TASK_CATEGORY_RUNNING, Limit: taskSampleSize, Sample: true},
	}})
	if err != nil {
		return err
	}
	picked := summary.GetPicked()
	failed, succeeded, running := picked[0].GetTasks(), picked[1].GetTasks(), picked[2].GetTasks()
	p.Timeline = drawTimeline(p.Job, slices.Concat(failed, succeeded, running))
	p.Failures, p.MoreFailures = groupFailures(p.jobHeader, p.Why.GetFailures(), failed, succeeded)
	return nil
}

func (p *jobPage) readWarnings(read WarningReader) error {
	list := readJobWarnings(p.jobHeader, read, p.Why)
	jobIDs := map[string]string{"": p.Job.GetId()}
	if p.Job.GetFlow() && len(list) > 0 {
		flow, err := p.client.Flow(p.Context(), p.Job.GetId())
		if err != nil {
			return err
		}
		jobIDs = jobIDsOfSteps(flow)
	}
	p.Warnings = listWarnings(list, jobIDs)
	return nil
}

func (p *jobPage) readBest() (err error) {
	switch {
	case score.IsPerValue(p.Job.GetMetric()):
		p.Best, _, err = p.client.Best(p.Context(), p.Job.GetId(), bestTasksShown)
		p.Best = score.Shorten(p.Job.GetMetric(), p.Best, bestTasksShown)
	case p.Job.GetBest() == nil:
	case p.Job.GetCounts().GetSucceeded() <= maxTasksToRank, len(p.Job.GetMetric().GetOver()) > 0:
		p.Best, _, err = p.client.Best(p.Context(), p.Job.GetId(), bestTasksShown)
	default:
		var best *volleyv1.Child
		best, err = p.readTask(p.Job.GetBest().GetIndex())
		p.Best = append(p.Best, best)
	}
	p.BestSteps = query.ReadRankingSteps(p.Best, p.Spec, p.readTask)
	return err
}

func (p *jobPage) readTask(index uint64) (*volleyv1.Child, error) {
	return p.client.TaskResult(p.Context(), p.Job.GetId(), index)
}

// StepCells has a text for each of BestSteps.Names.
func (p *jobPage) StepCells(task *volleyv1.Child) (cells []string) {
	for _, v := range p.BestSteps.ValuesOf(task) {
		cell := ""
		if !math.IsNaN(v) {
			cell = formatNumber(v)
		}
		cells = append(cells, cell)
	}
	return cells
}

func (p *jobPage) RankedBy() string { return score.Describe(p.Job.GetMetric()) }

func (p *jobPage) RankedValue(task *volleyv1.Child) float64 { return score.RankedValue(task) }

func (p *jobPage) IsWaiting() bool { return p.Why.GetTier() > volleyv1.WaitTier_WAIT_TIER_NONE }

// HasOwnCause reports whether the job has failed, and its groups of failed tasks do not say why.
func (p *jobPage) HasOwnCause() bool {
	failsAsWhole := p.Job.GetMultiNode() || p.Job.GetCompanionError() != "" || len(p.Failures) == 0
	return failsAsWhole && p.Job.GetState() == volleyv1.JobState_JOB_STATE_FAILED
}

func (p *jobPage) hasFailedByDependency() bool {
	return p.Why.GetCause() != nil && p.Why.GetFailure().GetStep() == ""
}

func (p *jobPage) Cause() string { return render.Cause(p.Why.GetCause()) }

func (p *jobPage) CauseJob() string {
	id, _, _ := strings.Cut(p.Why.GetCause().GetJobId(), ":")
	return id
}

func firstRows[T any](rows []T, most int) []T { return rows[:min(len(rows), most)] }

func (p *jobPage) IsSampled() bool {
	counts := p.Job.GetCounts()
	return max(counts.GetFailed(), counts.GetSucceeded(), counts.GetRunning()) > taskSampleSize
}

// Script is the start of the job's `run`, or of its command with one argument on each line.
func (p *jobPage) Script() string {
	const maxBytes = 4096
	return text.Clip(sharding.AsWritten(cmp.Or(p.Spec.GetRun(), strings.Join(p.Spec.GetCommand(), "\n  "))), maxBytes)
}

// A taskRow is a task with its last attempt, as a table shows them.
type taskRow struct{ State, Params, Node, Duration, Outcome string }

func (*jobPage) RowOf(c *volleyv1.Child) taskRow {
	last := lastAttemptOf(c)
	row := taskRow{State: render.TaskState(c), Params: text.Clip(render.Params(c.GetParams()), maxFieldBytes), Node: last.GetNode()}
	if last != nil {
		row.Duration = render.AttemptTime(last, c.GetState() == volleyv1.JobState_JOB_STATE_RUNNING, time.Now())
	}
	switch {
	case c.GetState() != volleyv1.JobState_JOB_STATE_FAILED:
	case last != nil && last.GetStatusReason() == c.GetStatusReason():
		row.Outcome = failureKindOf(c)
	default:
		row.State, row.Outcome = "cancelled", why.Plain(c.GetStatusReason())
	}
	return row
}

// lastAttemptOf returns nil for a task that has not run.
func lastAttemptOf(c *volleyv1.Child) *volleyv1.Attempt {
	if len(c.GetAttempts()) == 0 {
		return nil
	}
	return c.GetAttempts()[len(c.GetAttempts())-1]
}
