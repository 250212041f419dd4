// SPDX-License-Identifier: Apache-2.0

package state

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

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
