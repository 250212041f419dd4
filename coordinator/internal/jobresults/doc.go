// SPDX-License-Identifier: Apache-2.0

// Package jobresults reads what the tasks and records of a job have reported, wherever it is kept: in
// the state, in blobs, or in the rows of earlier jobs. Listings and the planner share it, so that both
// count the same records as done.
//
// Results move from the state into blobs to keep memory and snapshots small. A blob is durable, in a
// cluster on a majority, before the journal refers to it.
//
// A view reads a bounded number of blocks or rows, and blobs are read outside of views. A reading of a
// live job is therefore no snapshot: a task that ends meanwhile may be missing, but none that has
// failed counts as done. Callers check access; this package does not.
package jobresults
