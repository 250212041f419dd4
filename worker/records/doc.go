// SPDX-License-Identifier: Apache-2.0

// Package records follows the records of one task of a map. A record is named by its offset among the
// records of its task.
//
// A [Tracker] knows which records are done, have failed or are unanswered. It reports that in batches, and
// writes it ahead to a file, which is not synced: it survives the death of the worker process, not of the
// machine. [Recover] reads that file.
//
// A [Collector] reads the rows of one process, from results.jsonl and from its socket. A row belongs to the
// record that it numbers, else to the one that has its values, else to the next in order. If different records
// have its values, it is matched by its order among them.
// Its values may stand under another name, if all rows agree on that: see renamedFinder.
// Rows that are matched by order count only if the program writes one for each record: those of a process
// that did not succeed are proposals, until the other processes of the task have had a chance to refute that.
// After an interruption they count only if their values confirm their order.
// A record without a row is done, as for a filter, unless its process has written a line that cannot be read.
//
// A [Search] decides which records each process of a task gets, until the bad ones have run alone.
package records
