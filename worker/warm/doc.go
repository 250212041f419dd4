// SPDX-License-Identifier: Apache-2.0

// Package warm gives the records of a map to a warm program, which is started once and serves many tasks,
// and takes its rows back. It starts no process: package executor does.
//
// # Protocol
//
// Lines of JSON on VOLLEY_SOCKET. The program asks, and the worker answers each "next" with one line:
//
//	program  {"next": 256}                                    it is ready for up to 256 records
//	worker   {"first": 17, "records": [{"text": "…"}, …]}     at least one, with the ids 17, 18 …; or {"end": true}
//	program  {"first": 17, "rows": [{"label": "cat"}, …], "next": 256}      a row for each record of that batch
//	program  {"done": [[17, {"label": "cat"}], [18, null, "why it failed"]]}      or some records, by their ids
//
// Batches have no id for each record: reading and writing those takes a third of the time of a fast program.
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
