// SPDX-License-Identifier: Apache-2.0

// Package queuelimits applies a queue's defaults and maxima for time, memory and disk to a job.
//
// The coordinator writes the values into the spec when it accepts the job, so that scheduler and workers need not know
// where they come from. It marks them, and whatever compares or copies a stored job takes it [AsSubmitted].
//
// A flow gets nothing: each of its steps does, when it becomes a job. All functions are pure.
package queuelimits
