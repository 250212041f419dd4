// SPDX-License-Identifier: Apache-2.0

// Package table reads the records of a file: lines, CSV, TSV, JSON lines, a JSON
// list of objects, Parquet, or the samples of a WebDataset shard, plain or
// compressed with gzip or zstd. [ReadSheet] turns a sheet of an Excel workbook
// into JSON lines, in memory.
//
// [Open] detects what the name and the options leave open, and keeps it in a
// [Dialect]. That can be stored: [Reopen] finds the same records with it, also
// from a [Reader.Mark] on, and [Dialect.Fields] takes a record apart. Records
// are UTF-8 and valid; what cannot be read right is an [Error] with file and
// line. Memory grows with the longest record ([MaxRecord]) and not with the
// file; for Parquet with the columns' pages and the footer.
//
// A Reader is for one goroutine. A Dialect is immutable.
package table
