// SPDX-License-Identifier: Apache-2.0

// Package systemd tells the service manager what state a server is in: that it
// serves, that it starts itself anew, that it stops (sd_notify). A unit of
// Type=notify is started when the server says so, and what is ordered after it
// finds it ready; with Type=simple a port that is taken would look like a start.
//
// A message is one datagram to the socket that NOTIFY_SOCKET names. Without the variable, which is
// everywhere but under systemd, all functions do nothing. They do not block for longer than the
// manager's socket buffer is full, which holds hundreds of messages, and their errors should only be
// logged.
//
// It is sixty lines and not a library: the protocol is a datagram.
package systemd
