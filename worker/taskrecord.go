// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"
	"math"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	supervisorv1 "github.com/volley-batch/volley/proto/volley/supervisor/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/selfreport"
)

// taskRecord is a supervisorv1.TaskRecord that has been checked: what an agent needs to know,
// beside the job's spec, about a process that an earlier agent has started.
type taskRecord struct {
	job, lease   uint64
	attempt      uint32
	index, count uint64 // of the process
	// Of the task; not the same in a part of a fused one that is taken apart.
	taskIndex, taskCount uint64
	dir                  string
	ownDir               bool
	records              string
	socket               string
	place                output.Position
	staleResults         selfreport.Stamp
	// UUIDs of its devices, "" where nothing is known of one, and what it has of
	// each.
	devices []string
	share   uint32
	memory  int64
	// Its permits, see limit.HeldSlot.
	tokens  []uint64
	ttl     time.Duration
	renewed clock.Moment
}

// fillTaskRecord overwrites m with the record of an execution whose output begins at place.
func fillTaskRecord(m *supervisorv1.TaskRecord, c *execution, place output.Position) {
	t := c.task
	*m = supervisorv1.TaskRecord{
		Job: t.Job, Lease: t.Lease, Attempt: t.Attempt, Index: c.index, Count: c.count, TaskIndex: t.Index, TaskCount: t.Count,
		OutputSegment: place.Segment, StdoutOffset: place.Start[0], StderrOffset: place.Start[1],
		Dir: c.dir, OwnDir: c.ownDir, RecordsPath: c.recordsPath, SocketPath: c.socket,
		StaleResultsInode: c.staleResults.Inode, StaleResultsSize: c.staleResults.Size, StaleResultsModifiedUnixNs: c.staleResults.Modified,
		Devices: t.agent.devs.UUIDs(t.devices), DeviceShareMilli: t.devices.ShareMilli, DeviceMemoryBytes: t.devices.MemoryBytes,
	}
	if t.permit != nil {
		h := t.permit.HeldSlot()
		m.PermitTokens, m.PermitTtlNs, m.PermitsRenewed = h.Tokens, int64(h.TTL), int64(h.Renewed)
	}
}

func parseTaskRecord(m *supervisorv1.TaskRecord) (taskRecord, error) {
	k := taskRecord{
		job: m.GetJob(), lease: m.GetLease(), attempt: m.GetAttempt(),
		index: m.GetIndex(), count: m.GetCount(), taskIndex: m.GetTaskIndex(), taskCount: m.GetTaskCount(),
		place: output.Position{Segment: m.GetOutputSegment(), Start: [2]int64{m.GetStdoutOffset(), m.GetStderrOffset()}},
		dir:   m.GetDir(), ownDir: m.GetOwnDir(), records: m.GetRecordsPath(), socket: m.GetSocketPath(),
		staleResults: selfreport.Stamp{Inode: m.GetStaleResultsInode(), Size: m.GetStaleResultsSize(), Modified: m.GetStaleResultsModifiedUnixNs()},
		devices:      m.GetDevices(), share: min(m.GetDeviceShareMilli(), whole), memory: max(m.GetDeviceMemoryBytes(), 0),
		tokens: m.GetPermitTokens(), ttl: time.Duration(m.GetPermitTtlNs()), renewed: clock.Moment(m.GetPermitsRenewed()),
	}
	switch {
	case k.place.Start[0] < 0, k.place.Start[1] < 0,
		k.count == 0, k.count > k.taskCount, k.index < k.taskIndex, k.index-k.taskIndex > k.taskCount-k.count,
		k.taskIndex > math.MaxUint64-k.taskCount:
		return taskRecord{}, errors.New("the record of the task is damaged")
	}
	return k, nil
}

// isWholeTask: the process is all of its task.
func (k *taskRecord) isWholeTask() bool { return k.index == k.taskIndex && k.count == k.taskCount }

func (k *taskRecord) outputRef() output.Ref {
	return output.Ref{Job: k.job, Index: k.index, Attempt: k.attempt}
}

// fillTaskResult overwrites m with the part of a result that only the agent knows: it has read it
// from files that it removes afterwards.
func fillTaskResult(m *supervisorv1.TaskResult, r *Result) {
	*m = supervisorv1.TaskResult{
		Reason: r.Reason, Output: r.Output, HasMetric: r.HasMetric, Metric: r.Metric,
		GpuPeakMib: r.gpu.PeakMiB, GpuMs: r.gpu.Millis, GpuMj: r.gpu.Millijoules, GpuUtilizationMilli: r.gpu.UtilizationMilli, GpuSmMilli: r.gpu.SMMilli,
		GpuDramMilli: r.gpu.DRAMMilli, GpuTensorMilli: r.gpu.TensorMilli, GpuFlags: r.gpu.Flags,
	}
	if r.gpu != (core.GPUUse{}) || r.asked {
		m.Outcome = r.Outcome.Enum()
	}
}

// applyTaskResult puts into r what fillTaskResult has taken from the result of an earlier agent.
func applyTaskResult(m *supervisorv1.TaskResult, r *Result) {
	r.Reason, r.HasMetric, r.Metric = m.GetReason(), m.GetHasMetric(), m.GetMetric()
	if len(m.GetOutput()) > 0 {
		r.Output = m.GetOutput()
	}
	if m.Outcome != nil {
		r.Outcome = m.GetOutcome()
	}
	r.gpu = core.GPUUse{
		PeakMiB: m.GetGpuPeakMib(), Millis: m.GetGpuMs(), Millijoules: m.GetGpuMj(), UtilizationMilli: m.GetGpuUtilizationMilli(), SMMilli: m.GetGpuSmMilli(),
		DRAMMilli: m.GetGpuDramMilli(), TensorMilli: m.GetGpuTensorMilli(), Flags: m.GetGpuFlags(),
	}
}
