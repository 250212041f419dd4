// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/plainfile"
)

// packsPerTier is how many packs of a similar size are merged into one.
const packsPerTier = 8

// tierBounds are the sizes in bytes below which a pack is in a tier. Larger packs are not merged. So there are fewer
// than 32 packs besides those, and a blob is copied only a few times.
var tierBounds = []int64{32 << 10, 256 << 10, 2 << 20, 16 << 20}

// packSet is the packs of a directory. Several may have the same blob, after a kill or a copy of the directory.
type packSet struct {
	dir      string
	onDamage func(path string)

	// rewriteMu is held while blobs are dropped and packs are replaced, and is taken before mu.
	rewriteMu sync.Mutex

	mu sync.Mutex
	// unread are the paths of the packs whose indexes nobody has needed yet.
	unread []string
	packs  []*pack
	// lastHit is an index of packs, or too large. Blobs that were stored together are mostly used together.
	lastHit int
}

// location is a blob of a pack.
type location struct {
	pack *pack
	n    int
}

// isRead reports whether a search needs no system call.
func (s *packSet) isRead() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.unread) == 0
}

// readIndexes is called under mu.
func (s *packSet) readIndexes() error {
	for ; len(s.unread) > 0; s.unread = s.unread[1:] {
		p, err := readPack(s.unread[0])
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return fmt.Errorf("read a pack of blobs: %w", err)
		}
		if p.isSalvaged {
			s.onDamage(p.path)
		}
		s.packs = append(s.packs, p)
	}
	return nil
}

// find is called under mu, after readIndexes.
func (s *packSet) find(digest []byte) (location, bool) {
	for tried := range s.packs {
		i := (s.lastHit + tried) % len(s.packs)
		if n, ok := s.packs[i].find(digest); ok {
			s.lastHit = i
			return location{s.packs[i], n}, true
		}
	}
	return location{}, false
}

// forget is called under mu.
func (s *packSet) forget(packs ...*pack) {
	s.packs = slices.DeleteFunc(s.packs, func(p *pack) bool { return slices.Contains(packs, p) })
}

// add takes packs that are durable.
func (s *packSet) add(packs ...*pack) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.packs = append(s.packs, packs...)
}

// size returns ErrNotFound if no pack has the blob.
func (s *packSet) size(digest []byte) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.readIndexes(); err != nil {
		return 0, err
	}
	at, ok := s.find(digest)
	if !ok {
		return 0, ErrNotFound
	}
	_, size := at.pack.extent(at.n)
	return size, nil
}

