// SPDX-License-Identifier: Apache-2.0

package load

import (
	"sync/atomic"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// noop is an executor whose tasks do nothing, which leaves only the cost of dispatch and reporting.
type noop struct {
	r *run
	// known caches the last spec that was verified to belong to this run.
	known atomic.Pointer[volleyv1.JobSpec]
}

// Execute implements worker.Executor.
func (n *noop) Execute(t *worker.Task, res *worker.Result) {
	if n.known.Load() != t.Spec {
		if !n.r.ownsSpec(t.Spec) {
			// The worker leaves, which stops the task and hands it back.
			n.r.abortOnForeignJob(t.JobID)
			<-t.Stopped()
			return
		}
		n.known.Store(t.Spec)
	}
	now := time.Now()
	t.MarkStarted()
	*res = worker.Result{StartedAt: now, Duration: time.Since(now)}
}
