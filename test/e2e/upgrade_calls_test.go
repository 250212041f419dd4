// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// callsDuringUpgrade makes calls of both formats. Those of format 6 are taken at any time. Those
// of format 7 are refused with the text behind, which names the coordinators that have not been
// replaced, or are taken if it is empty. stage names what the calls create.
func callsDuringUpgrade(ctx context.Context, t *testing.T, c *client.Client, stage, behind string) {
	t.Helper()
	submit := func(spec *volleyv1.JobSpec) func() error {
		return func() error {
			r, err := c.Submit(ctx, client.Submission{Spec: spec})
			if err == nil {
				err = c.Terminate(ctx, r.GetJobId(), "it was taken")
			}
			if client.Kind(err) == client.Refused && r != nil {
				err = nil // it has ended
			}
			return err
		}
	}
	half := &volleyv1.Resources{CpuMilli: 1000, Gpu: 1, GpuRequest: &volleyv1.GpuRequest{ShareMilli: 500}}
	for _, call := range []struct {
		name   string
		format int
		do     func() error
	}{
		{"queue set", 6, func() error { _, err := c.PutQueue(ctx, &volleyv1.Queue{Name: stage, CpuOnGpuNodes: true}); return err }},
		{"limit create", 6, func() error {
			_, err := c.CreateLimit(ctx, &volleyv1.Limit{Name: stage, Concurrency: 1})
			return err
		}},
		{"a part of a GPU", 6, submit(&volleyv1.JobSpec{Name: "gpu", Command: []string{"true"}, Resources: half})},
		{"a multi-node job", 6, submit(&volleyv1.JobSpec{
			Name: "gang", Command: []string{"true"}, MultiNode: &volleyv1.MultiNode{Nodes: 2, MinNodes: 2, RanksPerNode: 1},
		})},
		{"a job with a limit of its output", 7, submit(&volleyv1.JobSpec{Name: "quiet", Command: []string{"true"}, MaxOutputBytes: 1 << 20})},
	} {
		err := call.do()
		for client.Kind(err) == client.Unreachable && ctx.Err() == nil {
			err = call.do() // an election
		}
		if call.format == 6 || behind == "" {
			if err != nil {
				t.Errorf("%s, behind %q: %v", call.name, behind, err)
			}
			continue
		}
		if e, ok := errors.AsType[*client.Error](err); !ok || status.Code(e.Err) != codes.FailedPrecondition || !strings.Contains(err.Error(), behind) {
			t.Errorf("%s, which %q do not read: %v", call.name, behind, err)
		}
	}
}
