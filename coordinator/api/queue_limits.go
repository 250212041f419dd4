// SPDX-License-Identifier: Apache-2.0

package api

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/queuelimits"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// applyQueueLimits completes a new job from its queue, or refuses it.
func applyQueueLimits(st *state.State, spec *volleyv1.JobSpec) error {
	if err := queuelimits.Apply(st.Queue(spec.GetQueue()), spec); err != nil {
		return status.Errorf(codes.FailedPrecondition, "%v: ask for less, or use another queue", err)
	}
	return nil
}

// applyQueueLimitsToCompletion lets a deferred job keep the values with which it was accepted.
func applyQueueLimitsToCompletion(st *state.State, op *journalv1.Submit) error {
	if j := st.Job(op.GetCompletesJob()); j == nil || queuelimits.HaveSameValues(j.Spec, op.GetSpec()) {
		return nil
	}
	return applyQueueLimits(st, op.GetSpec())
}

// checkQueueLimitsOfRerun refuses a job from before its queue's maxima, since a rerun cannot change the spec.
func checkQueueLimitsOfRerun(st *state.State, j *state.Job) error {
	if err := queuelimits.CheckMaxima(st.Queue(j.Spec.GetQueue()), j.Spec); err != nil {
		return status.Errorf(codes.FailedPrecondition, "%v: run its job file again, which reuses the results that it has", err)
	}
	return nil
}

var queueLimitFields = []protoreflect.Name{"default_timeout_ms", "max_timeout_ms", "default_memory_bytes", "max_memory_bytes", "default_disk_bytes", "max_disk_bytes"}

// allButUnsetLimits returns the settings that a caller replaces who names none. It may not know defaults and maxima.
func allButUnsetLimits(q *volleyv1.Queue) (update updateFields) {
	all := q.ProtoReflect().Descriptor().Fields()
	for i := range all.Len() {
		if f := all.Get(i); q.ProtoReflect().Has(f) || !slices.Contains(queueLimitFields, f.Name()) {
			update = append(update, string(f.Name()))
		}
	}
	return update
}
