// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"io"
	"testing"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// emptyCoordinator answers each call with an empty message.
type emptyCoordinator struct{ grpc.ClientConnInterface }

func (emptyCoordinator) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return nil
}

func TestWaitNamesTableThatIsNotHere(t *testing.T) {
	t.Parallel()
	a := &app{err: io.Discard, getenv: func(string) string { return "" }}
	job := &volleyv1.Job{Id: "1", State: volleyv1.JobState_JOB_STATE_SUCCEEDED, HasUnpublishedParts: true}
	_ = publishAwaitedTables(t.Context(), a, &session{Client: client.New(emptyCoordinator{})}, []*volleyv1.Job{job}) // the job is not found
	findingtest.WantKind(t, finding.TableNotWritten, a.warnings.Shown("")...)
}
