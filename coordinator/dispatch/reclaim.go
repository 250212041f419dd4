// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"fmt"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/render"
)

// rankOfJob is one task of a multi-node job, on any worker.
type rankOfJob struct {
	worker uint32
	task   TaskRef
}

// idleCandidate is a task, or a multi-node job, that may have been idle for long enough.
type idleCandidate struct {
	lease uint64
	index *uint64 // nil: the multi-node job of the lease
	// others are the ranks of the multi-node job, which must all be idle.
	others  []rankOfJob
	idle    time.Duration
	limit   time.Duration
	devices int
	queue   string
}

func (d *idleCandidate) reason() string {
	return fmt.Sprintf("it held %s for %s and did nothing with it; the queue %s gives %s", render.Plural(d.devices, "GPU"),
		render.Duration(d.idle.Truncate(time.Second)), d.queue, render.Duration(d.limit))
}

// overdueIdleTasks returns a worker's tasks that have been idle for longer than
// their queue allows.
func overdueIdleTasks(st *state.State, worker uint32, idle map[TaskRef]time.Duration) (list []idleCandidate) {
	multiNodeJobs := map[uint64]bool{}
	for t, since := range idle {
		l := st.Lease(t.Lease)
		if l == nil || l.Worker != worker || !l.Holds(t.Index) {
			continue
		}
		j := st.Job(l.Job)
		limit := time.Duration(st.Queue(j.Spec.GetQueue()).GetGpuIdleReclaimMs()) * time.Millisecond
		if limit <= 0 || since < limit {
			continue
		}
		d := idleCandidate{lease: l.ID, idle: since, limit: limit, devices: int(l.Need().GPU), queue: j.Spec.GetQueue()}
		if j.MultiNode() == nil {
			d.index = &t.Index
			list = append(list, d)
			continue
		}
		// A rank that waits for other ranks is not idle while they work: a
		// multi-node job is idle only as a whole.
		if multiNodeJobs[j.ID] {
			continue
		}
		multiNodeJobs[j.ID] = true
		d.devices = 0
		for _, id := range j.Leases() {
			other := st.Lease(id)
			for k := range st.TasksOf(other) {
				if len(k.Devices) > 0 {
					d.others = append(d.others, rankOfJob{other.Worker, TaskRef{id, k.Index}})
					d.devices += len(k.Devices)
				}
			}
		}
		list = append(list, d)
	}
	return list
}
