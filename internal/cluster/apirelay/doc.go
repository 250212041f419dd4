// SPDX-License-Identifier: Apache-2.0

// Package apirelay carries the API calls of a companion task over VOLLEY_SOCKET. The worker repeats them on its own
// connection, marked with the task's lease, so the task has no credential.
//
// The task sends one line, the worker answers with a newline, and from then on the connection speaks gRPC.
package apirelay
