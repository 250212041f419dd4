// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"context"
	"fmt"
	"io"
)

const (
	// DigestSize is the length of one shard's digest. 64 bits: among a million
	// shards two different ones agree with a probability of 3 in 10^8.
	DigestSize = 8
	// MaxDigests is the largest number of shards that ShardDigests lists: 8 MiB
	// of a job's spec.
	MaxDigests = 1 << 20
)

// ShardDigests returns the identity of each shard's records (see
// Reader.AppendIdentity), DigestSize bytes each, so that a later job can tell
// which shards have changed. It reads the data set once. It returns nil for
// more than MaxDigests shards.
func ShardDigests(ctx context.Context, m *Manifest, dir string, s *Shards) (digests []byte, err error) {
	if s.Len() > MaxDigests {
		return nil, nil
	}
	r, err := m.Open(dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		if cerr := r.Close(); err == nil && cerr != nil {
			digests, err = nil, cerr
		}
	}()
	digests = make([]byte, 0, s.Len()*DigestSize)
	var id []byte
	for k := range s.Len() {
		if k&0xff == 0 && ctx.Err() != nil {
			return nil, fmt.Errorf("digest the shards: %w", ctx.Err())
		}
		if id, err = r.AppendIdentity(id[:0], s.At(k)); err != nil {
			return nil, err
		}
		// The first byte is the kind; the rest is a SHA-256.
		digests = append(digests, id[1:1+DigestSize]...)
	}
	return digests, nil
}

// MatchesCopies reports whether files with this content have the header of m and the ShardDigests
// digests. copies has all files of m that have records, by their paths.
func MatchesCopies(m *Manifest, s *Shards, digests []byte, copies map[string]io.ReaderAt) bool {
	if uint64(len(digests)) != s.Len()*DigestSize {
		return false
	}
	// The digests cover the header of the manifest, not that of the copy.
	if first := m.fileOf(0); len(m.header) > 0 {
		head, err := io.ReadAll(io.NewSectionReader(copies[m.files[first].path], 0, int64(m.data[first].start)))
		if err != nil || !bytes.Contains(head, m.header) {
			return false
		}
	}
	r := &Reader{m: m, copies: copies, file: -1, scan: newRecordScanner(m.format, m.comma, fetchBuffer)}
	var id []byte
	for k := range s.Len() {
		var err error
		if id, err = r.AppendIdentity(id[:0], s.At(k)); err != nil || !bytes.Equal(id[1:1+DigestSize], digests[k*DigestSize:][:DigestSize]) {
			return false
		}
	}
	return true
}
