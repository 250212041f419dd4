// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// How many jobs and shares a snapshot has at most, as in AWS Batch.
const (
	frontOfQueueLength = 100
	maxTopShares       = 20
)

type queueSnapshotRequest struct {
	JobQueue string `json:"jobQueue"`
}

type queueSnapshot struct {
	FrontOfQueue struct {
		Jobs          []frontOfQueueJob `json:"jobs"`
		LastUpdatedAt int64             `json:"lastUpdatedAt"`
	} `json:"frontOfQueue"`
	QueueUtilization queueUtilization `json:"queueUtilization"`
}

type frontOfQueueJob struct {
	JobARN string `json:"jobArn"`
	// EarliestTimeAtPosition is when the job was submitted. Positions are not recorded.
	EarliestTimeAtPosition int64 `json:"earliestTimeAtPosition"`
}

type queueUtilization struct {
	TotalCapacityUsage   []capacityUsage       `json:"totalCapacityUsage"`
	FairshareUtilization *fairshareUtilization `json:"fairshareUtilization,omitempty"`
	LastUpdatedAt        int64                 `json:"lastUpdatedAt"`
}

type fairshareUtilization struct {
	ActiveShareCount       int                `json:"activeShareCount"`
	TopCapacityUtilization []shareUtilization `json:"topCapacityUtilization"`
}

type shareUtilization struct {
	ShareIdentifier string          `json:"shareIdentifier"`
	CapacityUsage   []capacityUsage `json:"capacityUsage"`
}

type capacityUsage struct {
	CapacityUnit string  `json:"capacityUnit"`
	Quantity     float64 `json:"quantity"`
}

const vcpuUnit = "VCPU"

func vcpuUsage(vcpus float64) []capacityUsage { return []capacityUsage{{vcpuUnit, vcpus}} }

// queueSnapshotter serves GetJobQueueSnapshot.
type queueSnapshotter struct {
	api    *clients
	reader *jobReader
}

func (s *queueSnapshotter) getJobQueueSnapshot(ctx context.Context, call *Call, r *queueSnapshotRequest) (*queueSnapshot, error) {
	queue, err := findJobQueue(ctx, call, s.api, r.JobQueue)
	if err != nil {
		return nil, err
	}
	out := &queueSnapshot{}
	if out.FrontOfQueue.Jobs, err = s.listFront(ctx, call, queue.GetName()); err != nil {
		return nil, err
	}
	byShare, err := s.countVCPUsByShare(ctx, call, queue.GetName())
	if err != nil {
		return nil, err
	}
	now := time.Now().UnixMilli()
	out.FrontOfQueue.LastUpdatedAt, out.QueueUtilization.LastUpdatedAt = now, now
	total, shares := 0.0, &fairshareUtilization{TopCapacityUtilization: []shareUtilization{}}
	for _, share := range slices.SortedFunc(maps.Keys(byShare), func(a, b string) int { return cmp.Or(cmp.Compare(byShare[b], byShare[a]), cmp.Compare(a, b)) }) {
		if total += byShare[share]; share == "" {
			continue
		}
		if shares.ActiveShareCount++; shares.ActiveShareCount <= maxTopShares {
			shares.TopCapacityUtilization = append(shares.TopCapacityUtilization, shareUtilization{share, vcpuUsage(byShare[share])})
		}
	}
	if out.QueueUtilization.TotalCapacityUsage = vcpuUsage(total); schedulingPolicyOf(queue) != "" {
		out.QueueUtilization.FairshareUtilization = shares
	}
	return out, nil
}

// listFront returns the jobs that start next. An array is there with its children.
func (s *queueSnapshotter) listFront(ctx context.Context, call *Call, queue string) ([]frontOfQueueJob, error) {
	response, err := s.api.jobs.ListJobs(ctx, &volleyv1.ListJobsRequest{Queue: queue, Sort: volleyv1.JobSort_JOB_SORT_NEXT_TO_START, PageSize: frontOfQueueLength})
	if err != nil {
		return nil, err
	}
	front := []frontOfQueueJob{}
	for _, job := range response.GetJobs() {
		if len(front) == frontOfQueueLength {
			break
		}
		ids := []string{job.GetId()}
		if job.GetArray() {
			// No more than there are, or the coordinator would look at every index.
			size := int32(min(uint64(frontOfQueueLength-len(front)), max(job.GetCounts().GetRunnable(), 1)))
			children, err := s.api.jobs.ListChildren(ctx, &volleyv1.ListChildrenRequest{JobId: job.GetId(), States: []volleyv1.JobState{stateRunnable}, PageSize: size})
			if ignoreDeletedJob(err) != nil {
				return nil, err
			}
			ids = nil
			for _, task := range children.GetChildren() {
				ids = append(ids, jobView{job: &describedJob{Job: job}, task: task}.taskID())
			}
		}
		for _, id := range ids {
			front = append(front, frontOfQueueJob{call.ARN(awsid.Job, awsid.JobID(call.JobPrefix, id)), job.GetCreatedAt()})
		}
	}
	return front, nil
}

// countVCPUsByShare adds up what the running tasks of a queue have asked for.
func (s *queueSnapshotter) countVCPUsByShare(ctx context.Context, call *Call, queue string) (map[string]float64, error) {
	byShare := map[string]float64{}
	list := &volleyv1.ListJobsRequest{Queue: queue, States: []volleyv1.JobState{stateRunning}, PageSize: maxNativeIDs}
	for {
		response, err := s.api.jobs.ListJobs(ctx, list)
		if err != nil {
			return nil, err
		}
		jobs := map[string]*describedJob{}
		for _, job := range response.GetJobs() {
			jobs[job.GetId()] = &describedJob{Job: job}
		}
		if err := s.reader.addTemplates(ctx, call, jobs); err != nil {
			return nil, err
		}
		for _, job := range jobs {
			byShare[job.GetShareIdentifier()] += float64(job.GetCounts().GetRunning()) * job.template.vcpusPerTask
		}
		if list.PageToken = response.GetNextPageToken(); list.GetPageToken() == "" {
			return byShare, nil
		}
	}
}
