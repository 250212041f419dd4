// SPDX-License-Identifier: Apache-2.0

// Package tablefolder keeps the results of a job as one table in a folder or under an s3:// prefix.
//
//	part-17-00000-ABCDEFGH.parquet               rows; never changed once it is there
//	_volley/part-17-00000-ABCDEFGH.parquet.rows  its receipt: the job's name and Owner, its columns, a hash of each row
//
// A receipt is written before its part and removed after it. Only files with a receipt are ever deleted.
//
// One rule covers a kill, additions, changes and a late column. A [Writer] first gets all rows that are done. It keeps
// each part that has the right columns and only such rows, deletes the other parts, and then writes the rows that are
// missing. So a reader may find too few rows while a job runs, but none twice, and one schema.
//
// Those first rows wait in a temporary file, with about 50 bytes of memory each. Later rows cost none.
package tablefolder
