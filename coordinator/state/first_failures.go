// SPDX-License-Identifier: Apache-2.0

package state

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// FirstFailures stops after so many failed tasks, or blocks of tasks.
const (
	maxFirstFailures  = 32
	maxSearchedBlocks = 64
)

// FirstFailures is a sample of Job.Failures whose cost does not grow with the job. It has a group for each task, and only
// tasks that had an attempt.
func FirstFailures(j *Job) (list []*volleyv1.FailureGroup) {
	for base := range min(j.Size>>chunkBits+1, maxSearchedBlocks) {
		c := j.chunks[base]
		if c == nil {
			continue
		}
		for k := range c.recs {
			if uint64(len(list)) == min(j.failed, maxFirstFailures) {
				return list
			}
			r := &c.recs[k]
			if r.phase() != phaseFailed {
				continue
			}
			g := &volleyv1.FailureGroup{Count: 1, StatusReason: j.reasons[r.reason].status, Reason: j.reasons[r.reason].detail, Examples: []uint64{j.IndexAt(base<<chunkBits + uint64(k))}}
			if r.exit != noExit {
				g.ExitCode = new(int32(r.exit))
			}
			list = append(list, g)
		}
	}
	return list
}

// WasStoppedOnRequest reports whether a job was cancelled or terminated, other than for its own failures.
func WasStoppedOnRequest(j *Job) bool {
	hasStoppedItself := wasEndedByMaxFailures(j) || (j.companionError != "" && j.cancelReason == j.companionError)
	return j.cancel && !hasStoppedItself
}
