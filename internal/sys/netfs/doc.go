// SPDX-License-Identifier: Apache-2.0

// Package netfs knows network file systems, and asks their servers where the kernel would answer from its cache.
//
// An NFS client believes for up to a minute what it has learned about a file or a name. Only opening a file asks
// the server. So after a change on another machine, stat shows the old file, and inotify reports nothing.
//
// Refreshing is done as far as the system allows, and never fails: what it cannot reach is as old as it was before.
// On macOS only folders are refreshed. Calls block for as long as the server takes.
package netfs
