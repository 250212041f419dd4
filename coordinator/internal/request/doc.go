// SPDX-License-Identifier: Apache-2.0

// Package request has what every call of a client needs: who calls and what they may do, which job an
// id means, and how a refusal is worded. Package api and the packages below it share it, so that an
// id or a right means the same in all of them.
//
// Schedules and flows store whose job a name means, so that no other job is mistaken for it, not even after a restore
// (BindScheduleNames, BindFlowNames in named_jobs.go). Among the jobs of one name, a submit for a day means the job of
// the same run (findJobOfSameRun in named_runs.go).
//
// The View functions block until the engine has answered or the context ends. Their callback runs in
// the engine's goroutine: it copies what it needs, keeps no pointer into the state, and does not
// block. Access is checked in the view that resolves the job, since a name may mean another job in
// the next one.
//
// Errors are gRPC statuses with a message for users. A user's text in them goes through [Clip].
package request
