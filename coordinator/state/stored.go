// SPDX-License-Identifier: Apache-2.0

package state

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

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

// storeOutputs puts outputs out of the state.
func (s *State) storeOutputs(op *journalv1.StoreOutputs) (Result, error) {
	if len(op.GetDigest()) != sha256.Size || len(op.GetOutputs())%5 != 0 {
		return Result{}, fmt.Errorf("store outputs: %w: a digest of %d bytes, %d numbers", ErrInvalid, len(op.GetDigest()), len(op.GetOutputs()))
	}
	digest := string(op.GetDigest())
	var r Result
	for at := op.GetOutputs(); len(at) > 0; at = at[5:] {
		job, i, offset, length, sum := at[0], at[1], at[2], at[3], at[4]
		j := s.jobs[job]
		if j == nil || i >= j.Size {
			continue // purged meanwhile
		}
		k := uint16(i & (chunkLen - 1))
		if c := j.chunks[i>>chunkBits]; c == nil || c.output == nil || length == 0 || uint64(len(c.output[k])) != length || OutputSum(c.output[k]) != sum {
			continue // it has run again
		}
		c, _, _ := s.writableJob(job).writableRecord(i)
		c.setStored(k, StoredOutput{Digest: digest, Offset: offset, Length: length})
		s.outputsMoved += length
		r.Count++
	}
	return r, nil
}

func (c *chunk) setStored(k uint16, at StoredOutput) {
	if c.output != nil {
		c.output[k] = nil
		if !slices.ContainsFunc(c.output, func(b []byte) bool { return b != nil }) {
			c.output = nil
		}
	}
	if c.stored == nil {
		c.stored = map[uint16]StoredOutput{}
	}
	c.stored[k] = at
}

// OutputsMoved is how many bytes of outputs have left the state since the last snapshot.
func (s *State) OutputsMoved() uint64 { return s.outputsMoved }

// StoredOutput says where the output of a task is; false: it is with the task, or
// there is none.
func (j *Job) StoredOutput(i uint64) (StoredOutput, bool) {
	if c := j.chunks[i>>chunkBits]; c != nil {
		at, ok := c.stored[uint16(i&(chunkLen-1))]
		return at, ok
	}
	return StoredOutput{}, false
}

// StoredIn adds the digests of the blobs that have outputs of the job.
func (j *Job) StoredIn(named map[string]bool) {
	for _, c := range j.chunks {
		for _, at := range c.stored {
			named[at.Digest] = true
		}
	}
}

// HeldOutput is an output that is with its task.
type HeldOutput struct {
	Job, Index uint64
	Output     []byte // not to be written to
}

// AppendHeld appends the outputs of at least so many bytes that are in the state.
func (j *Job) AppendHeld(list []HeldOutput, least int) []HeldOutput {
	for _, base := range slices.Sorted(maps.Keys(j.chunks)) {
		for k, b := range j.chunks[base].output {
			if len(b) >= least {
				list = append(list, HeldOutput{j.ID, base<<chunkBits + uint64(k), b})
			}
		}
	}
	return list
}

func (c *chunk) snapshotStored() (stored []uint64, in [][]byte) {
	files := map[string]uint64{}
	for _, k := range slices.Sorted(maps.Keys(c.stored)) {
		at := c.stored[k]
		n, ok := files[at.Digest]
		if !ok {
			n = uint64(len(in))
			files[at.Digest] = n
			in = append(in, []byte(at.Digest))
		}
		stored = append(stored, uint64(k), n, at.Offset, at.Length)
	}
	return stored, in
}

func (c *chunk) readStored(stored []uint64, in [][]byte) error {
	if len(stored)%4 != 0 {
		return errors.New("stored outputs do not come in fours")
	}
	digests := make([]string, len(in))
	for i := range in {
		digests[i] = string(in[i])
	}
	for ; len(stored) > 0; stored = stored[4:] {
		if stored[0] >= uint64(len(c.recs)) || stored[1] >= uint64(len(in)) {
			return errors.New("bad stored output")
		}
		if c.stored == nil {
			c.stored = map[uint16]StoredOutput{}
		}
		c.stored[uint16(stored[0])] = StoredOutput{Digest: digests[stored[1]], Offset: stored[2], Length: stored[3]}
	}
	return nil
}
