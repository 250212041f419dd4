// SPDX-License-Identifier: Apache-2.0

// Package blobstream puts many blobs into one stream of bytes, for uploads, backups and pack files.
//
// Each blob is its SHA-256, its size (8 bytes, little-endian) and its content. A digest of zeros ends the stream, so
// one that was cut off is never taken for complete. The package checks no digest, and does not buffer.
package blobstream
