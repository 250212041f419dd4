// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/fields"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// everyField stands for all fields of a message that holds only numbers, and names that are public.
var everyField = []protoreflect.Name{"*"}

// publicFields has, by message, what everybody may see of the state of a job; package fields says it of the job's spec.
// All else is left out, so a new field is hidden until it is added here. TestEveryFieldIsClassified lists the others.
var publicFields = map[protoreflect.Name][]protoreflect.Name{
	"JobDetail": {"job", "child", "spec", "depends_on", "spot_advice", "reused", "point_jobs"},
	"Job": {
		"id", "name", "queue", "state", "status_reason", "size", "array", "array_indexes", "deferred", "counts", "summary", "created_at", "started_at", "stopped_at",
		"priority", "successor", "stale_results", "lost_attempts", "labels", "task_ms", "cancelled", "finished_attempts", "nodes",
		"ranks_per_node", "gang_attempt", "multi_node", "multi_node_sweep", "sweep_task", "user", "interruptions", "cost", "kept_done", "records", "image_wait", "waits", "silence",
		"group", "unix_account", "hidden", "read_only", "cancelled_by", "terminated", "flow", "flow_id", "pinned", "ages_at", "has_unpublished_parts", "stage_times",
		"held", "timeout_ms",
	},
	"Event": {
		"id", "time", "job_id", "job_name", "queue", "user", "index", "count", "indexes", "state", "previous_state", "attempt", "node", "exit_code",
		"status_reason", "cancelled", "terminated", "counts", "array", "multi_node", "hidden",
	},
	"Child":        {"index", "state", "attempts", "reused_from", "reused_index", "stored_position", "point_job", "point_rank", "status_reason", "saving", "terminated"},
	"Attempt":      {"attempt", "started_at", "duration_us", "exit_code", "status_reason", "node", "peak_memory_bytes", "cpu_ms", "gpu"},
	"Wait":         {"kind", "limit", "rate", "spent", "since", "until", "node", "tasks"},
	"FailureGroup": {"count", "status_reason", "exit_code", "examples"},
	"WorkSummary":  {"steps", "tasks", "records", "warning_count"},

	"Counts": everyField, "GpuUsage": everyField, "ImageWait": everyField, "Interruptions": everyField, "Money": everyField,
	"NodeImage": everyField, "RecordCounts": everyField, "ReusedTasks": everyField, "Saving": everyField, "SpotAdvice": everyField,
	"Silence": everyField, "StageTimes": everyField, "Successor": everyField, "WorkCounts": everyField,
}

func isPublic(f protoreflect.FieldDescriptor) bool {
	names, isListed := publicFields[f.ContainingMessage().Name()]
	if !isListed {
		public, _ := fields.IsPublic(f)
		return public
	}
	return slices.Equal(names, everyField) || slices.Contains(names, f.Name())
}

// redact returns a copy of m with its public fields only. m is not changed: it may share parts
// with the state.
func redact[M proto.Message](m M) M {
	return redactMessage(m.ProtoReflect()).Interface().(M) //nolint:forcetypeassert // New keeps the type
}

func redactMessage(m protoreflect.Message) protoreflect.Message {
	out := m.New()
	for f, v := range m.Range {
		switch {
		case !isPublic(f):
		case f.Name() == "status_reason":
			out.Set(f, protoreflect.ValueOfString(publicStatus(v.String())))
		case f.Message() == nil:
			out.Set(f, v)
		case f.IsList():
			list := out.Mutable(f).List()
			for i := range v.List().Len() {
				list.Append(protoreflect.ValueOfMessage(redactMessage(v.List().Get(i).Message())))
			}
		default:
			out.Set(f, protoreflect.ValueOfMessage(redactMessage(v.Message())))
		}
	}
	return out
}

