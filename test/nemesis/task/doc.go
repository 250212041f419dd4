// SPDX-License-Identifier: Apache-2.0

// Task is what runs in the cluster of package nemesis: it notes that it has
// started, sleeps for 5 to 50 ms, notes that it ends, and ends.
//
//	task DIR plain|retry|fail|spare SEED
//
// The notes are lines of DIR/NODE.log, one write each, so that what has run is
// counted by nobody who could be wrong about it:
//
//	S JOB INDEX ATTEMPT LEASE NANOSECONDS
//	E JOB INDEX ATTEMPT LEASE NANOSECONDS EXIT
//
// Time is that of the boot clock, which all namespaces of a machine share. Every
// tenth index of a job fails: of kind retry in its first attempt, of kind fail in
// each. It blocks for the time of its sleep.
//
//	task gate|held ADDRESS PORT
//
// sends a datagram and ends, or holds a connection for 1 to 10 s.
package main
