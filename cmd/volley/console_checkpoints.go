// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/console"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// newCheckpointLister lists as `volley checkpoint ls` does. dir is the state directory, or empty for a cluster.
func newCheckpointLister(a *app, dir string) console.CheckpointLister {
	where := folder.Location{Dir: dir, IsLocal: dir != ""}
	return func(ctx context.Context, c *client.Client, job *volleyv1.Job, task *volleyv1.Child) ([]*volleyv1.CheckpointInfo, error) {
		detail, err := c.Job(ctx, client.Ref{ID: job.GetId()})
		if err != nil {
			return nil, err
		}
		repo, err := openCheckpoints(ctx, a, c, where, poolStoreOfJob(where, detail.GetSpec()))
		if err != nil {
			return nil, err
		}
		history := historyOf(job.GetId(), task)
		if job.GetMultiNode() {
			history.index = 0
		}
		set := checkpointSet{repo: repo, job: job, histories: map[uint64]taskHistory{task.GetIndex(): history}}
		return set.listAll(ctx)
	}
}
