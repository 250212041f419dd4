// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type jobListPage struct {
	*request
	Jobs []*volleyv1.Job
	// Sort is the name of a time; Since and Until are as a browser's date fields take them.
	Sort, Since, Until string
	NextToken          string
	// TaskJob and TaskIndex are set by a search for a task, such as 17:3.
	TaskJob, TaskIndex string
}

const dateFieldLayout = "2006-01-02T15:04"

func readJobList(r *request) (*page, error) {
	p := &jobListPage{request: r, Sort: cmp.Or(strings.ToLower(r.Query("sort")), "submitted")}
	req := &volleyv1.ListJobsRequest{
		Search: strings.Trim(r.Query("name"), "*"), User: r.Query("user"), Queue: r.Query("queue"), LabelOrTag: r.Query("label"),
		Ascending: r.Query("order") == "ascending", PageSize: pagedRows, PageToken: r.Query("after"),
	}
	err := cmp.Or(p.parseChoices(req), p.parseTime("since", &req.Since, &p.Since), p.parseTime("until", &req.Until, &p.Until), p.parsePeriod(req))
	if err != nil {
		return nil, err
	}
	if id, index, isTask := strings.Cut(req.GetSearch(), ":"); isTask && isWholeNumber(id) && isWholeNumber(index) {
		req.Search, p.TaskJob, p.TaskIndex = id, id, index
	}
	if p.State() == "waiting" { // as in the overview, also started jobs with tasks that wait
		req.States = append(req.States, volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING)
	}
	p.Jobs, err = p.listJobs(req)
	p.NextToken = req.GetPageToken()
	return &page{Template: "jobs.html", Title: r.T("Jobs"), Data: p}, err
}

func isWholeNumber(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// listJobs reads on until it has enough for a page, since the API cannot select what isListed does.
func (p *jobListPage) listJobs(req *volleyv1.ListJobsRequest) (listed []*volleyv1.Job, _ error) {
	const maxPagesRead = 20
	for range maxPagesRead {
		jobs, err := listJobPage(p.request, req)
		if err != nil {
			return nil, err
		}
		for _, j := range jobs {
			if p.isListed(j) {
				listed = append(listed, j)
			}
		}
		if len(listed) >= pagedRows || req.GetPageToken() == "" {
			break
		}
	}
	return listed, nil
}

func (p *jobListPage) isListed(j *volleyv1.Job) bool {
	if counts := j.GetCounts(); p.State() == "waiting" {
		return counts.GetRunnable() > 0 || counts.GetRunning()+counts.GetStarting() == 0
	}
	return parentOf(j) == "" || p.Query("steps") != "" || p.FindsSteps()
}

// FindsSteps reports whether the list looks for something that a step may have and its flow may lack. Otherwise a flow
// stands in for its steps, and a sweep for the jobs of its multi-node trials.
func (p *jobListPage) FindsSteps() bool {
	return p.State() == "waiting" || slices.ContainsFunc([]string{"name", "queue", "label"}, func(name string) bool { return p.Query(name) != "" })
}

func (*jobListPage) ParentOf(j *volleyv1.Job) string { return parentOf(j) }

// HasScores reports whether the column of the best scores would have any.
func (p *jobListPage) HasScores() bool {
	return slices.ContainsFunc(p.Jobs, func(j *volleyv1.Job) bool { return j.GetBest() != nil || score.IsPerValue(j.GetMetric()) })
}

func (*jobListPage) RankedBy(j *volleyv1.Job) string { return score.Describe(j.GetMetric()) }

func (p *jobListPage) parseChoices(req *volleyv1.ListJobsRequest) error {
	var isKnown bool
	req.States, isKnown = map[string][]volleyv1.JobState{
		"":          nil,
		"waiting":   {volleyv1.JobState_JOB_STATE_SUBMITTED, volleyv1.JobState_JOB_STATE_PENDING, volleyv1.JobState_JOB_STATE_RUNNABLE},
		"running":   {volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING},
		"succeeded": {volleyv1.JobState_JOB_STATE_SUCCEEDED},
		"failed":    {volleyv1.JobState_JOB_STATE_FAILED},
	}[p.State()]
	if !isKnown {
		return p.invalid("%q is not one of: %s.", p.State(), "waiting, running, succeeded, failed")
	}
	req.Sort, isKnown = map[string]volleyv1.JobSort{
		"submitted": volleyv1.JobSort_JOB_SORT_CREATED, "started": volleyv1.JobSort_JOB_SORT_STARTED, "ended": volleyv1.JobSort_JOB_SORT_STOPPED,
	}[p.Sort]
	if !isKnown {
		return p.invalid("%q is not one of: %s.", p.Sort, "submitted, started, ended")
	}
	return nil
}

// parseTime reads a parameter in the console's time zone, as Unix milliseconds and for its date field.
func (p *jobListPage) parseTime(name string, millis *int64, field *string) error {
	if p.Query(name) == "" {
		return nil
	}
	for _, layout := range []string{dateFieldLayout, time.DateOnly, time.DateTime, time.RFC3339} {
		if t, err := time.ParseInLocation(layout, p.Query(name), time.Local); err == nil {
			*millis, *field = max(t.UnixMilli(), 1), t.Local().Format(dateFieldLayout)
			return nil
		}
	}
	return p.invalid("%q is not a time such as 2026-03-31T09:00.", p.Query(name))
}

func (p *jobListPage) parsePeriod(req *volleyv1.ListJobsRequest) error {
	const maxHours = 1_000_000
	hours, err := parseIndex(p.request, p.Query("hours"))
	if hours > 0 {
		req.Since = max(req.GetSince(), time.Now().Add(-time.Duration(min(hours, maxHours))*time.Hour).UnixMilli())
	}
	return err
}

func (p *jobListPage) State() string { return strings.ToLower(p.Query("state")) }

func (*jobListPage) IsComparable(j *volleyv1.Job) bool { return isComparable(j) }

func (*jobListPage) TimeZone() string { return time.Now().Format("MST") }

func (p *jobListPage) IsFiltered() bool {
	return slices.ContainsFunc([]string{"name", "state", "user", "queue", "label", "hours", "since", "until"}, func(name string) bool { return p.Query(name) != "" })
}

// SortedBy returns the address of the list sorted by a time, or reversed if it is sorted so.
func (p *jobListPage) SortedBy(name string) string {
	order := ""
	if name == p.Sort && p.Query("order") != "ascending" {
		order = "ascending"
	}
	return p.With("sort", name, "order", order, "after", "")
}
