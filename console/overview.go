// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"html/template"
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	overviewRows   = 6
	overviewCharts = 4
	// overviewScan is how many of the newest running jobs are searched for tasks that wait or have failed.
	overviewScan = 100
)

type overviewPage struct {
	*request
	Capacity                         capacity
	GPUs                             gpuCounts
	Jobs, RunningTasks, WaitingTasks uint64
	Running, Succeeded               []*volleyv1.Job
	Waiting, Failing                 []explainedJob
	Users                            []*volleyv1.ShareInfo
	Charts                           []template.HTML
}

type explainedJob struct {
	*volleyv1.Job
	Why *volleyv1.ExplainJobResponse
}

func readOverview(r *request) (*page, error) {
	p := &overviewPage{request: r}
	for _, read := range []func() error{p.readQueues, p.readUse, p.readJobs, p.readSucceeded} {
		if err := read(); err != nil {
			return nil, err
		}
	}
	return &page{Template: "overview.html", Title: r.T("Overview"), Data: p}, nil
}

func (p *overviewPage) readQueues() error {
	queues, err := listBusiestQueues(p.request)
	for _, q := range queues {
		p.Jobs += q.GetJobs()
		p.RunningTasks += q.GetRunning()
		p.WaitingTasks += q.GetRunnable()
	}
	p.Charts = drawQueues(p.request, queues, overviewCharts)
	return err
}

func (p *overviewPage) readUse() error {
	nodes, err := p.client.Nodes(p.Context())
	if err != nil {
		return err
	}
	p.Capacity = sumCapacity(nodes)
	if _, p.GPUs, err = listGPUs(p.request, nodes); err != nil {
		return err
	}
	shares, err := p.client.Shares(p.Context())
	users := slices.DeleteFunc(shares.GetShares(), func(s *volleyv1.ShareInfo) bool {
		return s.GetJobs() == 0 || s.GetUser() == "" && s.GetGroup() != ""
	})
	slices.SortFunc(users, func(a, b *volleyv1.ShareInfo) int {
		return cmp.Or(cmp.Compare(b.GetGpu().GetHeldMilli(), a.GetGpu().GetHeldMilli()),
			cmp.Compare(b.GetCpu().GetHeldMilli(), a.GetCpu().GetHeldMilli()), cmp.Compare(a.GetUser(), b.GetUser()))
	})
	p.Users = users[:min(len(users), overviewRows)]
	return err
}

func (p *overviewPage) readJobs() error {
	started, startedErr := listJobPage(p.request, &volleyv1.ListJobsRequest{
		PageSize: overviewScan, States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING},
	})
	waiting, waitingErr := listJobPage(p.request, &volleyv1.ListJobsRequest{
		PageSize: overviewRows, States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_PENDING, volleyv1.JobState_JOB_STATE_RUNNABLE},
	})
	failed, failedErr := listJobPage(p.request, &volleyv1.ListJobsRequest{
		PageSize: overviewScan, States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED},
		Sort: volleyv1.JobSort_JOB_SORT_STOPPED, Since: time.Now().Add(-24 * time.Hour).UnixMilli(),
	})
	var failing, partlyWaiting []*volleyv1.Job
	for _, j := range started {
		if j.GetCounts().GetRunning()+j.GetCounts().GetStarting() == 0 {
			waiting = append(waiting, j)
		} else {
			p.Running = append(p.Running, j)
			if j.GetCounts().GetRunnable() > 0 || len(j.GetWaits()) > 0 {
				partlyWaiting = append(partlyWaiting, j)
			}
		}
		if j.GetCounts().GetFailed() > 0 && !j.GetFlow() {
			failing = append(failing, j)
		}
	}
	p.Running = p.Running[:min(len(p.Running), overviewRows)]
	p.Waiting = p.explainFirst(append(waiting, partlyWaiting...))
	p.Failing = p.explainFirst(slices.DeleteFunc(append(failing, failed...), (*volleyv1.Job).GetCancelled))
	return cmp.Or(startedErr, waitingErr, failedErr)
}

func (p *overviewPage) readSucceeded() (err error) {
	p.Succeeded, err = listJobPage(p.request, &volleyv1.ListJobsRequest{
		PageSize: overviewRows, States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_SUCCEEDED}, Sort: volleyv1.JobSort_JOB_SORT_STOPPED,
	})
	return err
}

func (p *overviewPage) explainFirst(jobs []*volleyv1.Job) (rows []explainedJob) {
	for _, j := range jobs[:min(len(jobs), overviewRows)] {
		why, _ := p.client.ExplainBriefly(p.Context(), j.GetId()) // a job that was just deleted has no reason
		rows = append(rows, explainedJob{j, why})
	}
	return rows
}

// listJobPage returns one page of jobs, and leaves the token of the next in req.
func listJobPage(r *request, req *volleyv1.ListJobsRequest) (jobs []*volleyv1.Job, _ error) {
	for j, err := range r.client.List(r.Context(), req) {
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, j)
		if len(jobs) == int(req.GetPageSize()) {
			break
		}
	}
	return jobs, nil
}
