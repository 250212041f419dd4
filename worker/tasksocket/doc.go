// SPDX-License-Identifier: Apache-2.0

// Package tasksocket serves VOLLEY_SOCKET, the unix socket on which a running task talks to its worker
// in lines of JSON.
//
// Each slot has one [Socket] for all its tasks. [Socket.End] returns everything that the task wrote before
// its processes ended. The lines of a task that can outlive the agent are also written to a file, where
// the next agent finds them.
package tasksocket
