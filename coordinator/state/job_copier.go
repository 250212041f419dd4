// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxCopiedParts bounds the chunks, leases, reasons, dependents and runs of tasks of a job that is copied, and so the
// time of a copy to some tens of microseconds.
const maxCopiedParts = 2048

// copiedEpoch is the epoch of a chunk that a copy shares: it is no job's, so the next write clones the chunk.
const copiedEpoch = math.MaxUint64

// JobCopier makes copies of the jobs of one state. A copy says what the state says until State.ChangedJobs names
// its job, or until an entry that OutdatesCopies. Such an entry needs a new JobCopier too. The zero value is ready.
type JobCopier struct {
	nodeNames []string // shared by all copies
}

// OutdatesCopies reports whether an entry may change what copies hold beside their jobs.
func OutdatesCopies(e *journalv1.Entry) bool {
	return e.GetWorkerHello() != nil || e.GetSharePolicyPut() != nil
}

// Copy returns nil for a job that does not exist, that is too large, or whose description needs other jobs.
func (c *JobCopier) Copy(s *State, job uint64) *BriefJob {
	j := s.Job(job)
	if j == nil || j.records != nil || j.skipped > 0 || len(j.origins) > 0 ||
		len(j.chunks)+j.leases.Len()+len(j.reasons)+len(j.dependents)+j.ready.Runs()+j.cancelled.Runs()+j.depFailed.Runs()+j.killing.Runs()+j.otherReasons.terminatedRuns() > maxCopiedParts {
		return nil
	}
	if c.nodeNames == nil {
		c.nodeNames = make([]string, len(s.workers.byNum))
		for num, w := range s.workers.byNum {
			if w != nil {
				c.nodeNames[num] = w.Name()
			}
		}
	}
	for _, chunk := range j.chunks {
		if chunk.epoch == uint32(s.jobs.epoch) { // others are shared already, and are not written to
			chunk.epoch = copiedEpoch & math.MaxUint32
		}
	}
	b := &BriefJob{Job: j.clone(copiedEpoch), Open: s.shares.Policy().GetOpen(), nodeNames: c.nodeNames}
	if j.leased > j.running {
		b.imageIDs = s.ImageIDs(j)
	}
	if j.multiNode != nil || j.pending() > 0 {
		b.leased = new(sharding.Set)
		for id := range j.leases.all() {
			for r := range s.leases.byID[id].remaining.Ranges() {
				b.leased.AddRange(r.First, r.Count)
			}
		}
	}
	return b
}
