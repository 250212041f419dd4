// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"math"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	supervisorv1 "github.com/volley-batch/volley/proto/volley/supervisor/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/selfreport"
)

// taskRecord is a validated supervisorv1.TaskRecord: what an agent needs, besides the job's spec, to adopt
// a process.
type taskRecord struct {
	Job, Lease uint64
	Attempt    uint32
	// TaskIndex and TaskCount are the indexes of the task, index and count those of the process. They
	// differ while a fused task is bisected.
	TaskIndex, TaskCount uint64
	index, count         uint64

	dir          string
	ownDir       bool
	records      string
	socket       string
	place        output.Position
	staleResults selfreport.Stamp
	// devices are UUIDs, or "" for a device without one. share (in thousandths) and memory (in bytes) are
	// the task's part of each.
	devices []string
	share   uint32
	memory  int64
	// The task's permits; see limit.HeldSlot.
	tokens  []uint64
	ttl     time.Duration
	renewed clock.Moment
	// encodedJob is empty if the job is in the specStore.
	encodedJob []byte
	// DrawnPoint is Task.AddedRecord in an adaptive sweep.
	DrawnPoint string
	proxyState []byte
}

// fillTaskRecord overwrites m with the record of an execution whose output begins at place. uuids are
// those of its devices.
func fillTaskRecord(m *supervisorv1.TaskRecord, c *execution, place output.Position, uuids []string) {
	t := c.task
	*m = supervisorv1.TaskRecord{
		Job: t.Job, Lease: t.Lease, Attempt: t.Attempt, Index: c.index, Count: c.count, TaskIndex: t.Index, TaskCount: t.Count,
		OutputSegment: place.Segment, StdoutOffset: place.Start[0], StderrOffset: place.Start[1],
		Dir: c.pathAtHome(c.dir), OwnDir: c.ownDir, RecordsPath: c.pathAtHome(c.recordsPath), SocketPath: c.socket, ProxyState: c.proxyState,
		StaleResultsInode: c.staleResults.Inode, StaleResultsSize: c.staleResults.Size, StaleResultsModifiedUnixNs: c.staleResults.Modified,
		Devices: uuids, DeviceShareMilli: t.Devices.ShareMilli, DeviceMemoryBytes: t.Devices.MemoryBytes,
	}
	if t.job != nil {
		m.EncodedJob = t.job.encoded
	}
	if sharding.IsAdaptive(t.Spec) {
		m.DrawnPoint = t.AddedRecord
	}
	if t.Permit != nil {
		h := t.Permit.HeldSlot()
		m.PermitTokens, m.PermitTtlNs, m.PermitsRenewed = h.Tokens, int64(h.TTL), int64(h.Renewed)
	}
}

func parseTaskRecord(m *supervisorv1.TaskRecord) (taskRecord, error) {
	k := taskRecord{
		Job: m.GetJob(), Lease: m.GetLease(), Attempt: m.GetAttempt(),
		index: m.GetIndex(), count: m.GetCount(), TaskIndex: m.GetTaskIndex(), TaskCount: m.GetTaskCount(),
		place: output.Position{Segment: m.GetOutputSegment(), Start: [2]int64{m.GetStdoutOffset(), m.GetStderrOffset()}},
		dir:   m.GetDir(), ownDir: m.GetOwnDir(), records: m.GetRecordsPath(), socket: m.GetSocketPath(),
		staleResults: selfreport.Stamp{Inode: m.GetStaleResultsInode(), Size: m.GetStaleResultsSize(), Modified: m.GetStaleResultsModifiedUnixNs()},
		devices:      m.GetDevices(), share: min(m.GetDeviceShareMilli(), devices.Whole), memory: max(m.GetDeviceMemoryBytes(), 0),
		tokens: m.GetPermitTokens(), ttl: time.Duration(m.GetPermitTtlNs()), renewed: clock.Moment(m.GetPermitsRenewed()),
		encodedJob: m.GetEncodedJob(), DrawnPoint: m.GetDrawnPoint(), proxyState: m.GetProxyState(),
	}
	switch {
	case k.place.Start[0] < 0, k.place.Start[1] < 0,
		k.count == 0, k.count > k.TaskCount, k.index < k.TaskIndex, k.index-k.TaskIndex > k.TaskCount-k.count,
		k.TaskIndex > math.MaxUint64-k.TaskCount:
		return taskRecord{}, errors.New("the record of the task is damaged")
	}
	return k, nil
}

// isWholeTask reports whether the process runs all indexes of its task.
func (k *taskRecord) isWholeTask() bool { return k.index == k.TaskIndex && k.count == k.TaskCount }

func (k *taskRecord) outputRef() output.Ref {
	return output.Ref{Job: k.Job, Index: k.index, Attempt: k.Attempt}
}

// fillTaskResult overwrites m with the part of a result that only the agent knows, because it comes from
// files that the agent then removes.
func fillTaskResult(m *supervisorv1.TaskResult, r *Result) {
	*m = supervisorv1.TaskResult{
		Reason: r.Reason, Output: r.Output, HasMetric: r.HasMetric, Metric: r.Metric, History: r.history.GetHistory(),
		GpuPeakMib: r.gpu.PeakMiB, GpuMs: r.gpu.Millis, GpuMj: r.gpu.Millijoules, GpuUtilizationMilli: r.gpu.UtilizationMilli, GpuSmMilli: r.gpu.SMMilli,
		GpuDramMilli: r.gpu.DRAMMilli, GpuTensorMilli: r.gpu.TensorMilli, GpuFlags: r.gpu.Flags,
	}
	if r.Reason != "" || len(r.findings) > 0 {
		m.Findings = &volleyv1.ReasonFindings{Findings: r.findings}
	}
	if r.gpu != (core.GPUUse{}) || r.requeueRequested || r.ExitCode == 0 && !r.succeeded() { // as for a missing output
		m.Outcome = r.Outcome.Enum()
	}
}

// applyTaskResult is the inverse of fillTaskResult.
func applyTaskResult(m *supervisorv1.TaskResult, r *Result) {
	r.Reason, r.HasMetric, r.Metric = m.GetReason(), m.GetHasMetric(), m.GetMetric()
	if len(m.GetOutput()) > 0 {
		r.Output = m.GetOutput()
	}
	if m.Outcome != nil {
		r.Outcome = m.GetOutcome()
	}
	r.findings = m.GetFindings().GetFindings()
	if m.GetFindings() == nil {
		r.findings = readOlderReason(r.Reason, r.Outcome)
	}
	r.gpu = core.GPUUse{
		PeakMiB: m.GetGpuPeakMib(), Millis: m.GetGpuMs(), Millijoules: m.GetGpuMj(), UtilizationMilli: m.GetGpuUtilizationMilli(), SMMilli: m.GetGpuSmMilli(),
		DRAMMilli: m.GetGpuDramMilli(), TensorMilli: m.GetGpuTensorMilli(), Flags: m.GetGpuFlags(),
	}
}
