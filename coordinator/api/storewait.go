// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxStarting is how many tasks that are about to start are looked at for one job.
const maxStarting = 16

// startingOf gathers tasks of a job with checkpoints, or one of them, that workers are about to
// start: the first of each lease.
func startingOf(st *state.State, j *state.Job, task *uint64) (list []holder) {
	if j.Spec.GetCheckpoint() == nil || j.Counts().GetStarting() == 0 {
		return nil
	}
	for _, id := range j.Leases() {
		l := st.Lease(id)
		i, ok := l.First()
		if task != nil {
			i, ok = *task, l.Holds(*task)
		}
		if ok && len(list) < maxStarting {
			list = append(list, holder{name: taskID(j, i), node: st.Worker(l.Worker).Name(), worker: l.Worker, ref: dispatch.TaskRef{Lease: id, Index: i}})
		}
	}
	return list
}

// noteStore says of a job that is with workers and does not start that it waits for the store of its
// checkpoints.
func (s *Server) noteStore(out *volleyv1.ExplainJobResponse, starting []holder) {
	if out.GetTier() != volleyv1.WaitTier_WAIT_TIER_DISPATCHING {
		return
	}
	for _, t := range starting {
		if s.workers.Task(t.worker, t.ref).Saving.GetTrouble() == 0 {
			continue
		}
		out.Reason = fmt.Sprintf("task %s waits for the store of its checkpoints, which does not answer on node %s; without its checkpoints it would start from scratch", t.name, t.node)
		out.Remedy = "the worker keeps trying; its log has the answers of the store"
		return
	}
}
