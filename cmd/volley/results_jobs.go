// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobResults are the rows that `volley results` takes from one job.
type jobResults struct {
	detail *volleyv1.JobDetail
	req    *volleyv1.ListResultsRequest
	kind   export.RowKind
	// rows asks the coordinator when it is read.
	rows iter.Seq2[*volleyv1.Child, error]
	// isQueried: rows are all that the job has, and must still be chosen, sorted and limited.
	isQueried bool
	// inParts is nil if the coordinator has the rows.
	inParts *partResults
	split   splitTasks
	// experiments are set if the jobs are merged.
	experiments []*volleyv1.Experiment
}

// openResultsOfJobs finds the named jobs, and checks that their rows fit into one table.
func openResultsOfJobs(ctx context.Context, a *app, s *session, names []string, format export.Format, o resultsOptions) (jobs []*jobResults, _ error) {
	for _, name := range names {
		// Read the job's state before the rows: tasks that end meanwhile may be missing from them.
		d, err := describeWholeJob(ctx, a, s, "results", name)
		if err != nil {
			return nil, err
		}
		j, err := openJobResults(ctx, a, s, d, format, o)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, j)
		if err := checkLastJobFits(jobs, o); err != nil {
			return nil, err
		}
	}
	if o.merge && o.hasSeveralJobs {
		return jobs, findExperiments(ctx, a, s, jobs)
	}
	return jobs, nil
}

// findExperiments asks which of the jobs may be merged, and says why others may not.
func findExperiments(ctx context.Context, a *app, s *session, jobs []*jobResults) error {
	var ids []string
	for _, j := range jobs {
		ids = append(ids, j.detail.Job.GetId())
	}
	experiments, err := s.GroupJobs(ctx, ids)
	if err != nil {
		return fmt.Errorf("--merge: %w", err)
	}
	for _, j := range jobs {
		j.experiments = experiments
	}
	for _, line := range query.DescribeExperiments(experiments) {
		fmt.Fprintln(a.err, line)
	}
	return nil
}

func checkLastJobFits(jobs []*jobResults, o resultsOptions) error {
	first := jobs[0]
	last := jobs[len(jobs)-1]
	id := last.detail.Job.Id
	mergesRecords := o.merge && o.hasSeveralJobs && !o.history
	switch {
	case slices.ContainsFunc(jobs[:len(jobs)-1], func(j *jobResults) bool { return j.detail.Job.Id == id }):
		return usagef("job %s is named twice: a name means the newest job, and `volley ls` has the ids of the others", id)
	case (first.kind == export.Tasks) != (last.kind == export.Tasks):
		return usagef("of jobs %s and %s, one has rows of tasks and one of records: --tasks gives the tasks of both", first.detail.Job.Id, id)
	case mergesRecords && last.kind == export.Records:
		return usagef("--merge: the records of job %s do not tell which job has done them, so a reused one could count twice", id)
	}
	return nil
}

func openJobResults(ctx context.Context, a *app, s *session, d *volleyv1.JobDetail, format export.Format, o resultsOptions) (*jobResults, error) {
	if err := checkMayRead(d.Job); err != nil {
		return nil, err
	}
	kind, err := rowKind(o, d)
	if err != nil {
		return nil, err
	}
	j := &jobResults{detail: d, kind: kind, inParts: newPartResults(s, d, kind, format, o)}
	// The coordinator ranks the tasks of one job, if it has their values.
	isRanked := o.sort == query.MetricName && len(o.by) == 0
	coordinatorRanks := j.inParts == nil && !o.history && !o.hasSeveralJobs
	isRankedHere := isRanked && !coordinatorRanks
	j.isQueried = o.needsTable() || o.plot != "" || isRankedHere
	j.req = &volleyv1.ListResultsRequest{JobId: d.Job.Id, Records: kind != export.Tasks, Order: volleyv1.ResultOrder_RESULT_ORDER_INDEX, WithScoreStep: true}
	if isRanked && coordinatorRanks {
		j.req.Order = volleyv1.ResultOrder_RESULT_ORDER_METRIC
		j.req.LimitPerValue = true
	}
	if o.failed {
		j.req.States = []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}
	}
	if !j.isQueried {
		j.req.Limit = rowLimit(format, o)
	}
	switch {
	case o.history: // like records, steps have no times and exit codes
		j.rows = historyRows(ctx, a, s, j.req)
		j.kind = export.Records
	case d.Job.Flow:
		j.rows = firstN(stepResults(ctx, s, j.req), int(j.req.Limit), nil)
	case j.inParts != nil:
		j.rows = j.inParts.readRows(ctx, s, j.req, j.isQueried)
	default:
		columns, err := readLastNumbers(ctx, s, d.Job, d.Spec)
		if err != nil {
			a.note("the numbers that tasks have printed are left out: " + render.Clean(err.Error()))
		}
		j.rows = withLastNumbers(query.WithScores(s.Results(ctx, j.req), d.Job.GetMetric()), columns)
	}
	if o.dirs {
		j.rows = j.split.watch(d, withWorkdirs(ctx, s, d, j.rows))
	}
	return j, nil
}

// noteMissingRows says, after the rows were read, what the user may miss among them.
func (j *jobResults) noteMissingRows(ctx context.Context, a *app, s *session, format export.Format, o resultsOptions) {
	job := j.detail.Job
	if !client.Terminal(job.State) && !o.history {
		ended, total, noun := countEnded(job, j.req.Records)
		fmt.Fprintf(a.err, "job %s has not ended: these are results of %s of %s so far\n", job.Id, render.Count(ended), render.Plural(total, noun))
		if job.GetRecords() != nil && s.LacksWorker() {
			fmt.Fprintln(a.err, "if its run was killed, more may appear at the next `volley run`: the worker keeps the rows that it had not yet reported")
		}
	}
	if j.req.Order == volleyv1.ResultOrder_RESULT_ORDER_METRIC && !o.failed {
		warnUnranked(ctx, a.err, s, job, j.req.Records)
	}
	hasChosenKind := o.records || o.tasks || o.dirs
	if format == export.Table && !hasChosenKind && hasShardsWithoutRows(j.detail) {
		fmt.Fprintln(a.err, "these are shards: no task has reported rows, which are lines of JSON in results.jsonl; --records lists the records")
	}
	a.showWarnings(j.split.warning(job))
}

// commonRowKind has only the columns of records if the records of some job share their tasks.
func commonRowKind(jobs []*jobResults) export.RowKind {
	if slices.ContainsFunc(jobs, func(j *jobResults) bool { return j.kind == export.Records }) {
		return export.Records
	}
	return jobs[0].kind
}

// loadResults reads the rows of all jobs. The table must be closed.
func loadResults(jobs []*jobResults) (*query.Table, error) {
	var sources []query.JobRows
	for _, j := range jobs {
		sources = append(sources, query.JobRows{Job: j.detail.Job, Rows: j.rows, Experiments: j.experiments})
	}
	return query.LoadJobs(sources, commonRowKind(jobs))
}
