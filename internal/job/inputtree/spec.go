// SPDX-License-Identifier: Apache-2.0

package inputtree

import (
	"iter"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// withSteps yields a job and, if it is a flow, the jobs of its steps. Those may be nil.
func withSteps(spec *volleyv1.JobSpec) iter.Seq[*volleyv1.JobSpec] {
	return func(yield func(*volleyv1.JobSpec) bool) {
		if !yield(spec) {
			return
		}
		for _, step := range spec.GetFlow().GetSteps() {
			if !yield(step.GetSpec()) {
				return
			}
		}
	}
}

func hasPart(spec *volleyv1.JobSpec, matches func(*volleyv1.JobSpec) bool) bool {
	for part := range withSteps(spec) {
		if matches(part) {
			return true
		}
	}
	return false
}

// rewrite returns a job in which the parts that match, itself or its steps, are changed copies. All else is shared.
func rewrite(spec *volleyv1.JobSpec, matches func(*volleyv1.JobSpec) bool, change func(*volleyv1.JobSpec)) *volleyv1.JobSpec {
	if !hasPart(spec, matches) {
		return spec
	}
	out := ShallowCopy(spec)
	if matches(out) {
		change(out)
	}
	if spec.GetFlow() == nil {
		return out
	}
	out.Flow = ShallowCopy(spec.GetFlow())
	out.Flow.Steps = nil
	for _, step := range spec.GetFlow().GetSteps() {
		if matches(step.GetSpec()) {
			step = ShallowCopy(step)
			step.Spec = ShallowCopy(step.GetSpec())
			change(step.Spec)
		}
		out.Flow.Steps = append(out.Flow.Steps, step)
	}
	return out
}

// ShallowCopy returns a message that shares the values of all fields with m.
func ShallowCopy[M proto.Message](m M) M {
	from := m.ProtoReflect()
	to := from.New()
	from.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		to.Set(field, value)
		return true
	})
	to.SetUnknown(from.GetUnknown())
	return to.Interface().(M) //nolint:forcetypeassert // New keeps the type
}

func withoutLongLists(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	return rewrite(spec, isWorthATree, func(part *volleyv1.JobSpec) { part.Inputs = nil })
}

// Clone is proto.Clone for a caller who will not write to the inputs: the copy may share them.
func Clone(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	out := proto.CloneOf(withoutLongLists(spec))
	if isWorthATree(spec) {
		out.Inputs = spec.GetInputs()
	}
	for i, step := range spec.GetFlow().GetSteps() {
		if isWorthATree(step.GetSpec()) {
			out.Flow.Steps[i].Spec.Inputs = step.GetSpec().GetInputs()
		}
	}
	return out
}

// Size is proto.Size, except that the steps of a flow count as sharing their files: only the longest list is added.
func Size(spec *volleyv1.JobSpec) int {
	if spec.GetFlow() == nil {
		return proto.Size(spec)
	}
	longest := &volleyv1.JobSpec{}
	for part := range withSteps(spec) {
		if isWorthATree(part) && len(part.GetInputs()) > len(longest.Inputs) {
			longest.Inputs = part.GetInputs()
		}
	}
	return proto.Size(withoutLongLists(spec)) + proto.Size(longest)
}

// maxListedOfFlow is the number of inputs that the steps of a flow have shared before they shared a tree.
const maxListedOfFlow = 10_000

// ForResponse returns a job for a client that may not know trees. Only a flow with so many files that such a client could
// not have submitted it is folded.
func ForResponse(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	listed := 0
	for _, step := range spec.GetFlow().GetSteps() {
		listed += len(step.GetSpec().GetInputs())
	}
	if listed <= maxListedOfFlow {
		return spec
	}
	return NewEncoder(nil).Fold(spec)
}
