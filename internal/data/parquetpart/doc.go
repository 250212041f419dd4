// SPDX-License-Identifier: Apache-2.0

// Package parquetpart copies rows between Parquet files, and keeps their types as pyarrow, pandas and DuckDB see them.
//
// [Part.Rewrite] writes a file again with fewer rows, or with the wider types of a [CommonSchema]. Row groups that do not
// change are copied as bytes, unless they have encodings that some common reader refuses. A [RowReader] and a [Writer] move
// single rows, in any order. A [Merger] puts the row groups of several files into one, whose footer lists them as members.
//
// Footers, encodings and codecs are those of parquet-go. Its readers and writers are not used: they drop types such
// as float16, take 24 bytes for each element of an array, and decode a page at once, which may have 10⁸ elements of masks.
// Here memory holds a row, an encoded page of each column, and the compressed row group that is being written.
//
// Types that Parquet lacks, such as lists of a fixed size and time zones, are in the footer's key ARROW:schema.
//
// A Schema is never changed. Nothing else is safe for concurrent use.
package parquetpart
