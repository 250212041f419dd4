// SPDX-License-Identifier: Apache-2.0

// Package submit is the one way from a job file, a command or a definition to a job: [Loader.Load], then
// [Submitter.Prepare], then Plan, Submit, SubmitOrJoin or Register.
//
// It prints nothing: warnings are values. A coordinator's error about a field comes back with its position in
// the job file. A job is durable when Submit returns. Nothing here is safe for concurrent use.
package submit
