// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// InheritReads returns ReadTracking.inherited for a new job. That job may outlive those whose results it takes, and
// is then judged in their place.
func InheritReads(now *Job, earlier []*Job, verdicts []Verdict) (all *volleyv1.Reads) {
	for i, j := range earlier {
		if !verdicts[i].Same || !j.HasResults && (j.Started == Never || j.Spec.GetCheckpoint() == nil) {
			continue
		}
		for _, record := range j.Reads {
			all = reads.Merge(all, record)
		}
		if len(j.Reads) == 0 { // it had no extra files, and may have read all others
			untracked := &volleyv1.Reads{Gaps: reads.LookupsUnknown}
			for _, in := range j.Spec.GetInputs() {
				untracked.Paths = append(untracked.Paths, &volleyv1.PathUse{Path: sharding.InputName(in), Uses: reads.Read})
			}
			all = reads.Merge(all, untracked)
		}
	}
	// The results count for the paths as they are now, also after --accept. Merge has made these messages for all alone.
	for _, state := range now.Spec.GetProvenance().GetTracking().GetStates() {
		use := reads.FindUse(all, state.GetPath())
		if use.GetStamp() != 0 {
			use.Stamp = state.GetStamp()
		}
	}
	return all
}
