// SPDX-License-Identifier: Apache-2.0

// Package causes derives why a task, a job, a step or a flow has failed from what the state holds. Each layer fills in
// its own fields of a volleyv1.Cause, and leaves the wording to package failure.
//
// Nothing is journaled for it, so jobs of older versions have causes too. The reasons of attempts stay the sentences
// that workers write, because retry rules match them; package why takes them apart.
//
// A Finder is used inside a view of the state. Its causes belong to the caller, have the job's secrets masked, and
// quote nothing of a job that the caller may not read.
package causes
