// SPDX-License-Identifier: Apache-2.0

package output

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// sentName is the file that says how far segments have been sent.
const sentName = "sent"

// Run is a range of task indexes.
type Run struct{ First, Count uint64 }

// Sender uploads the output of ended attempts to an [Archive]. It follows the index file, so it costs the
// slots nothing. Its methods belong to one goroutine.
type Sender struct {
	store     *Store
	fusedRuns func(job uint64) []Run

	// pos is how far the index file has been processed.
	pos indexPosition
	// sent is how far each segment is in the archive. It tells what is new after a restart, or after
	// the index was rewritten in another order. next becomes sent when the whole index has been read.
	sent, nextSent map[uint32][2]int64
	// smallPacks are the last packs that are not full, in descending size.
	smallPacks []batch
	// running are the attempts that run as of pos, previouslyRunning those of the last Send, and
	// runningPack is their pack.
	running, previouslyRunning []record
	runningPack                batch
	// sentRuns counts, by job, the fused runs that are in the archive.
	sentRuns map[uint64]int
	// obsolete are the keys of objects to delete: replaced ones, and those whose upload has failed and
	// may exist all the same.
	obsolete     []string
	seq          uint64
	maxPackBytes int64 // packBytes; less in tests
}

// indexPosition is a place in the index.
type indexPosition struct {
	rewrites int // of the index
	at       int64
	skip     int // records already processed in the frame at that offset
}

func (s *Sender) forgetSegments() {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	maps.DeleteFunc(s.sent, func(id uint32, _ [2]int64) bool { return s.store.segments[id] == nil })
}

// Send uploads the output of the attempts that have ended since the last call, and the tail of
// long-running ones. It blocks until that is stored. node and epoch identify this worker process. After
// an error the next call resumes where this one stopped.
func (s *Sender) Send(ctx context.Context, a *Archive, node string, epoch uint64) error {
	keyPrefix := fmt.Sprintf("%s%020d", a.nodePrefix(node), epoch)
	for more, uploaded := true, false; more; {
		var b batch
		var after indexPosition
		var err error
		if b, after, more, err = s.readBatch(); err != nil {
			return fmt.Errorf("output: send: %w", err)
		}
		counts := s.addFusedRuns(&b)
		if len(b.records) > 0 {
			if err := s.putPack(ctx, a, keyPrefix, b); err != nil {
				return fmt.Errorf("output: send: %w", err)
			}
			uploaded = true
		}
		maps.Copy(s.sentRuns, counts)
		s.pos = after
		if uploaded && !more {
			s.sent = s.nextSent
			s.forgetSegments()
			s.nextSent = maps.Clone(s.sent)
			s.saveProgress()
		}
	}
	if err := s.putRunning(ctx, a, keyPrefix); err != nil {
		return fmt.Errorf("output: send: %w", err)
	}
	return s.deleteObsolete(ctx, a)
}

// saveProgress notes how far segments are sent. It is not synced: what an old or torn file leaves out
// is sent again.
func (s *Sender) saveProgress() {
	if b, err := json.Marshal(s.sent); err == nil {
		_ = atomicfile.WriteNoSync(filepath.Join(s.store.dir, sentName), b, 0o600)
	}
}

// deleteObsolete deletes the packs that have been replaced. After an error the next call tries again.
func (s *Sender) deleteObsolete(ctx context.Context, a *Archive) error {
	if len(s.obsolete) == 0 {
		return nil
	}
	err := a.store.Delete(ctx, s.obsolete...)
	if err == nil {
		s.obsolete = nil
	}
	return err
}

// readBatch reads on in the index until a pack is full (more) or the index ends.
func (s *Sender) readBatch() (b batch, after indexPosition, more bool, err error) {
	f, size, rewrites, err := s.openIndex()
	if err != nil {
		return b, after, false, err
	}
	defer f.Close() // only read
	after = s.pos
	if after.at == 0 || after.rewrites != rewrites {
		// Read the index from its start, in its new order; sent tells what is new.
		after = indexPosition{rewrites: rewrites, at: int64(len(indexMagic))}
		s.nextSent = maps.Clone(s.sent)
	}
	in := bufio.NewReaderSize(io.NewSectionReader(f, after.at, size-after.at), 64<<10)
	var frame []byte
	for after.at < size {
		frame = slices.Grow(frame[:0], frameHeader)[:frameHeader]
		if _, err := io.ReadFull(in, frame); err != nil {
			return b, after, false, fmt.Errorf("read the index: %w", err)
		}
		n := binary.LittleEndian.Uint32(frame)
		if n == 0 || n > maxFrame {
			return b, after, false, fmt.Errorf("%w: a frame of %d bytes in the index", ErrIndex, n)
		}
		frame = slices.Grow(frame, int(n))[:frameHeader+int(n)]
		if _, err := io.ReadFull(in, frame[frameHeader:]); err != nil {
			return b, after, false, fmt.Errorf("read the index: %w", err)
		}
		seen := 0
		if decodeFrames(frame, func(r *record) {
			if more = more || seen >= after.skip && !s.addIfUnsent(&b, r); !more {
				seen++
			}
		}) == 0 {
			return b, after, false, fmt.Errorf("%w: wrong checksum in the index", ErrIndex)
		}
		if more {
			after.skip = seen
			break
		}
		after.at, after.skip = after.at+int64(len(frame)), 0
	}
	s.store.dropRemoved(&b)
	return b, after, more, nil
}

