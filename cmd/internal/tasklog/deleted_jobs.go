// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"context"
	"sync"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// DeletedJobs remembers which jobs no longer exist. The zero value is ready; it is safe for concurrent use.
type DeletedJobs struct {
	deleted sync.Map // bool, by job id
}

// RanTask reports whether the result of a task is reused from a deleted job. Other tasks may well have no
// output of their own, if they shared a process.
func (d *DeletedJobs) RanTask(ctx context.Context, c *client.Client, task *volleyv1.Child) bool {
	id := task.GetReusedFrom()
	if id == "" || task.ReusedIndex == nil { // without its index, the output cannot be found either
		return id != ""
	}
	deleted, known := d.deleted.Load(id)
	if !known {
		_, err := c.Job(ctx, client.Ref{ID: id})
		deleted = client.Kind(err) == client.NotFound
		d.deleted.Store(id, deleted)
	}
	return deleted == true
}
