// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TaskArena holds nothing.
//
// Deprecated: [BriefJob.DescribeTask] needs none.
type TaskArena struct{}

// Reset does nothing.
func (*TaskArena) Reset() {}

// Task describes task i.
//
// Deprecated: Use [BriefJob.DescribeTask].
func (b *BriefJob) Task(i uint64, _ *TaskArena, _ int) *volleyv1.Child { return b.DescribeTask(i) }

// GPUListWarning is the sentence of WarnOfGPUList, or "".
//
// Deprecated: Use WarnOfGPUList.
func GPUListWarning(st *State, j *Job) string { return finding.Sentence(WarnOfGPUList(st, j)) }

// FailingHostRemarks has the sentences of WarnOfFailingHosts.
//
// Deprecated: Use WarnOfFailingHosts.
func FailingHostRemarks(s *State, j *Job) []*volleyv1.FailureGroup {
	return RemarksOnJob(WarnOfFailingHosts(s, j))
}
