// SPDX-License-Identifier: Apache-2.0

// Package api implements the gRPC services for clients on top of the engine's
// commands and views. It has no durable state, only caches of points and plans.
//
// Every response is durable: commands are answered after their batch is
// committed, and reads wait for any batch that they may have seen part of (see
// package engine).
//
// Work that grows with the number of points, such as rendering parameters or comparing
// with earlier jobs, runs in the call's goroutine and not in the engine's.
//
// # Blocking
//
// Every call blocks until the engine has answered or its context ends. Each
// view reads a bounded number of rows, blocks or jobs, and the engine does other
// work in between, so a listing of 10^8 tasks is not a snapshot. A call resolves
// its job once. A page token names the job that the listing began with, because
// the job's name may mean another one by then.
//
// The watchers of one job share a topic, which reads the job for all of them: at
// the shortest interval that any asked for, and at once when the job has ended.
// Readings are numbered in the order of the views, so no watcher sees an older
// one after a newer.
//
// # Names
//
// Wherever a job id is expected, a job's name is accepted too. It means the
// newest job of that name, and the caller's own before any other.
//
// # Indexes
//
// An array may have its own indexes (JobSpec.array_indexes). Everything that crosses the
// public API has those: Child.index, references such as 17:3, bounds such as first_index,
// events, and sentences. So clients print and send what they get. The state, the journal,
// workers and what they store know a task by its position, which counts from 0.
//
// In the coordinator, a bare number is therefore a position, and a message of the API has
// the index from the moment it is made. Indexes come in through request.LookupJob, and go
// out through state.Job.IndexAt and TaskID. Only the fields that say where something is
// stored have positions: Child.stored_position, TaskPlace, ReusedTasks and CheckpointSource.
//
// # Ownership
//
// Package auth decides by role who may make a call. What a caller may do with
// one job is decided by request.Caller.AccessTo, in the view that resolves the
// job. A call that reads or changes a job uses request.ViewJobFor; one that everybody
// may make passes its response through redact, which keeps only publicFields.
// Access is checked when a call begins, so a stream outlasts a change of policy.
// Results are reused from the caller's own jobs only, and blobGuard keeps the
// files of others from being named by their digest. Secrets are masked in the texts of a response on its way out: see
// secret_mask.go.
//
// # Errors
//
// Errors are gRPC statuses with a message for users: the field, the value, and
// what to do.
package api
