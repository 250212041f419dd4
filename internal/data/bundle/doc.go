// SPDX-License-Identifier: Apache-2.0

// Package bundle takes files of any size and number to machines that lack them.
//
// [Cut] describes the files as chunks of a few MiB, and copies nothing. A chunk is a piece of a large file, or many
// small files. Where a chunk ends depends on its own files, so a changed file leaves the other chunks as they were.
// Each chunk and the [Index] are blobs: a transfer that was cut continues with the blobs that are missing.
//
// The submitter uploads the blobs, or lends them to the coordinator of its own folder ([Lend]). A node uses the files
// in place if it has them ([Index.IsInPlace]). Otherwise it gets them all ([Extract]), or only the chunks that it reads
// ([Reader]). Hosts keep the data for the next run, with package hostcache.
//
// A chunk is hashed by Cut, and by whoever receives it. The exception is the coordinator of a folder on a host, and the
// workers that can read its disk. They all act for the submitter, and compare a checksum of the bytes that Cut has hashed.
//
// Symbolic links are followed, so a bundle has only files and directories. Functions block on the disk and on their
// [Source]. All exported types are safe for concurrent use.
package bundle
