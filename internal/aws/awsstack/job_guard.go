// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobGuard counts the unfinished jobs of a queue right before it is deleted. It is disabled by then, so no job is missed.
type jobGuard struct {
	next   Invoker
	queues volleyv1.QueueServiceClient
	// refuses is whether a queue that has jobs stays.
	refuses bool
	// ended has the number of jobs by the name of a deleted queue, if it had any.
	ended map[string]uint64
}

func (g *jobGuard) invokeGuarded(ctx context.Context, operation string, request []byte) ([]byte, error) {
	if operation != "DeleteJobQueue" {
		return g.next(ctx, operation, request)
	}
	var deleted struct{ JobQueue string }
	if err := json.Unmarshal(request, &deleted); err != nil {
		return nil, err
	}
	list, err := g.queues.ListQueues(ctx, &volleyv1.ListQueuesRequest{})
	if err != nil {
		return nil, err
	}
	for _, q := range list.GetQueues() {
		if q.GetQueue().GetName() != deleted.JobQueue || q.GetJobs() == 0 {
			continue
		}
		if g.refuses {
			return nil, unfinishedJobsError(deleted.JobQueue, q.GetJobs())
		}
		g.ended[deleted.JobQueue] = q.GetJobs()
	}
	return g.next(ctx, operation, request)
}

// unfinishedJobsErrors returns the errors that the guard would have given if it refused.
func (g *jobGuard) unfinishedJobsErrors() error {
	var errs []error
	for _, queue := range slices.Sorted(maps.Keys(g.ended)) {
		errs = append(errs, unfinishedJobsError(queue, g.ended[queue]))
	}
	return errors.Join(errs...)
}

func unfinishedJobsError(queue string, jobs uint64) error {
	return fmt.Errorf("deleting the job queue %s would terminate %s: wait until the queue is empty, or pass --terminate-jobs", queue, render.Plural(jobs, "unfinished job"))
}
