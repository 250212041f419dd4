// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxStarting bounds the starting tasks that one explanation inspects.
const maxStarting = 16

// startingTasks returns the first task of each lease, or the given task, if the
// job has checkpoints and tasks are starting.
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

// explainStoreWait reports that a dispatched job is waiting for its checkpoint
// store, if it is.
func (e *explainer) noteStore(out *volleyv1.ExplainJobResponse, starting []holder) {
	if out.GetTier() != volleyv1.WaitTier_WAIT_TIER_DISPATCHING {
		return
	}
	for _, t := range starting {
		if e.workers.Task(t.worker, t.ref).Saving.GetTrouble() == 0 {
			continue
		}
		out.Reason = fmt.Sprintf("task %s waits for the store of its checkpoints, which does not answer on node %s; without its checkpoints it would start from scratch", t.name, t.node)
		out.Remedy = "the worker keeps trying; its log has the answers of the store"
		return
	}
}
