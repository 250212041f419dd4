// SPDX-License-Identifier: Apache-2.0

package state

import (
	"hash/crc32"

	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MinMovedOutput is the size in bytes of the smallest output that is moved to a blob. A shorter one
// takes no more room in the state than its location would.
const MinMovedOutput = 256

// StoredOutput is the location of a task's output in a blob.
type StoredOutput struct {
	// Digest of the blob.
	Digest         string
	Offset, Length uint64
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// OutputSum is the checksum by which a StoreOutputs entry identifies an output, so that a later
// output of the same task is not mistaken for it.
func OutputSum(b []byte) uint64 { return uint64(crc32.Checksum(b, castagnoli)) }

// HeldOutput is an output that is in the state and not in a blob.
type HeldOutput struct {
	Job, Index uint64
	Output     []byte // not to be written to
}

// SetResult sets the output and the files of a task or record, from its result or row as a worker has reported it.
func SetResult(c *volleyv1.Child, reported []byte) {
	c.Files, reported = filelist.Cut(reported)
	c.Output = text.Valid(string(reported)) // a worker of an earlier version may have sent any bytes
}

// MayListFiles is false if the result of task i is known to have no outputs.
func (j *Job) MayListFiles(i uint64) bool {
	held := heldOutputOf(j, i)
	_, isStored := j.StoredOutput(i)
	return isStored || len(filelist.Skip(held)) < len(held)
}
