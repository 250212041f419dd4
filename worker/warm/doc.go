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
// A program may ask ahead, open several connections, and answer in any order or in part. It must go on with what it
// holds while it waits for more: after a crash, and at the end of the job, nothing comes before that is answered.
// After a wrong line it gets {"error": "…"}, and is treated as if it had crashed.
//
// A program that cannot open a socket reads one record a line from its standard input, and prints one row a
// line: see [Pipes].
//
// # Version 2
//
// A worker that sets [ProtocolVariable] also takes these lines. Ids come as pairs of a first id and a count.
//
//	program  {"split": {"first": 17, "error": "why"}}    what it holds of that batch comes again in halves; a batch of one fails
//	program  {"next": 256, "references": true}           it can read [Pieces]; with "values": true it gets "records" too
//	worker   {"first": 17, "count": 256, "pieces": […]}  or only "records", if the queue has no Pieces; see also [NamedFiles]
//	program  {"times": {"reading": 0.1, "model": 9}}     seconds since the last such line: see [StageTimes]
//
// Rows may then have lists of float32 in the packed form of rows.UnpackFloats.
//
// With [Session.StagePart] the program gives no rows, but writes them to Parquet files, its parts:
//
//	program  {"computed": [17, 256]}                     their rows are in its open part
//	worker   {"flush": true}                             unasked, where "computed" came: close the part, if one is open
//	program  {"part": {"path": "/…", "records": [17, 256], "rows": [2, 0, …]}}    closed; without "rows", one for each
//
// With [FilesVariable], an ask for "references" may have "files": true, and then gets pieces for small local files too.
//
// With [WarningsVariable], a line with "computed" may have a "warning", a text for the summary of the job.
//
// With [AgainVariable], a program that repeats records by itself says so first, and waits for the reply. Their requests
// then get the answers of the last try. If it names the error, the reply may be false, and it fails them instead:
//
//	program  {"again": [17, 256], "after": "KeyError: 1"}
//	worker   {"again": true}
//
// With [WritersVariable], a program says before an answer that files are whole only when it has exited: see [Writers].
// The last of its tasks then ends only after its exit, and fails if that does:
//
//	program  {"leftOpen": true, "writesLater": false}
//
// Members may share a line, and apply in the order times, rows, done, computed, split, part, again, next.
//
// A record is held, then computed, then being staged, and only then done. When a process ends, what it held is suspect,
// and is handed out alone until it is computed. What it had computed is merely lost, and runs again after the suspects.
// Then the session asks for a part, so that many bad records do not cost the same good ones again and again.
//
// # Spoilt processes
//
// A process may fail every record after a bad one. So with [Session.Replacements], failures that follow a failure count
// only once a later record has succeeded. If too many come first, or no record is left, a new process tries them,
// except for those that would pay again: see [Sparer].
//
// Replacements do not apply to [Pipes] and crawls, whose processes have one task at a time.
//
// # Structure
//
// A [Queue] has the records of one task, and outlives the processes that crash on them. A [Session] belongs to one
// process, gives the ids, and serves any number of queues: a batch or a part may have records of several. Records and
// rows pass on the goroutine that reads the connection, without an allocation. Rows are flushed before further records
// are handed out. Fetching and staging wait for the network, so they have goroutines of their own, and hold no lock.
package warm
