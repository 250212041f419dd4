// SPDX-License-Identifier: Apache-2.0

// Package grower finds the new records in the rows of maps with Map.grow, and adds them to their jobs.
//
// It runs on the leader, with a goroutine for each such job. That reads each row once, outside of the
// engine, and journals only the records that are new. The state ends no job whose rows are unread.
//
// What it knows beside the state (identities, depths, links) is in memory only, and follows from the job's
// records and rows. A new leader reads them all again, and so does this one after an error. An entry names
// the size of the job, so that one which is late or repeated adds nothing.
//
// In the same way it draws the points of adaptive sweeps, with package sampler, whenever state.PointsWanted asks for some,
// and journals them (drawWantedPoints in adaptive_sweep.go).
//
// A map whose source is still being listed grows by its client's calls. The grower only ends it if those have stopped
// (watchListing in listing_watch.go).
package grower
