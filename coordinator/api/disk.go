// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxWaitingNodes bounds the nodes of a job that one explanation inspects.
const maxPlaces = 1000

// waitingNode is a node with tasks of a job that it has not started yet.
type place struct {
	worker uint32
	name   string
}

// waitingNodes returns the job's nodes if any of its tasks is starting.
func waitingNodes(st *state.State, j *state.Job) (list []place) {
	if c := j.Counts(); c.GetStarting() == 0 {
		return nil
	}
	for _, id := range j.Leases() {
		if len(list) == maxPlaces {
			break
		}
		w := st.Lease(id).Worker
		list = append(list, place{w, st.Worker(w).Name()})
	}
	return list
}

// explainFullDisk adds that tasks are waiting for disk space on their node, if
// they are. In a running array this can happen while other tasks run.
func (e *explainer) noteDisk(out *volleyv1.ExplainJobResponse, what string, places []place) {
	for _, p := range places {
		d := e.workers.Disk(p.worker)
		if d == nil {
			continue
		}
		reason := fmt.Sprintf("for disk space on node %s: %s", p.name, render.DiskShortage(d))
		if out.State == volleyv1.JobState_JOB_STATE_RUNNING {
			out.Reason += "; other tasks wait " + reason
		} else {
			out.Reason = what + " waits " + reason
		}
		out.Tier = volleyv1.WaitTier_WAIT_TIER_CAPACITY
		out.Remedy = "free some space there (`volley rm` deletes jobs that have ended); the tasks then start by themselves"
		return
	}
}