// fixedStatuses are the status reasons that quote nothing.
var fixedStatuses = []string{
	why.Exited, why.NotStarted, why.TimedOut, why.Dependency, why.NeverSatisfied, why.TasksFailed, why.StoppedEarly, why.Silent,
	"All records failed", "Cancelled by user", "Terminated by user", "Interrupted by user", "Preempted",
}

// publicStatus returns a status reason if it is one of Volley's own. Others may quote a user or a task.
func publicStatus(reason string) string {
	if slices.Contains(fixedStatuses, reason) || why.IsHost(reason) {
		return reason
	}
	return ""
}

// redactExplanation removes what the tasks of a job have said, and the paths that it mounts.
func redactExplanation(e *volleyv1.ExplainJobResponse, j *state.Job, task *uint64) {
	e.Remarks, e.Reads, e.NodeFacts = nil, nil, nil
	for i, w := range e.GetWaits() {
		e.Waits[i] = redact(w)
	}
	e.Failures = redactFailures(e.GetFailures())
	failed := e.GetState() == volleyv1.JobState_JOB_STATE_FAILED
	multi := j.MultiNode()
	// A rank that has succeeded is explained by the failure of its job.
	if failed || multi != nil && multi.Phase == state.MultiNodeFailed {
		switch {
		case task != nil && failed:
			e.Reason = fmt.Sprintf("%s %s has failed", request.TaskNoun(j), j.TaskID(*task))
		case j.Proto().GetCancelled():
			e.Reason = "job " + j.IDString() + " was stopped"
			if user := j.Proto().GetCancelledBy(); user != "" {
				e.Reason += " by " + user
			}
		case j.Array && j.Counts().GetFailed() > 0:
			e.Reason = fmt.Sprintf("job %d has failed: %d of %s failed", j.ID, j.Counts().GetFailed(), render.Plural(j.Size, "task"))
		default:
			e.Reason = "job " + j.IDString() + " has failed"
		}
		e.Remedy = "ask " + j.User + ", whose job it is, for the details"
		return
	}
	if multi != nil {
		status, detail, _, exit := multi.LastEnd()
		if public := publicStatus(status); detail != "" || public != status {
			e.Reason = strings.ReplaceAll(e.GetReason(), why.Full(exit, detail, status), why.Full(exit, "", cmp.Or(public, "stopped")))
		}
	}
	// The longest first, so that no end of a path is left.
	mounts := slices.SortedFunc(slices.Values(j.Spec.GetContainer().GetMounts()), func(a, b *volleyv1.Mount) int { return len(b.GetSource()) - len(a.GetSource()) })
	for _, m := range mounts {
		if m.GetSource() != "" {
			e.Reason = strings.ReplaceAll(e.GetReason(), "mounting "+m.GetSource(), "mounting one of its paths")
		}
	}
}

// redactFailures merges the groups that differ only in what is hidden.
func redactFailures(groups []*volleyv1.FailureGroup) (merged []*volleyv1.FailureGroup) {
	for _, g := range groups {
		g = redact(g)
		i := slices.IndexFunc(merged, func(m *volleyv1.FailureGroup) bool {
			return m.GetStatusReason() == g.GetStatusReason() && (m.ExitCode == nil) == (g.ExitCode == nil) && m.GetExitCode() == g.GetExitCode()
		})
		if i < 0 {
			merged = append(merged, g)
		} else {
			merged[i].Count += g.GetCount()
		}
	}
	slices.SortStableFunc(merged, func(a, b *volleyv1.FailureGroup) int { return cmp.Compare(b.GetCount(), a.GetCount()) })
	return merged
}

// presentJob returns the job as a caller with this access sees it. job is not changed: watchers share it.
func presentJob(a request.Access, job *volleyv1.Job) *volleyv1.Job {
	switch a {
	case request.SeeJob:
		job = redact(job)
		job.Hidden, job.ReadOnly = true, true
	case request.ReadJob:
		job = proto.CloneOf(job)
		job.ReadOnly = true
	case request.ChangeJob:
	}
	return job
}
