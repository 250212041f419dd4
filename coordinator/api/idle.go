// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"time"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// gpuHolders is a copy of the tasks of a job that hold devices. Only the worker
// sessions know whether they use them.
type holders struct {
	queue   string
	reclaim time.Duration // the queue's idle timeout; 0 means never
	tasks   []holder
}

type holder struct {
	name, node string
	worker     uint32
	ref        dispatch.TaskRef
	devices    int
}

// maxGPUHolders bounds the tasks that one explanation inspects.
const maxHolders = 10_000

// gpuHoldersOf collects the job's tasks that hold devices, or only the given
// task.
func holdersOf(st *state.State, j *state.Job, task *uint64) (h holders) {
	if j.Shape.GPU == 0 && j.MultiNode() == nil {
		return h
	}
	h.queue = j.Spec.GetQueue()
	h.reclaim = time.Duration(st.Queue(h.queue).GetGpuIdleReclaimMs()) * time.Millisecond
	for _, id := range j.Leases() {
		l := st.Lease(id)
		for t := range st.TasksOf(l) {
			if len(t.Devices) == 0 || task != nil && t.Index != *task {
				continue
			}
			if len(h.tasks) == maxHolders {
				return h
			}
			h.tasks = append(h.tasks, holder{taskID(j, t.Index), st.Worker(l.Worker).Name(), l.Worker, dispatch.TaskRef{Lease: id, Index: t.Index}, len(t.Devices)})
		}
	}
	return h
}

// explainIdleGPUs adds the tasks that hold GPUs without using them.
func (e *explainer) noteIdle(out *volleyv1.ExplainJobResponse, h holders) {
	said := map[uint32]map[dispatch.TaskRef]time.Duration{}
	idle, longest, most := 0, time.Duration(0), holder{}
	for _, t := range h.tasks {
		a, ok := said[t.worker]
		if !ok {
			a = e.workers.Activity(t.worker).Idle
			said[t.worker] = a
		}
		if d := a[t.ref]; d > 0 {
			idle++
			if d > longest {
				longest, most = d, t
			}
		}
	}
	if idle == 0 {
		return
	}
	since := render.Duration(longest.Truncate(time.Second))
	text := fmt.Sprintf("%s holds %s of %s and has done nothing with it for %s", most.name, render.Plural(most.devices, "GPU"), most.node, since)
	if idle > 1 {
		text = fmt.Sprintf("%s hold GPUs and do nothing with them, %s on %s for %s the longest", render.Plural(idle, "task"), most.name, most.node, since)
	}
	if out.Reason != "" {
		text = out.Reason + "; " + text
	}
	out.Reason = text
	switch {
	case out.Remedy != "":
	case h.reclaim > 0:
		out.Remedy = fmt.Sprintf("the queue %s takes them back after %s: once the task runs again, the second time it fails", h.queue, render.Duration(h.reclaim))
	default:
		out.Remedy = fmt.Sprintf("look at its output, cancel it, or have the queue take idle GPUs back: `volley queue set %s --gpu-idle-reclaim 30m`", h.queue)
	}
}
