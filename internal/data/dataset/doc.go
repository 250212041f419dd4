// SPDX-License-Identifier: Apache-2.0

// Package dataset describes the records of a map (Map.data), and reads them.
//
// Build reads the data once, where the job is submitted, and makes blobs: the index of files and
// positions, the identities of the records, the layout of the tasks, and copies of a small table. Its
// memory grows with the number of files; with the rows of tables only where it compares them, up to about 100 MiB.
// Open makes a Set of those blobs,
// on a worker or in the coordinator. A Set is immutable; each goroutine reads records with a Reader of
// its own, which blocks on the file system or on S3.
//
// A program may read Parquet and samples itself: Reader.AppendPieces says where its records are, and a ReadServer
// gives it their bytes. With Map.typed the types of the columns, which all records decide, are part of each identity.
//
// If tasks write the table, each record also has a key, which says whose rows it replaces (KeysOf): the values of
// Map.key_columns as text, or else the name of a file or sample, or the cells of a row. Whatever is added to an identity
// (types, Map.index_column, other files) leaves the key as it is.
//
// With Map.file_columns, Build also finds the file that each such cell names, and makes it part of the record's
// identity and size. That takes memory for each cell. A worker's Reader then gives paths in place of those cells.
//
// Files and large tables are read in place. One whose size or modification time is not as listed is an
// error: its identities, and the positions of its records, would be wrong. Errors about the data or the
// job file are *sharding.Error or *table.Error.
package dataset
