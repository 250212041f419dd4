// SPDX-License-Identifier: Apache-2.0

// Package systemd talks to the service manager.
//
// # Notifications
//
// A server says that it serves, that it starts itself anew, that it stops (sd_notify). A unit of
// Type=notify is started when the server says so, and what is ordered after it
// finds it ready; with Type=simple a port that is taken would look like a start.
//
// A message is one datagram to the socket that NOTIFY_SOCKET names. Without the variable, which is
// everywhere but under systemd, these functions do nothing. They do not block for longer than the
// manager's socket buffer is full, which holds hundreds of messages, and their errors should only be
// logged.
//
// # Scopes
//
// [LeaveService] gives a process that outlives the main process of its service a unit of its own.
// [LeaveLogin] gives cgroups to a process that a user has started from a shell, as rootless Podman gets them.
// Both and [Scope.CopyLimits] block until systemd has answered or their context ends, and keep no
// connection. `make systemd-vm` runs them against a real systemd.
package systemd
