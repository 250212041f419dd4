// SPDX-License-Identifier: Apache-2.0

// Package taskclient is the task's side of the JSON line protocol on VOLLEY_SOCKET: it asks the
// task's worker for permits and checkpoints.
//
// Calls block until the worker replies or their context ends.
package taskclient
