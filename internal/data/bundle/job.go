// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// OfJob returns the bundles of a job's inputs and records, and those of its steps.
func OfJob(spec *volleyv1.JobSpec) []*volleyv1.Bundle {
	all := slices.Clip(spec.GetBundles())
	if b := spec.GetSpace().GetMap().GetData().GetBundle(); b != nil {
		all = append(all, b)
	}
	for _, step := range spec.GetFlow().GetSteps() {
		all = append(all, OfJob(step.GetSpec())...)
	}
	return all
}

// BlobsOf returns the digests of the chunks and indexes of bundles.
func BlobsOf(bundles ...*volleyv1.Bundle) (digests [][]byte) {
	for _, b := range bundles {
		digests = append(append(digests, b.GetChunks()...), b.GetIndex())
	}
	return digests
}
