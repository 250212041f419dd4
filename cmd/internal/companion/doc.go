// SPDX-License-Identifier: Apache-2.0

// Package companion is the process of a companion task: Volley's own program, which a worker runs with the user,
// `env` and secrets of a job, so that it can read or write that user's paths when the client has gone.
//
// The coordinator's state makes a hidden job for it (coordinator/state/companion.go). Its calls go through the worker
// (package apirelay) and count as the owner's while its lease holds (auth.CompanionGate).
//
// It has no credential of the cluster. The worker relays only calls that read jobs, flows, results and outputs, store
// files, declare the job's table complete, or finish the specification of a job that has waited for another. It also gets
// the node's proxy variables that hold no password. Its job is not listed, takes no slot or quota, and is deleted with the
// job that it serves.
//
// A command stands in for a companion that cannot reach the folder of a table, with [PublishParts].
//
// # Tables
//
// The writer of a table takes the next job number, and runs outside the job's image. With s3:// it takes the
// submitter's credentials, or the worker's, and asks the worker for newer ones when they are refused. Below a sticky
// folder it needs a subfolder that it can create. It writes a part for each 64 MiB
// of JSON, or when rows have waited: a few seconds at first, and five minutes later on. It waits two minutes for an S3
// server that is away. Jobs of one user and folder write one after the other, and a job ends when its table is complete.
// After a cancel, a running writer still adds the finished rows; a cancel after the tasks have ended stops it. Neither the
// key `results` nor the parts count for reuse. A project that is moved, cloned or run on a cluster still owns its table.
//
// With `writer: tasks`, the submit makes the folder, so a missing bucket or another job's table is refused before any task
// starts. At the end the table has the rows of all done records, even if others have failed. A table without rows has one
// empty column, and a job without any done record changes nothing. A part that is deleted meanwhile fails the job at its
// end.
package companion
