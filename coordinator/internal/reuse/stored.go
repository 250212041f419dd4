// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"slices"

	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CompareStored is Compare for a job that was submitted before. It asks whether the jobs have run the same program on the
// same data, so it does not count that files were overwritten, and a change for some tasks is one for all.
func CompareStored(now *Job, earlier []*Job) []Verdict {
	now.Spec = withStatesSeenByTasks(now)
	now.Setups = nil // no node is asked: what both jobs have recorded is compared below
	c := newComparer(now, earlier, earlier)
	verdicts := make([]Verdict, len(earlier))
	for i, j := range earlier {
		v := c.judge(j)
		for _, stale := range v.Stale {
			if !stale.IsNewPath {
				v.Changes = append(v.Changes, stale.Reason)
				v.Same = false
			}
		}
		if fact := findOtherSoftware(j, now); fact != nil && !v.Accepted {
			v.NodeChange = describeNodeChange(j, fact)
			v.Same = false
		}
		verdicts[i] = v
	}
	return verdicts
}

// withStatesSeenByTasks adds the states in which the job's tasks have read files in place. Its client has looked only at
// those that the jobs it could reuse had read.
func withStatesSeenByTasks(j *Job) *volleyv1.JobSpec {
	if j.Spec.GetProvenance().GetTracking() == nil {
		return j.Spec
	}
	tracking := inputtree.ShallowCopy(j.Spec.GetProvenance().GetTracking())
	tracking.States = slices.Clip(tracking.GetStates())
	isKnown := map[string]bool{}
	for _, state := range tracking.GetStates() {
		isKnown[state.GetPath()] = true
	}
	for _, use := range reads.MergeAll(j.Reads).GetPaths() {
		isOnlyRead := use.GetUses()&(reads.Read|reads.Written) == reads.Read
		if isOnlyRead && use.GetStamp() > reads.Varies && !isKnown[use.GetPath()] {
			tracking.States = append(tracking.States, &volleyv1.PathState{Path: use.GetPath(), Stamp: use.GetStamp(), EntriesStamp: use.GetEntriesStamp()})
		}
	}
	spec := inputtree.ShallowCopy(j.Spec)
	spec.Provenance = inputtree.ShallowCopy(spec.GetProvenance())
	spec.Provenance.Tracking = tracking
	return spec
}

// findOtherSoftware returns a Python or a module that the nodes of a job had, and those of another only in other versions.
func findOtherSoftware(j, other *Job) *volleyv1.NodeFact {
	theirs := other.listNodeFacts()
	for _, f := range j.listNodeFacts() {
		isSame := func(their *volleyv1.NodeFact) bool {
			return their.GetKind() == f.GetKind() && their.GetName() == f.GetName() && their.GetValue() == f.GetValue()
		}
		if isSoftware(f) && nodefacts.FindCounterpart(theirs, f) != nil && !slices.ContainsFunc(theirs, isSame) {
			return f
		}
	}
	return nil
}

func (j *Job) listNodeFacts() []*volleyv1.NodeFact {
	return slices.Concat(j.NodeFacts, j.inheritedFacts())
}
