// SPDX-License-Identifier: Apache-2.0

// Package companion is the process of a companion task: Volley's own program, which a worker runs with the user,
// `env` and secrets of a job, so that it can read or write that user's paths when the client has gone.
//
// The coordinator's state makes a hidden job for it (coordinator/state/companion.go). Its calls go through the worker
// (package apirelay) and count as the owner's while its lease holds (auth.CompanionGate).
//
// A command stands in for a companion that cannot reach the folder of a table, with [PublishParts].
package companion
