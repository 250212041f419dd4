// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/job/flow"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkFlow checks what is between the steps of a flow. The caller checks each of them as a job.
func checkFlow(spec *volleyv1.JobSpec) error {
	if spec.GetFlow() == nil {
		return nil
	}
	if len(spec.GetCommand()) > 0 || spec.GetRun() != "" || spec.GetSpace() != nil || spec.GetMultiNode() != nil || spec.GetCheckpoint() != nil || spec.GetAws() != nil {
		return request.Invalid("steps: a flow runs nothing itself; command, space, multi_node and checkpoint belong to its steps")
	}
	for _, step := range spec.GetFlow().GetSteps() {
		switch name := spec.GetName() + "." + step.GetName(); {
		case step.GetSpec().GetName() != name:
			return request.Invalid("steps.%s: its job must be called %q", request.Clip(step.GetName()), request.Clip(name))
		case step.GetSpec().GetFlow() != nil:
			return request.Invalid("steps.%s: a step cannot have steps of its own", request.Clip(step.GetName()))
		}
	}
	if err := flow.Check(spec.GetFlow()); err != nil {
		return request.Invalid("%v", err)
	}
	return nil
}
