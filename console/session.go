// SPDX-License-Identifier: Apache-2.0

package console

import (
	"context"
	"iter"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A Session is the API for one request. The functions are for a folder's embedded coordinator, which may have no worker.
type Session struct {
	Client *client.Client
	// Logs reads the output of a task.
	Logs func(context.Context, client.Ref, *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error]
	// Explain says why a job or task waits.
	Explain func(context.Context, client.Ref) (*volleyv1.ExplainJobResponse, error)
	// RunTasks is called after an action that has queued tasks.
	RunTasks func()
}

// A Connector calls use with a session, which may end when use returns. It is called concurrently.
type Connector func(ctx context.Context, use func(Session) error) error

// Connect returns the Connector of a client that stays open.
func Connect(c *client.Client) Connector {
	logs := func(ctx context.Context, ref client.Ref, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
		req.JobId = ref.String()
		return c.Logs(ctx, req)
	}
	return func(_ context.Context, use func(Session) error) error {
		return use(Session{Client: c, Logs: logs, Explain: c.Explain, RunTasks: func() {}})
	}
}

// A CheckpointLister reads the store of checkpoints, which the API does not.
type CheckpointLister func(context.Context, *client.Client, *volleyv1.Job, *volleyv1.Child) ([]*volleyv1.CheckpointInfo, error)
