// SPDX-License-Identifier: Apache-2.0

// Package launch is the one way from a job to its start, for `volley run`, `submit` and `wait` and for the Python
// package, which runs those commands. A [Launch] goes through these steps, in this order:
//
//	Load             reads the job files, and chooses the hosts of --on
//	Place            opens the session, with the coordinator where the jobs need it
//	Prepare          finishes the jobs for that coordinator, and sends their large data
//	TakeOver         adopts the job of a killed run that does the same work, or ends it
//	PrepareMachines  creates the pool of --on
//	Plan             says what is reused, what runs again and why, and what is dropped
//	Start            submits the job, or joins a live one that does its work
//	Close            lets machines end, and leaves the tasks of other commands running
//
// A command that does not follow its jobs ends with [Launch.SubmitAll] and [Launch.Detach] in place of Plan and Start. One that only
// waits has nothing to load: it calls [Launch.PlaceForWait] and [Launch.Join].
//
// Nothing here prints. A [Plan] is a value, and what happens on the way is passed to an [Observer]. The findings
// of a job are collected until [Launch.ShowWarnings]. Load, Prepare and SubmitAll refuse a job that has an error among
// them. After Plan the caller does, since it may add its own.
//
// From Plan until Start, the launch holds the folder's lock for submits, so that the same command in another terminal
// joins this job. Start returns when the job is durable. A Launch is not safe for concurrent use.
package launch
