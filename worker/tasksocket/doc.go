// SPDX-License-Identifier: Apache-2.0

// Package tasksocket serves VOLLEY_SOCKET, the unix socket on which a running task talks to its worker. A
// task writes lines of JSON to report results and metrics (package selfreport) and the rows of records
// (package records), to take permits (package limit) and to commit a checkpoint (package saver).
// A rank of a multi-node job also starts programs on other nodes through it, and a warm program takes
// records (package warm).
//
// Each slot has one [Socket] for all its tasks. [Socket.End] returns everything that the task wrote before
// its processes ended. The lines of a task that can outlive the agent are also written to a file, where
// the next agent finds them.
package tasksocket
