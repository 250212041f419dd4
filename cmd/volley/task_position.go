// SPDX-License-Identifier: Apache-2.0

package main

import (
	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// refAt is client.ChildRef for the task at a position, which counts from 0 even if the job has its own indexes.
func refAt(job *volleyv1.Job, position uint64) client.Ref {
	return client.ChildRef(job, sharding.IndexAt(job.GetArrayIndexes(), position))
}
