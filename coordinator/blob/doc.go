// SPDX-License-Identifier: Apache-2.0

// Package blob stores the input files and outputs of jobs, and packed task results, in a
// directory of the coordinator, by the SHA-256 of their content.
//
// A blob exists completely or not at all: it is written to a temporary file,
// hashed on the way, synced, and renamed. Storing the same content twice is no
// error, even concurrently. Once Commit has returned, the blob survives a power
// cut.
//
// A blob is hashed again at its first use after Open. One of 64 MiB or more is
// hashed before it is first read, and otherwise once a day. A damaged blob is
// removed and counts as missing: a coordinator of a cluster fetches it from the
// others, and a standalone one gets it with the next submit of the job.
//
// A blob's age is the time since it was stored or passed to Keep. RemoveBefore
// removes only old blobs, so that the files of a job that is about to be
// submitted are not removed before it references them.
//
// All methods are safe for concurrent use and block on the disk.
package blob
