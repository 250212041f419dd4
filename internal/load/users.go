// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/credential"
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
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(submitConcurrency)
	for n := range ids {
		part := proto.CloneOf(spec)
		part.Space.Kind = &volleyv1.Space_Array{Array: (tasks + uint64(n)) / uint64(jobs)}
		g.Go(func() error {
			resp, err := c.Submit(credential.AsUser(ctx, "bench-"+strconv.Itoa(n%users)), client.Submission{Spec: part})
			ids[n] = resp.GetJobId()
			return err
		})
	}
	return ids, g.Wait()
}

// describeAtOnce is how many jobs a coordinator describes in one call.
const describeAtOnce = 1000

// countEndedTasks returns how many tasks of the jobs have ended, even if ctx has. It leaves out the jobs that the
// coordinator does not describe in time.
func countEndedTasks(ctx context.Context, c *client.Client, ids []string) (tasks uint64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	for part := range slices.Chunk(ids, describeAtOnce) {
		jobs, _ := c.Describe(ctx, false, part...) // the run has its error already
		for _, j := range jobs {
			tasks += j.GetJob().GetCounts().GetSucceeded() + j.GetJob().GetCounts().GetFailed()
		}
	}
	return tasks
}
