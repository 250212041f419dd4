// SPDX-License-Identifier: Apache-2.0

// Package blobsum finds damage in a stored blob without computing its SHA-256 again. Without the processor's SHA
// instructions, that costs several times as much as copying the blob.
//
// Whoever hashes a blob computes the CRC-32 of the same bytes, and notes it in an extended attribute of the blob's file
// ([Note]). Readers compare that ([Copy]). It finds every damage within 32 adjacent bits, and misses one in four billion
// others, such as an edit, a truncation or a lost block. It does not find a change that was made to keep the checksum,
// so only the notes on the reader's own files count.
//
// A file without a note is checked by its SHA-256. That is so on file systems without extended attributes, for blobs of
// releases before 0.5.0, and for most copies of a directory.
//
// All functions are safe for concurrent use, and block on the disk.
package blobsum
