// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"encoding/binary"
	"os"
	"slices"
	"sync"
)

const (
	pathBuckets = 256
	// claimBytes is the size of an encoded fileClaim, and chunkBytes how much of a bucket is in memory.
	claimBytes = 8 + 8 + 4 + 4 + 4 + 1
	chunkBytes = 2048 * claimBytes
)

// claimFlags say what is known of a fileClaim.
type claimFlags uint8

const (
	// claimIsHeld: the folder has its row.
	claimIsHeld claimFlags = 1 << iota
	// claimNeedsObject: its file is missing unless a listing has found it.
	claimNeedsObject
	// claimIsObject: it is of no row, but says that a listing has found the path.
	claimIsObject
)

// fileClaim is an entry of a fileList.
type fileClaim struct {
	// These are hashes. content is that of rowfiles.File.
	path, content uint64
	// list is a position among the lists.
	list, row uint32
	// size has the low bits of the size in bytes.
	size  uint32
	flags claimFlags
}

func (c fileClaim) has(flag claimFlags) bool { return c.flags&flag != 0 }

// pathSorter groups claims by their paths. Beyond 15 MB they wait in a temporary file, and memory then holds a 256th of
// them. add is safe for concurrent use.
type pathSorter struct {
	mu      sync.Mutex
	pending [pathBuckets][]byte
	// offsets are those of each bucket's chunks in spill.
	offsets   [pathBuckets][]int64
	spill     *os.File
	spillSize int64
}

func (s *pathSorter) add(claims ...fileClaim) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range claims {
		bucket := c.path % pathBuckets
		b := binary.LittleEndian.AppendUint64(s.pending[bucket], c.path)
		b = binary.LittleEndian.AppendUint64(b, c.content)
		b = binary.LittleEndian.AppendUint32(b, c.list)
		b = binary.LittleEndian.AppendUint32(b, c.row)
		b = binary.LittleEndian.AppendUint32(b, c.size)
		s.pending[bucket] = append(b, byte(c.flags))
		if len(s.pending[bucket]) < chunkBytes {
			continue
		}
		if err := s.spillBucket(bucket); err != nil {
			return err
		}
	}
	return nil
}

func (s *pathSorter) spillBucket(bucket uint64) (err error) {
	if s.spill == nil {
		s.spill, err = os.CreateTemp("", "volley-paths-")
		if err != nil {
			return err
		}
		_ = os.Remove(s.spill.Name()) // so that a kill leaves nothing
	}
	_, err = s.spill.WriteAt(s.pending[bucket], s.spillSize)
	s.offsets[bucket] = append(s.offsets[bucket], s.spillSize)
	s.pending[bucket] = s.pending[bucket][:0]
	s.spillSize += chunkBytes
	return err
}

// eachPath calls visit with all claims to one path at a time.
func (s *pathSorter) eachPath(visit func([]fileClaim)) error {
	var claims []fileClaim
	chunk := make([]byte, chunkBytes)
	for bucket, pending := range &s.pending {
		claims = appendClaims(claims[:0], pending)
		for _, offset := range s.offsets[bucket] {
			if _, err := s.spill.ReadAt(chunk, offset); err != nil {
				return err
			}
			claims = appendClaims(claims, chunk)
		}
		slices.SortFunc(claims, func(a, b fileClaim) int { return cmp.Compare(a.path, b.path) })
		for rest := claims; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].path == rest[0].path {
				n++
			}
			visit(rest[:n])
			rest = rest[n:]
		}
	}
	return nil
}

func (s *pathSorter) close() {
	if s.spill != nil {
		_ = s.spill.Close() // it has no name
	}
}

func appendClaims(claims []fileClaim, encoded []byte) []fileClaim {
	order := binary.LittleEndian
	for b := range slices.Chunk(encoded, claimBytes) {
		claims = append(claims, fileClaim{
			path: order.Uint64(b), content: order.Uint64(b[8:]),
			list: order.Uint32(b[16:]), row: order.Uint32(b[20:]), size: order.Uint32(b[24:]), flags: claimFlags(b[28]),
		})
	}
	return claims
}
