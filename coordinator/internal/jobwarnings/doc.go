// SPDX-License-Identifier: Apache-2.0

// Package jobwarnings gathers Job.warnings: the one list that commands, JSON, Python, the console and notifications show.
//
// A [Collector] reads the state, so it is used inside a view. The [List] that it returns may be kept, and completed outside.
// Each finding of a flow is judged by the rules that its step has in that flow, also if the step's job is of an earlier run.
// Callers hide the list from those who may not read the job, and mask its secrets with [Mask].
package jobwarnings