// all returns the digests of the blobs, some maybe twice.
func (s *packSet) all() ([][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.readIndexes()
	var digests [][]byte
	for _, p := range s.packs {
		index := bytes.Clone(p.index)
		for n := range p.count() {
			if !p.dropped[n] {
				digests = append(digests, index[n*entryBytes:][:sha256.Size:sha256.Size])
			}
		}
	}
	return digests, err
}

// keep resets the ages of blobs with one write for each pack, and returns the digests that no pack has.
func (s *packSet) keep(digests [][]byte) (missing [][]byte, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.readIndexes(); err != nil {
		return nil, err
	}
	for {
		now := time.Now()
		missing = nil
		for _, digest := range digests {
			if at, ok := s.find(digest); ok {
				at.pack.setUsedAt(at.n, now)
			} else {
				missing = append(missing, digest)
			}
		}
		if err := s.saveTimes(); !errors.Is(err, fs.ErrNotExist) {
			return missing, err
		}
	}
}

// saveTimes is called under mu. It stops at a pack whose file is gone, and forgets that.
func (s *packSet) saveTimes() error {
	for _, p := range s.packs {
		err := p.saveTimes()
		if errors.Is(err, fs.ErrNotExist) {
			s.forget(p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keepEqual reports whether a pack has a sound copy of content that matches the digest, and resets its age in memory.
// saveAges writes that.
func (s *packSet) keepEqual(digest, content []byte) bool {
	at, ok := s.touch(digest)
	if !ok {
		return false
	}
	isEqual := false
	_ = at.pack.readBlobs([]int{at.n}, func(_ int, stored []byte) error { // after an error it is stored again
		isEqual = bytes.Equal(stored, content)
		return nil
	})
	if isEqual {
		s.noteSound(at, checksumOf(content))
	}
	return isEqual
}

func (s *packSet) saveAges() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saveTimes()
}

func (s *packSet) touch(digest []byte) (location, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readIndexes() != nil {
		return location{}, false
	}
	at, ok := s.find(digest)
	if ok {
		at.pack.setUsedAt(at.n, time.Now())
	}
	return at, ok
}

func (s *packSet) noteSound(at location, sum checksum) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at.pack.sums[at.n] = sum
}

func (s *packSet) isChecked(digest []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, ok := s.find(digest)
	return ok && at.pack.sums[at.n].isChecked
}

// open returns a copy of a blob, or ErrNotFound.
func (s *packSet) open(digest []byte) (storedCopy, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.readIndexes(); err != nil {
		return storedCopy{}, err
	}
	for {
		at, ok := s.find(digest)
		if !ok {
			return storedCopy{}, ErrNotFound
		}
		f, err := plainfile.Open(at.pack.path)
		if errors.Is(err, fs.ErrNotExist) {
			s.forget(at.pack)
			continue
		}
		offset, size := at.pack.extent(at.n)
		return storedCopy{
			Section: &Section{File: f, Offset: offset, Size: size}, sum: at.pack.sums[at.n],
			noteSound:     func(sum checksum) { s.noteSound(at, sum) },
			removeDamaged: func() error { s.removeDamaged(at); return nil },
		}, err
	}
}

// removeDamaged removes a damaged blob, and all others of its pack that are damaged too. So one submit mends them all.
func (s *packSet) removeDamaged(at location) {
	s.rewriteMu.Lock()
	defer s.rewriteMu.Unlock()
	s.mu.Lock()
	isCurrent := slices.Contains(s.packs, at.pack) && !at.pack.dropped[at.n]
	numbers := at.pack.listBlobs()
	s.mu.Unlock()
	if !isCurrent {
		return
	}
	damaged, _ := at.pack.findDamaged(numbers) // what cannot be read now is checked by its next reader
	s.mu.Lock()
	for _, n := range append(damaged, at.n) {
		at.pack.dropped[n] = true
	}
	s.mu.Unlock()
	s.onDamage(at.pack.path)
	_ = s.rewrite(at.pack) // they count as missing anyway, and the next removal tries again
}

// remove removes the copies of blobs that isOld accepts, and returns the digests of which it has removed one.
func (s *packSet) remove(digests [][]byte, isOld func(usedAt time.Time) bool) (removed [][]byte, err error) {
	s.rewriteMu.Lock()
	defer s.rewriteMu.Unlock()
	s.mu.Lock()
	err = s.readIndexes()
	var changed []*pack
	for _, p := range s.packs {
		for _, digest := range digests {
			if n, ok := p.find(digest); ok && isOld(p.usedAt(n)) {
				p.dropped[n] = true
				removed = append(removed, digest)
			}
		}
		if len(p.dropped) == p.count() {
			changed = slices.Insert(changed, 0, p) // on a full disk, it makes room for the others
		} else if p.needsRewrite() {
			changed = append(changed, p)
		}
	}
	s.mu.Unlock()
	for _, p := range changed {
		err = errors.Join(err, s.rewrite(p))
	}
	return removed, err
}

// mergeSmall merges packs until no tier is full. It leaves that to the next call if packs are being rewritten.
func (s *packSet) mergeSmall() error {
	if !s.rewriteMu.TryLock() {
		return nil
	}
	defer s.rewriteMu.Unlock()
	for group := s.findFullTier(); group != nil; group = s.findFullTier() {
		if err := s.rewrite(group...); err != nil {
			return err
		}
	}
	return nil
}

func (s *packSet) findFullTier() []*pack {
	s.mu.Lock()
	defer s.mu.Unlock()
	tiers := make([][]*pack, len(tierBounds))
	for _, p := range s.packs {
		tier, _ := slices.BinarySearch(tierBounds, p.size)
		if tier == len(tiers) {
			continue
		}
		tiers[tier] = append(tiers[tier], p)
		if len(tiers[tier]) == packsPerTier {
			return tiers[tier]
		}
	}
	return nil
}

// rewrite replaces packs with one that has each of their blobs once, except the dropped ones. The old files go when the
// new one is durable. It is called under rewriteMu.
func (s *packSet) rewrite(old ...*pack) error {
	merged, err := s.writeMerged(old)
	if err != nil {
		return fmt.Errorf("rewrite a pack of blobs: %w", err)
	}
	s.mu.Lock()
	s.forget(old...)
	if merged != nil {
		s.packs = append(s.packs, merged)
		inheritTimes(merged, old)
		err = merged.saveTimes()
	}
	s.mu.Unlock()
	for _, p := range old {
		if removeErr := os.Remove(p.path); !errors.Is(removeErr, fs.ErrNotExist) {
			err = errors.Join(err, removeErr)
		}
	}
	return err
}

// inheritTimes gives each blob the latest time of its old copies, which may have been kept while they were copied.
func inheritTimes(merged *pack, old []*pack) {
	for _, p := range old {
		for from := range p.count() {
			if n, ok := merged.find(p.digest(from)); ok && p.usedAt(from).After(merged.usedAt(n)) {
				merged.setUsedAt(n, p.usedAt(from))
			}
		}
	}
}

// writeMerged returns a durable pack, or nil if there is no blob to copy.
func (s *packSet) writeMerged(old []*pack) (*pack, error) {
	numbers := map[*pack][]int{}
	copies := map[[sha256.Size]byte]int{}
	for _, p := range old {
		numbers[p] = p.listBlobs() // nobody else drops any under rewriteMu
		for _, n := range numbers[p] {
			copies[[sha256.Size]byte(p.digest(n))]++
		}
	}
	if len(copies) == 0 {
		return nil, nil
	}
	w, err := createPack(s.dir)
	if err != nil {
		return nil, err
	}
	defer w.discard()
	for _, p := range old {
		s.mu.Lock()
		frozen := pack{times: bytes.Clone(p.times), sums: slices.Clone(p.sums)}
		s.mu.Unlock()
		err := p.readBlobs(numbers[p], func(n int, content []byte) error {
			// A damaged copy must not take the place of a sound one. Otherwise damage is left to the reader.
			hasOtherCopy := copies[[sha256.Size]byte(p.digest(n))] > 1
			if content == nil || (hasOtherCopy && !hasDigest(content, p.digest(n))) {
				s.onDamage(p.path)
				return nil
			}
			return w.add(p.digest(n), content, frozen.usedAt(n), frozen.sums[n])
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if len(w.blobs) == 0 {
		return nil, nil
	}
	merged, err := w.finish()
	if err == nil {
		err = w.publish()
	}
	if err == nil {
		err = atomicfile.SyncPath(s.dir)
	}
	return merged, err
}
