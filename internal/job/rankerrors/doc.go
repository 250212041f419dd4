// SPDX-License-Identifier: Apache-2.0

// Package rankerrors reads the errors of all ranks of a failed attempt, for commands, messages and the console.
//
// The coordinator knows only which rank has exited first, and that decides the job's status and its retries. The cause is
// often in the output of another rank, which was slower to exit. Package failure has the rules that order the errors.
//
// Calls block until their context ends at most. They do without whatever cannot be read.
package rankerrors
