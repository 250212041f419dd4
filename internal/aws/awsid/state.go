// SPDX-License-Identifier: Apache-2.0

package awsid

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// State returns what AWS Batch calls the state of a job or task. The parent of an array is PENDING until it has
// ended. A task with limits waits for its permits on a worker, whereas in AWS Batch a job waits for
// consumable resources as RUNNABLE.
func State(s volleyv1.JobState, arrayParent, hasLimits bool) volleyv1.JobState {
	switch {
	case arrayParent && s != volleyv1.JobState_JOB_STATE_SUCCEEDED && s != volleyv1.JobState_JOB_STATE_FAILED:
		return volleyv1.JobState_JOB_STATE_PENDING
	case hasLimits && s == volleyv1.JobState_JOB_STATE_STARTING:
		return volleyv1.JobState_JOB_STATE_RUNNABLE
	}
	return s
}
