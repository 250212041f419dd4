// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"errors"
	"io/fs"
)

// wantedBlobs are the blobs of one pack that a call of ReadPacked asks for. The lists are in one order.
type wantedBlobs struct {
	pack *pack
	// numbers are those in the pack, and positions those among the caller's digests.
	numbers, positions []int
	sums               []checksum
}

// ReadPacked reads many small blobs, and opens each pack once. It calls each with the position of a digest and its
// verified content, which is valid until each returns. It skips what is in no pack or damaged: OpenSection sees to that.
func (s *Store) ReadPacked(digests [][]byte, each func(i int, content []byte) error) error {
	if err := checkDigests(digests...); err != nil {
		return err
	}
	all, err := s.packs.groupByPack(digests)
	if err != nil {
		return err
	}
	for _, wanted := range all {
		var errOfEach error
		next := 0
		err := wanted.pack.readBlobs(wanted.numbers, func(n int, content []byte) error {
			i := wanted.positions[next]
			known := wanted.sums[next]
			next++
			sum := checksumOf(content)
			hasKnownSum := known.isKnown && sum.crc == known.crc
			if content == nil || (!hasKnownSum && !hasDigest(content, digests[i])) {
				return nil
			}
			if sum != known {
				s.packs.noteSound(location{wanted.pack, n}, sum)
			}
			errOfEach = each(i, content)
			return errOfEach
		})
		isMerged := errOfEach == nil && errors.Is(err, fs.ErrNotExist) // since the search
		if err != nil && !isMerged {
			return err
		}
	}
	return nil
}

func (s *packSet) groupByPack(digests [][]byte) (all []*wantedBlobs, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.readIndexes(); err != nil {
		return nil, err
	}
	byPack := map[*pack]*wantedBlobs{}
	for i, digest := range digests {
		at, ok := s.find(digest)
		if !ok {
			continue
		}
		wanted := byPack[at.pack]
		if wanted == nil {
			wanted = &wantedBlobs{pack: at.pack}
			byPack[at.pack] = wanted
			all = append(all, wanted)
		}
		wanted.numbers = append(wanted.numbers, at.n)
		wanted.positions = append(wanted.positions, i)
		wanted.sums = append(wanted.sums, at.pack.sums[at.n])
	}
	return all, nil
}
