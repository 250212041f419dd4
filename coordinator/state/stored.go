// SPDX-License-Identifier: Apache-2.0

package state

import "hash/crc32"

// StoredOutput says where in a blob is what a task has reported.
type StoredOutput struct {
	// Digest of the blob.
	Digest         string
	Offset, Length uint64
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// OutputSum is what StoreOutputs says of an output, so that a later one of the same task
// is not taken for it.
func OutputSum(b []byte) uint64 { return uint64(crc32.Checksum(b, castagnoli)) }

// HeldOutput is an output that is with its task.
type HeldOutput struct {
	Job, Index uint64
	Output     []byte // not to be written to
}
