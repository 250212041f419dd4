// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// emptyCoordinator answers each call with an empty message, or an empty job.
type emptyCoordinator struct{ grpc.ClientConnInterface }

func (emptyCoordinator) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	if described, ok := reply.(*volleyv1.DescribeJobsResponse); ok {
		described.Jobs = []*volleyv1.JobDetail{{Job: &volleyv1.Job{Id: "1"}, Spec: &volleyv1.JobSpec{}}}
	}
	return nil
}

func TestWaitFailsForTableThatIsNotHere(t *testing.T) {
	t.Parallel()
	a := &app{err: io.Discard, getenv: func(string) string { return "" }}
	job := &volleyv1.Job{Id: "1", State: volleyv1.JobState_JOB_STATE_SUCCEEDED, HasUnpublishedParts: true}
	err := publishAwaitedTables(t.Context(), a, &session{Client: client.New(emptyCoordinator{})}, []*volleyv1.Job{job})
	if err == nil || !strings.Contains(err.Error(), "`volley get 1 --restore`") {
		t.Errorf("got %v, want an error that names the remedy", err)
	}
}
