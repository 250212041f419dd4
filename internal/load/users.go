// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"strconv"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/credential"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// submitForUsers submits an array as one job for each of Config.Users, who share its tasks evenly, and
// returns the ids. With one user the job is the caller's, and need not be an array.
func submitForUsers(ctx context.Context, c *client.Client, spec *volleyv1.JobSpec, users int) ([]string, error) {
	if users == 1 {
		resp, err := c.Submit(ctx, client.Submission{Spec: spec})
		return []string{resp.GetJobId()}, err
	}
	ids, tasks := make([]string, users), spec.GetSpace().GetArray()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(submitConcurrency)
	for n := range ids {
		part := proto.CloneOf(spec)
		part.Space.Kind = &volleyv1.Space_Array{Array: (tasks + uint64(n)) / uint64(users)}
		g.Go(func() error {
			resp, err := c.Submit(credential.AsUser(ctx, "bench-"+strconv.Itoa(n)), client.Submission{Spec: part})
			ids[n] = resp.GetJobId()
			return err
		})
	}
	return ids, g.Wait()
}
