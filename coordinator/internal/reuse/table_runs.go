// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CompareRuns is Compare for jobs that only a table's folder knows, the newest first. They are a history of their own,
// since another coordinator has run them. It adds the paths that they have made to the new job's Provenance.outputs.
func CompareRuns(now *Job, runs []*Job) []Verdict {
	withoutHistory := func() *Job {
		return &Job{Spec: now.Spec, Size: now.Size, Dependencies: now.Dependencies, Setups: now.Setups, onRule: now.onRule}
	}
	if p := now.Spec.GetProvenance(); p != nil {
		addOutputs(p, FindOutputs(withoutHistory(), runs))
	}
	return Compare(withoutHistory(), runs)
}

func addOutputs(p *volleyv1.Provenance, paths []string) {
	for _, path := range paths {
		if !slices.Contains(p.GetOutputs(), path) {
			p.Outputs = append(p.Outputs, path)
		}
	}
}
