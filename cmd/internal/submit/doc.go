// SPDX-License-Identifier: Apache-2.0

// Package submit turns a job file, a command or a definition into what a coordinator takes: [Loader.Load], then
// [Submitter.Prepare], then Plan, Submit, Schedule or Register. Package launch decides where and when.
//
// A spec that depends on what other jobs make is deferred. Prepare finishes it if they have ended. Otherwise it is
// submitted as it is, and a companion task calls [Complete] when they have. Both run the steps of finishSpec. The job
// keeps its id (completeDeferred in coordinator/state/job_lifecycle.go). This is how a map gets the records that a
// dependency makes, and a sweep the best points of one.
//
// The steps of a flow are loaded and uploaded with it, and never finished here: the coordinator submits them.
//
// What is found on the way is stored in the spec of the job or the step, whatever its rules say. [Job.Findings] has it
// after those rules, and an error among them refuses the job with a [WarningsError].
//
// It prints nothing. A coordinator's error about a field comes back with its position in
// the job file. A job is durable when Submit returns. Nothing here is safe for concurrent use.
package submit
