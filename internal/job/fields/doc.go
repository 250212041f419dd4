// SPDX-License-Identifier: Apache-2.0

// Package fields classifies each field of a job, in the one table of table.go: its format, which programs have to know
// it, whether strangers see it, and whether it counts for identity and for a takeover. A new field is one row there, and
// a test fails until it has one.
//
// The client asks [NeedOfCoordinator] before it sends a job, the scheduler [NeedOfWorker] through package workerneed,
// the API [IsPublic], and a run that meets a live job [DifferingSettings].
//
// Two columns repeat what must stay elsewhere, and tests hold them equal. The format is also the option since_format
// of the protobuf files, by which the journal stamps its entries. Identities are encoded by hand in package sharding,
// because stored results depend on every bit of them.
//
// All functions are pure, and safe for concurrent use. The first call indexes the table.
package fields
