// SPDX-License-Identifier: Apache-2.0

// Package warm gives the records of a map to a warm program, which is started once and serves many tasks,
// and takes its rows back. It starts no process: package executor does.
//
// # Protocol
//
// Lines of JSON on VOLLEY_SOCKET. The program asks, and the worker answers each "next" with one line:
//
//	program  {"next": 256}                           it is ready for up to 256 records
//	worker   {"items": [[17, {"text": "…"}], …]}     at least one, each with an id; or {"end": true}
//	program  {"done": [[17, {"label": "cat"}], [18, null, "why it failed"]], "next": 256}
//
// A program may ask ahead, open several connections, and answer in any order or in part. It must answer
// what it holds before it waits for more: the records of the next task come when this one is complete.
// After a wrong line it gets {"error": "…"}, and is treated as if it had crashed.
//
// A program that cannot open a socket reads one record a line from its standard input, and prints one row a
// line: see [Pipes].
//
// # Parts
//
// A [Queue] has the records of one task, and outlives the processes that crash on them. A [Session] belongs
// to one process, and outlives tasks. Records and rows pass on the goroutine that reads the connection,
// without an allocation. Rows are flushed before further records are handed out.
package warm
