// SPDX-License-Identifier: Apache-2.0

// Package histories plays seeded random histories on a real cluster, and compares it with a simple model after each action.
//
// Two users have three projects, whose jobs, schedules and flows all have the same names. They train with checkpoints,
// hand on outputs, write one table, delete and pin. The operator restarts, backs up, restores, changes groups, and lets
// jobs age. Each job has a word of its own in its command, its secret and its input file, so whatever it prints or keeps
// shows whose these were. In the end everything is deleted, and no file of a job may be left.
//
// The test uses only the command line, so it can judge another version:
//
//	go test ./test/histories -v -args -seed 7 -seeds 1 -program /path/to/volley -without pin,restore
//
// A seed decides the actions, not the timing of the processes.
package histories
