// SPDX-License-Identifier: Apache-2.0

// Package jobwarnings makes the one list of a stored job's warnings that run, wait, show and why print: those of the
// coordinator, and those that take the user's files or a look at the job's tasks.
//
// [Reader.Read] blocks on calls to the coordinator, and on the folder of the job's table. A check whose call fails finds
// nothing, since the list is of use without it. A Reader is safe for concurrent use.
package jobwarnings
