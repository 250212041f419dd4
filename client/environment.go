// SPDX-License-Identifier: Apache-2.0

package client

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// environmentInputs returns the files of the environments of a job and its steps, in the order of Submission.Files.
func environmentInputs(spec *volleyv1.JobSpec) (inputs []*volleyv1.Input) {
	env := spec.GetEnvironment()
	for _, file := range slices.Concat(env.GetRecipe().GetFiles(), env.GetSources(), env.GetTools()) {
		inputs = append(inputs, &volleyv1.Input{Path: file.GetPath(), Digest: file.GetDigest(), Size: file.GetSize()})
	}
	for _, step := range spec.GetFlow().GetSteps() {
		inputs = append(inputs, environmentInputs(step.GetSpec())...)
	}
	return inputs
}
