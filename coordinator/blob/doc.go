// SPDX-License-Identifier: Apache-2.0

// Package blob stores the input files and outputs of jobs, and packed task results, in a
// directory of the coordinator, by the SHA-256 of their content.
//
// A blob exists completely or not at all: it is written to a temporary file,
// hashed on the way, synced, and renamed. Storing the same content twice is no
// error, even concurrently. Once Commit has returned, the blob survives a power
// cut.
//
// # Packs
//
// The blobs of a [Batch] that have at most 256 KiB share a pack file, and so one sync. Every other blob is a file that
// is named by its digest. A pack ends with a sorted index (see pack.go). The indexes are read when a blob is first
// looked for in them, and they take 58 bytes for each blob. Eight packs of a similar size are merged into one, up to
// 16 MiB, so the number of packs grows with the bytes and not with the number of batches (mergeSmall in pack_set.go).
//
// The blobs in a pack never change. To remove one, the rest is copied to a pack with a new name, which is durable
// before the old one is deleted. So the content and its space are gone at once, and a kill or a copy of the directory
// leaves at worst a blob in two places. Remove many blobs with one call.
//
// # Damage
//
// A blob is verified when it is read, and not when it is only named, as by Has and Keep. It is compared with the CRC-32
// that was noted when it was hashed, in the index of its pack or with package blobsum. Without such a note, the first
// read hashes it. A damaged blob is removed and counts as missing: a coordinator of a cluster fetches it from the others,
// and a standalone one gets it with the next submit that has tasks to run (see [Store.RemoveDamaged]). A damaged index is
// made again from the blobs. A [Scrubber] hashes all blobs, and so also finds damage in those that nobody reads.
//
// # Ages
//
// A blob's age is the time since it was stored or passed to Keep, also in a pack and after a restart. RemoveBefore
// removes only old blobs, so that the files of a job that is about to be
// submitted are not removed before it references them.
//
// All methods of Store are safe for concurrent use and block on the disk.
package blob
