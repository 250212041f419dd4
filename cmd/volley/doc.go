// SPDX-License-Identifier: Apache-2.0

// Command volley is the client, the coordinator and the worker of Volley.
//
// Each command has a file named after it. Errors become exit statuses only in exit.go.
//
// The first SIGINT or SIGTERM asks the command to stop: `run` terminates its job and keeps the
// finished results, and servers release their work. The second one ends the process at once. The
// exit status is 130, but 0 for a server that has stopped cleanly.
package main