// addIfUnsent adds a record unless it is in the archive. It returns false if the batch has no room for
// it.
func (s *Sender) addIfUnsent(b *batch, r *record) bool {
	e, end := &r.entry, r.entry.ends()
	if at, ok := s.sent[e.segment]; r.kind == kindRemoved || ok && r.kind == kindOutput && end[0] <= at[0] && end[1] <= at[1] {
		return true
	}
	if len(b.records) > 0 && b.size+recordBytes+r.outputBytes() > s.maxPackBytes {
		return false
	}
	if r.kind == kindOutput {
		s.nextSent[e.segment] = maxEnds(s.nextSent[e.segment], end)
	}
	b.add(r)
	return true
}

// addFusedRuns adds the fused runs of the batch's jobs that are not in the archive yet. It returns the
// values of sentRuns for when the batch is stored.
func (s *Sender) addFusedRuns(b *batch) map[uint64]int {
	if s.fusedRuns == nil {
		return nil
	}
	counts := map[uint64]int{}
	job := uint64(0)
	for i := range b.records {
		if b.records[i].job == job {
			continue
		}
		job = b.records[i].job
		if _, ok := counts[job]; ok {
			continue
		}
		runs := s.fusedRuns(job)
		for _, run := range runs[min(s.sentRuns[job], len(runs)):] {
			b.add(&record{kind: kindFused, job: job, first: run.First, count: run.Count})
		}
		if len(runs) > 0 {
			counts[job] = len(runs)
		}
	}
	return counts
}

// putPack uploads a batch, merged with earlier packs that are no larger. So a worker whose tasks end
// now and then leaves few objects, and a byte is sent again only when its pack doubles.
func (s *Sender) putPack(ctx context.Context, a *Archive, keyPrefix string, b batch) error {
	whole, left := b, len(s.smallPacks)
	for left > 0 && s.smallPacks[left-1].size <= whole.size {
		left--
		whole.records = slices.Concat(s.smallPacks[left].records, whole.records)
		whole.size += s.smallPacks[left].size
	}
	if left < len(s.smallPacks) {
		if s.store.dropRemoved(&whole); whole.dropLost(s.store.dir) == 0 {
			b = whole
		} else {
			// Local segments were deleted, so the old packs may be the only copy: keep them.
			s.smallPacks, left = nil, 0
		}
	}
	if b.dropLost(s.store.dir); len(b.records) == 0 {
		return nil
	}
	b.key = s.newPackKey(keyPrefix, &b)
	body := newPackReader(s.store.dir, b.records)
	defer body.close()
	if _, err := a.store.Put(ctx, b.key, body, objstore.Condition{}); err != nil {
		// The object may exist despite the error. Its key is never reused.
		s.obsolete = append(s.obsolete, b.key)
		return err
	}
	for _, old := range s.smallPacks[left:] {
		s.obsolete = append(s.obsolete, old.key)
	}
	s.smallPacks = s.smallPacks[:left]
	if b.size < s.maxPackBytes {
		s.smallPacks = append(s.smallPacks, b)
	}
	return nil
}

func (s *Sender) newPackKey(keyPrefix string, b *batch) string {
	s.seq++
	first, last := b.jobRange()
	return fmt.Sprintf("%s.%08d.%d-%d", keyPrefix, s.seq, first, last)
}

// openIndex flushes and opens the index, and returns its valid size. It lists the running attempts under
// the same lock, so that each attempt is in one of the two.
func (s *Sender) openIndex() (f *os.File, size int64, rewrites int, err error) {
	store := s.store
	store.mu.Lock()
	defer store.mu.Unlock()
	if store.closed {
		return nil, 0, 0, ErrClosed
	}
	if err := store.index.flush(); err != nil {
		return nil, 0, 0, err
	}
	s.running = store.runningRecords()
	f, err = os.Open(store.index.path)
	return f, store.index.size, store.index.rewrites, err
}

// putRunning replaces the pack with the output of running attempts. It skips attempts that started after
// the last call: most are short, and will have ended by the next.
func (s *Sender) putRunning(ctx context.Context, a *Archive, keyPrefix string) error {
	now := batch{}
	for i := range s.running {
		r := &s.running[i]
		_, before := slices.BinarySearchFunc(s.previouslyRunning, *r, func(a, b record) int { return a.compare(&b) })
		if before && r.outputBytes() > 0 {
			now.add(r)
		}
	}
	s.previouslyRunning = s.running
	now.dropLost(s.store.dir)
	if slices.Equal(now.records, s.runningPack.records) {
		return nil
	}
	if len(now.records) > 0 {
		now.key = s.newPackKey(keyPrefix, &now)
		body := newPackReader(s.store.dir, now.records)
		defer body.close()
		if _, err := a.store.Put(ctx, now.key, body, objstore.Condition{}); err != nil {
			s.obsolete = append(s.obsolete, now.key)
			return err
		}
	}
	// The attempts of the old pack that have ended are in another pack by now.
	if s.runningPack.key != "" {
		s.obsolete = append(s.obsolete, s.runningPack.key)
	}
	s.runningPack = now
	return nil
}
