// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/inputdiff"
	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// InheritReads returns ReadTracking.inherited for a new job. That job may outlive those whose results it takes, and
// is then judged in their place.
func InheritReads(now *Job, earlier []*Job, verdicts []Verdict) (all *volleyv1.Reads) {
	isMerged := map[*inputdiff.Diff]bool{}
	for i, j := range earlier {
		mayHaveCheckpoints := j.Started != Never && j.Spec.GetCheckpoint() != nil
		hasWork := j.HasResults || mayHaveCheckpoints
		if !verdicts[i].Same || !hasWork {
			continue
		}
		for _, record := range j.Reads {
			all = reads.Merge(all, record)
		}
		if inputs := now.diffFrom(j); len(j.Reads) == 0 && !isMerged[inputs] {
			isMerged[inputs] = true
			all = reads.Merge(all, assumeReads(j.Spec))
		}
	}
	// The results count for the paths as they are now, also after --accept. Merge has made these messages for all alone.
	for _, state := range now.Spec.GetProvenance().GetTracking().GetStates() {
		use := reads.FindUse(all, state.GetPath())
		if use.GetStamp() != 0 {
			use.Stamp = state.GetStamp()
			use.EntriesStamp = state.GetEntriesStamp()
		}
	}
	return all
}

// assumeReads is for a job that was not tracked. It had no extra files, and may have read all others.
func assumeReads(spec *volleyv1.JobSpec) *volleyv1.Reads {
	record := &volleyv1.Reads{Gaps: reads.LookupsUnknown}
	for _, in := range spec.GetInputs() {
		if name := sharding.InputName(in); !litter.IsIn(name) {
			record.Paths = append(record.Paths, &volleyv1.PathUse{Path: name, Uses: reads.Read})
		}
	}
	return record
}
