// SPDX-License-Identifier: Apache-2.0

// Package schedules fires the schedules of the state, on the leader.
//
// The driver keeps nothing but the time at which to look at each schedule again. It then reads the schedule, decides
// one change (decideDueTimes in decide.go), and journals it; a job and its firing are one entry. The state refuses a
// change whose schedule has changed since it was read, or whose time has fired (checkChange in
// coordinator/state/schedule_table.go), so neither a new leader nor a user's call at the same moment makes a time fire
// twice.
//
// All runs that must wait share the schedule's queue in the state: those of overlap "queue", the successor of a
// replaced run, missed runs that are made up for, and a backfill. So do the runs that wait for the success of the one
// before. A rerun or continuation has its job at once, which the state holds back. It becomes the last attempt of its
// run (recordAttempt in coordinator/state/run_attempts.go).
package schedules
