// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// chooseSteps applies Options.Steps.
func chooseSteps(spec *volleyv1.JobSpec, choice client.StepChoice) error {
	if flow := spec.GetFlow(); flow != nil {
		flow.From, flow.Only, flow.Skip = choice.From, choice.Only, choice.Skip
	} else if !choice.IsZero() {
		return errors.New("--from, --only and --skip are for a job file with `steps`")
	}
	return nil
}

// checkStepDependencies refuses a name that is neither a step nor a job, which would fail only when its step starts.
// For a schedule it is a warning, since the job may exist by then. before has the jobs that are about to be submitted.
func checkStepDependencies(ctx context.Context, c *client.Client, j *Job, before map[string]*volleyv1.JobSpec) error {
	for _, step := range j.Spec.GetFlow().GetSteps() {
		for _, dependency := range step.GetSpec().GetDependsOn() {
			name := jobOf(dependency)
			if name == "" || before[name] != nil || slices.ContainsFunc(j.Steps, func(l *jobfile.Loaded) bool { return l.Spec.GetName() == name }) {
				continue
			}
			_, err := c.Resolve(ctx, name)
			if client.Kind(err) != client.NotFound {
				continue // the submit reports other errors
			}
			problem := fmt.Sprintf("steps.%s: %q is neither a step nor a job", step.GetName(), name)
			if errors.Is(err, client.ErrAged) {
				problem = fmt.Sprintf("steps.%s: %v", step.GetName(), err)
			}
			if !j.options.Stored {
				return j.withSourcePosition(&client.Error{Kind: client.NotFound, Msg: problem})
			}
			j.AddUnstoredWarnings(finding.StepDependencyMissing.New(name, problem))
		}
	}
	return nil
}
