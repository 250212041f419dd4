// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"github.com/volley-batch/volley/internal/job/startrate"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/tasksocket"
)

// Adoption is what an earlier agent left under the supervisor.
type Adoption struct {
	// Tasks are sorted by slot, then by start.
	Tasks []*Adopted
	// Jobs are those of the tasks, as far as their specs can be read.
	Jobs []*volleyv1.WorkerJob
	// Acks are the exits of tasks whose records are damaged, to be acknowledged.
	Acks []supervisor.ExitAck
}

// Adopted is a task that an earlier agent started under the supervisor.
type Adopted struct {
	supervisor.Task
	taskRecord
}

// SameTask reports whether both are processes of one attempt, which was being bisected.
func (x *Adopted) SameTask(o *Adopted) bool {
	return x.Job == o.Job && x.Lease == o.Lease && x.TaskIndex == o.TaskIndex && x.Attempt == o.Attempt
}

// NeedsSlot reports whether there may be more to do for a process that has ended than to report it: saving its
// outputs or last checkpoint, or reading its rows and running the other records of its task.
func (x *Adopted) NeedsSlot(spec *volleyv1.JobSpec) bool {
	if spec.GetMultiNode().GetShareFiles() { // the owner of a nodeDir waits for its guests
		return x.ownDir && x.Result == nil
	}
	if spec.GetKeepsWritten() && x.Result == nil {
		return true
	}
	return (spec.GetCheckpoint() != nil && x.ownDir || spec.GetOutputs() != nil) && x.Result == nil || spec.GetSpace().GetMap().GetData() != nil
}

// Devices returns those of the task's devices that the node still has.
func (x *Adopted) Devices(m *devices.Manager) devices.Assignment {
	d := devices.Assignment{ShareMilli: x.share, MemoryBytes: x.memory}
	d.Positions, _ = m.Positions(x.devices)
	return d
}

// Permits returns the permits that the task holds; ok is false if it has none.
func (x *Adopted) Permits(spec *volleyv1.JobSpec) (held limit.HeldSlot, ok bool) {
	return limit.HeldSlot{
		Limits: startrate.ListUses(x.Job, spec), Job: x.Job, Tokens: x.tokens, TTL: x.ttl, Renewed: max(x.renewed, x.PermitsRenewed),
	}, len(x.tokens) > 0
}

// collectResult is Slot.collectResult for a task that ended without a slot.
func (x *Adopted) collectResult(t *Task, p *Processes, r *Result) {
	mayHaveResumed := t.Spec.GetCheckpoint() != nil
	if x.Result != nil {
		applyTaskResult(x.Result, r)
		if h := x.Result.GetHistory(); len(h) > 0 {
			r.history = &volleyv1.HistoryUpdate{LeaseId: x.Lease, Index: x.index, History: h, Whole: true, Resumed: mayHaveResumed}
		}
		return
	}
	if r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED {
		return
	}
	m := selfreport.Report{Rights: p.cfg.owners.rightsInDirOf(t.job)}
	if x.socket != "" {
		m.MergeLineFile(x.socket + tasksocket.LinesSuffix)
	}
	if sharesResultsJSON(t) {
		m.MergeNamedFile(x.dir, (&execution{task: t, index: x.index}).resultsJSONName())
	} else {
		m.MergeFile(x.dir, x.staleResults)
	}
	t.trackMetrics(p.Output, nil, metricFilesOfAdopted(p, t, x), mayHaveResumed)
	r.setSelfReport(&m, t)
}

func outputSegments(list []*Adopted) (ids []uint32) {
	for _, x := range list {
		ids = append(ids, x.place.Segment)
	}
	return ids
}
