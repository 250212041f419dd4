// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/credential"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// submitForUsers submits an array as so many jobs of the users in turn, which share its tasks evenly, and
// returns the ids. A single job is the caller's, and need not be an array.
func submitForUsers(ctx context.Context, c *client.Client, spec *volleyv1.JobSpec, users, jobs int) ([]string, error) {
	if jobs == 1 {
		resp, err := c.Submit(ctx, client.Submission{Spec: spec})
		return []string{resp.GetJobId()}, err
	}
	ids, tasks := make([]string, jobs), spec.GetSpace().GetArray()
	return ids, submitConcurrently(ctx, uint64(jobs), func(ctx context.Context, n uint64) error {
		part := proto.CloneOf(spec)
		part.Space.Kind = &volleyv1.Space_Array{Array: (tasks + n) / uint64(jobs)}
		resp, err := c.Submit(credential.AsUser(ctx, "bench-"+strconv.Itoa(int(n)%users)), client.Submission{Spec: part})
		ids[n] = resp.GetJobId()
		return err
	})
}

// submitConcurrency is how many jobs are submitted at once.
const submitConcurrency = 64

// submitConcurrently calls submit with each number below jobs, and stops at the first error.
func submitConcurrently(ctx context.Context, jobs uint64, submit func(ctx context.Context, n uint64) error) error {
	var taken atomic.Uint64
	g, ctx := errgroup.WithContext(ctx)
	for range min(jobs, submitConcurrency) {
		g.Go(func() error {
			for n := taken.Add(1); n <= jobs; n = taken.Add(1) {
				if err := submit(ctx, n-1); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// benchQueue returns the counts of the queue that has the measured jobs; nil: all have ended.
func benchQueue(ctx context.Context, c *client.Client) (*volleyv1.QueueInfo, error) {
	queues, err := c.Queues(ctx)
	for _, q := range queues {
		if q.GetQueue().GetName() == queueName {
			return q, nil
		}
	}
	return nil, err
}

// describeAtOnce is how many jobs a coordinator describes in one call.
const describeAtOnce = 1000

// describeJobs returns the jobs, even if ctx has ended. With an error it returns those that it has got.
func describeJobs(ctx context.Context, c *client.Client, ids []string) (jobs []*volleyv1.Job, _ error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	for part := range slices.Chunk(ids, describeAtOnce) {
		details, err := c.Describe(ctx, false, part...)
		if err != nil {
			return jobs, err
		}
		for _, d := range details {
			jobs = append(jobs, d.GetJob())
		}
	}
	if len(jobs) < len(ids) {
		return jobs, fmt.Errorf("the coordinator knows %d of the %d jobs", len(jobs), len(ids))
	}
	return jobs, nil
}
