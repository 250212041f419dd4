// SPDX-License-Identifier: Apache-2.0

package output

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// Errors that callers compare with errors.Is.
var (
	// ErrNotFound: no such attempt ran here, or it was removed.
	ErrNotFound = errors.New("output not found")
	// ErrRunning: another slot runs this very attempt.
	ErrRunning = errors.New("attempt is running already")
	// ErrClosed: the store is closed.
	ErrClosed = errors.New("output store is closed")
)

// Stream is one of a task's two streams.
type Stream int

// The streams of a task.
const (
	Stdout Stream = iota
	Stderr
)

func (s Stream) String() string {
	if s == Stderr {
		return "stderr"
	}
	return "stdout"
}

// Ref identifies an attempt.
type Ref struct {
	Job     uint64
	Index   uint64
	Attempt uint32
}

func (r Ref) String() string {
	return fmt.Sprintf("job %d index %d attempt %d", r.Job, r.Index, r.Attempt)
}

// Info is how much output an attempt has.
type Info struct {
	// Bytes by Stream.
	Bytes [2]int64
	// Live is set while the attempt runs.
	Live bool
}

// Options of a Store. The zero value works.
type Options struct {
	// SegmentBytes is the size of a segment file above which its slot starts a new segment. Larger
	// segments make fewer files but free space later. Default: 64 MiB; at most 2 GiB.
	SegmentBytes int64
	// MaxBytes is how much of one stream of an attempt is kept; End truncates the rest. The writer should
	// stop earlier, see runner.Spec.MaxOutput. Default and maximum: the constant MaxBytes.
	MaxBytes int64
	// Keep lists segments that Open must not delete even if the index has no entry for them, because
	// attempts that outlived the last worker process write to them. See Resume and Recover.
	Keep []uint32
}

const (
	defaultSegmentBytes = 64 << 20
	// Offsets and lengths are kept in 32 bits.
	maxSegmentBytes = 2 << 30
)

// MaxBytes is the upper limit for one stream of an attempt: 2 GiB, plus room for the note that output was
// dropped.
const MaxBytes = 2<<30 + 64<<10

func (o *Options) applyDefaultsAndValidate() error {
	for _, f := range []struct {
		name      string
		value     *int64
		def, most int64
	}{{"SegmentBytes", &o.SegmentBytes, defaultSegmentBytes, maxSegmentBytes}, {"MaxBytes", &o.MaxBytes, MaxBytes, MaxBytes}} {
		if *f.value == 0 {
			*f.value = f.def
		}
		if *f.value < 1 || *f.value > f.most {
			return fmt.Errorf("output: %s %d is not between 1 and %d", f.name, *f.value, f.most)
		}
	}
	return nil
}

// Store is the output of one worker.
type Store struct {
	addingWhole sync.Mutex // held by AddWhole, before mu

	dir  string
	opts Options

	// mu guards everything below, and is never held across a read or write of
	// task output.
	mu     sync.Mutex
	closed bool
	slots  map[int]*Slot
	live   map[Ref]*liveAttempt
	// announced has a channel for each attempt of Announce, which is closed when that begins or ends.
	announced map[Ref]chan struct{}
	catalog
	nextSeg uint32
	// emptySegments have no entries, but could not be deleted yet.
	emptySegments []uint32
	index         indexFile
	unfinished    unfinishedFile
	// afterFollowRead is for tests: Follow calls it after each read, before it checks whether the
	// attempt has ended.
	afterFollowRead func()
}

// Open opens the store in dir, which it makes if need be. One store per
// directory at a time: the caller holds the worker's lock on its data.
func Open(dir string, opts Options) (*Store, error) {
	if err := opts.applyDefaultsAndValidate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("output: open: %w", err)
	}
	s := &Store{
		dir: dir, opts: opts,
		slots:     make(map[int]*Slot),
		live:      make(map[Ref]*liveAttempt),
		announced: make(map[Ref]chan struct{}),
		catalog:   newCatalog(),
		nextSeg:   1,
	}
	if err := errors.Join(atomicfile.RemoveLeftovers(dir), s.loadAndClean()); err != nil {
		err = errors.Join(err, s.index.close(), s.unfinished.close())
		return nil, fmt.Errorf("output: open %s: %w", dir, err)
	}
	return s, nil
}

// loadAndClean reads the index, deletes empty segments, and compacts the index if that is worthwhile.
func (s *Store) loadAndClean() error {
	if err := s.index.open(filepath.Join(s.dir, indexName), s.apply); err != nil {
		return err
	}
	if err := s.recoverUnfinished(); err != nil {
		return err
	}
	names, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	for _, e := range names {
		id, ok := segmentID(e.Name())
		if !ok {
			continue
		}
		s.nextSeg = max(s.nextSeg, id+1)
		if s.isUnusedSegment(id, e) {
			if err := os.Remove(filepath.Join(s.dir, e.Name())); err != nil {
				return err
			}
		}
	}
	for id, seg := range s.segments {
		// Numbers are never used twice, also when the files are gone.
		s.nextSeg = max(s.nextSeg, id+1)
		if seg.entries == 0 && !slices.Contains(s.opts.Keep, id) {
			delete(s.segments, id)
		}
	}
	return s.compactIfWasteful()
}

// isUnusedSegment reports whether Open may remove a file. One that the index does not know may be a user's, since batch
// systems name their logs like segments. But those logs are neither private nor padded with zeros.
func (s *Store) isUnusedSegment(id uint32, file fs.DirEntry) bool {
	if slices.Contains(s.opts.Keep, id) {
		return false
	}
	if seg := s.segments[id]; seg != nil {
		return seg.entries == 0
	}
	info, err := file.Info()
	if err != nil || info.Mode().Perm()&0o007 != 0 {
		return false
	}
	return info.Size() == 0 || strings.HasPrefix(file.Name(), "0")
}

// recoverUnfinished records the output of the attempts that were killed with the last process. Those
// that have outlived it are the caller's: see Options.Keep.
func (s *Store) recoverUnfinished() error {
	left, err := s.unfinished.open(filepath.Join(s.dir, unfinishedName))
	if err != nil || len(left) == 0 {
		return err
	}
	for _, a := range left {
		if !slices.Contains(s.opts.Keep, a.Segment) {
			// An error: its segment is gone or cut off, as after a power cut.
			_, _ = s.Recover(Ref{Job: a.Job, Index: a.Index, Attempt: a.Attempt}, Position{Segment: a.Segment, Start: a.Start}, nil)
		}
	}
	return errors.Join(s.index.flush(), s.unfinished.clear())
}

// Recover records the output of an attempt that an earlier worker process began and that has ended. next
// is where the following attempt in the segment begins; with nil the output extends to the end of the
// files. The segment must be in Options.Keep.
func (s *Store) Recover(ref Ref, at Position, next *[2]int64) (Info, error) {
	var info Info
	e := entry{index: ref.Index, attempt: ref.Attempt, segment: at.Segment}
	for i := range e.off {
		var end int64
		if next != nil {
			end = next[i]
		} else {
			fi, err := os.Stat(segmentPath(s.dir, at.Segment, Stream(i)))
			if err != nil {
				return info, fmt.Errorf("output: recover %s: %w", ref, err)
			}
			end = fi.Size()
		}
		if at.Start[i] < 0 || end < at.Start[i] || at.Start[i] > math.MaxUint32 {
			return info, fmt.Errorf("output: recover %s: invalid range from %d to %d", ref, at.Start[i], end)
		}
		info.Bytes[i] = min(end-at.Start[i], s.opts.MaxBytes)
		e.off[i], e.length[i] = uint32(at.Start[i]), uint32(info.Bytes[i])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return info, ErrClosed
	}
	return info, s.recordAttempt(ref, e)
}

// Slot returns slot n, which it creates on first use.
func (s *Store) Slot(n int) *Slot {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := s.slots[n]
	if slot == nil {
		slot = &Slot{store: s}
		s.slots[n] = slot
	}
	return slot
}

// recordAttempt adds an ended attempt to the index. mu is held.
func (s *Store) recordAttempt(ref Ref, e entry) error {
	if e.length == [2]uint32{} {
		s.ensureJob(ref.Job).addSilent(ref.Attempt, ref.Index, 1)
		return s.index.appendSilent(ref.Job, ref.Attempt, ref.Index)
	}
	r := record{kind: kindOutput, job: ref.Job, entry: e}
	s.apply(&r)
	s.segments[e.segment].dirty = true
	return s.index.append(&r)
}

// Announce makes an attempt known that counts as running before a slot begins it. Its output is empty, and Follow
// waits, until a slot begins it, or AddSilent or Withdraw ends it.
func (s *Store) Announce(ref Ref) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed && s.announced[ref] == nil {
		s.announced[ref] = make(chan struct{})
	}
}

// Withdraw undoes Announce. It does nothing to an attempt that a slot has begun.
func (s *Store) Withdraw(ref Ref) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endAnnouncement(ref)
}

// endAnnouncement is called under mu.
func (s *Store) endAnnouncement(ref Ref) {
	if over := s.announced[ref]; over != nil {
		close(over)
		delete(s.announced, ref)
	}
}

// awaitAnnounced blocks while the attempt is only announced.
func (s *Store) awaitAnnounced(ctx context.Context, ref Ref) error {
	s.mu.Lock()
	over := s.announced[ref]
	s.mu.Unlock()
	if over == nil {
		return nil
	}
	select {
	case <-over:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// AddWhole records data as the standard output of an attempt that has no process.
func (s *Store) AddWhole(ref Ref, data []byte) error {
	const ownSlot = -1
	s.addingWhole.Lock()
	defer s.addingWhole.Unlock()
	slot := s.Slot(ownSlot)
	paths, _, err := slot.BeginFiles(ref)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(paths[Stdout], os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = f.Write(data)
		err = errors.Join(err, f.Close())
	}
	_, endErr := slot.End(false)
	return errors.Join(err, endErr, s.Flush())
}

// StampOfRunning returns a number that changes when a running attempt prints, also beyond the bound of its output. It
// is 0 until then.
func (s *Store) StampOfRunning(ref Ref) (stamp int64) {
	s.mu.Lock()
	var running liveAttempt
	if a := s.live[ref]; a != nil {
		running = *a
	}
	s.mu.Unlock()
	for stream, start := range running.start {
		if info, err := os.Stat(segmentPath(s.dir, running.seg, Stream(stream))); err == nil && info.Size() > start {
			stamp += info.Size() + info.ModTime().UnixMicro()
		}
	}
	return stamp
}

// AddSilent records an attempt that has ended without output, and was never begun in a slot.
func (s *Store) AddSilent(ref Ref) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}
	s.endAnnouncement(ref)
	return s.recordAttempt(ref, entry{})
}

// Flush writes the records of ended attempts and the start positions of running ones, without syncing.
// Their output then survives a crash of this process.
func (s *Store) Flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}
	err := s.index.flush()
	for _, a := range s.live {
		err = errors.Join(err, s.unfinished.add(a))
	}
	return err
}

// Sync makes the index and the output of ended attempts durable. It blocks for
// the disk.
func (s *Store) Sync() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return ErrClosed
	}
	err := s.index.flush()
	var dirty []uint32
	for id, seg := range s.segments {
		if seg.dirty {
			seg.dirty = false
			dirty = append(dirty, id)
		}
	}
	s.mu.Unlock()
	if err != nil {
		return err
	}
	// Without the lock, and through descriptors of its own: fsync is of the
	// file, not of the descriptor that wrote.
	paths := make([]string, 0, 2*len(dirty)+2)
	for _, id := range dirty {
		paths = append(paths, segmentPath(s.dir, id, Stdout), segmentPath(s.dir, id, Stderr))
	}
	paths = append(paths, filepath.Join(s.dir, indexName), s.dir)
	for _, p := range paths {
		// A segment may have been removed with its job meanwhile.
		if err = atomicfile.SyncPath(p); err != nil && !errors.Is(err, fs.ErrNotExist) {
			break
		}
		err = nil
	}
	if err != nil {
		s.mu.Lock()
		for _, id := range dirty {
			if seg := s.segments[id]; seg != nil {
				seg.dirty = true
			}
		}
		s.mu.Unlock()
		return fmt.Errorf("output: sync: %w", err)
	}
	return nil
}

// Close flushes and closes the store. Running attempts are not recorded, and their followers get
// ErrClosed.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	err := s.index.flush()
	for _, slot := range s.slots {
		if slot.running != nil {
			continue
		}
		if derr := slot.leaveSegment(); err == nil {
			err = derr
		}
	}
	for ref := range s.announced {
		s.endAnnouncement(ref)
	}
	for ref, a := range s.live {
		delete(s.live, ref)
		a.end()
	}
	return errors.Join(err, s.index.close(), s.unfinished.close())
}

// Jobs lists the jobs that have recorded attempts, ascending.
func (s *Store) Jobs() []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := make([]uint64, 0, len(s.jobs))
	for id := range s.jobs {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// RemoveJob forgets the output of a job and deletes the segments that hold nothing else. In the others it leaves
// holes, where the file system can. A slot's current segment is deleted at the slot's next Begin. Running attempts
// of the job are not affected: their output is recorded when they end.
func (s *Store) RemoveJob(id uint64) error {
	var removed []entry
	defer func() { punchHoles(s.dir, removed) }() // without the lock
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}
	j := s.jobs[id]
	if j == nil {
		return nil
	}
	waste := j.recordCount()
	s.emptySegments = append(s.emptySegments, s.forgetJob(id)...)
	s.index.deadRecords += waste + 1
	// The record first: after a crash between the two the segments are found
	// empty by Open. The other order would leave entries without a file.
	err := s.index.append(&record{kind: kindRemoved, job: id})
	if err == nil {
		err = s.index.flush()
	}
	for err == nil && len(s.emptySegments) > 0 {
		if err = s.deleteSegment(s.emptySegments[0]); err == nil {
			s.emptySegments = s.emptySegments[1:]
		}
	}
	if err != nil {
		return fmt.Errorf("output: remove job %d: %w", id, err)
	}
	removed = slices.Collect(j.entries.valuesFrom(0))
	return s.compactIfWasteful()
}

func (s *Store) deleteSegment(id uint32) error {
	delete(s.segments, id)
	for _, stream := range []Stream{Stdout, Stderr} {
		for _, suffix := range []string{"", timesSuffix} {
			if err := os.Remove(segmentPath(s.dir, id, stream) + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// compactIfWasteful rewrites the index without what removed jobs left in it.
func (s *Store) compactIfWasteful() error {
	if !s.index.isWorthRewriting() {
		return nil
	}
	return s.rewriteIndex()
}

// restoreDir makes the directory and its index again if someone has deleted them. With mu held.
func (s *Store) restoreDir() error {
	if os.Mkdir(s.dir, 0o700) != nil {
		return nil //nolint:nilerr // mostly it exists, and otherwise the caller's next file has the error
	}
	return s.rewriteIndex()
}

func (s *Store) rewriteIndex() error {
	return s.index.rewrite(func(put func(*record)) {
		for id, j := range s.jobs {
			for e := range j.entries.valuesFrom(0) {
				put(&record{kind: kindOutput, job: id, entry: e})
			}
			for _, silent := range j.silent {
				for run := range silent.indexes.Ranges() {
					put(&record{kind: kindSilent, job: id, attempt: silent.attempt, first: run.First, count: run.Count})
				}
			}
		}
	})
}

// runningRefs lists the attempts that run now, in any order.
func (s *Store) runningRefs() []Ref {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.live))
}

// Lookup says how much output an attempt has, or ErrNotFound.
func (s *Store) Lookup(ref Ref) (Info, error) {
	var info Info
	for _, stream := range []Stream{Stdout, Stderr} {
		sp, a, err := s.lookup(ref, stream)
		if err != nil {
			return Info{}, err
		}
		info.Bytes[stream] = sp.end - sp.off
		info.Live = info.Live || a != nil
	}
	return info, nil
}

// lookup returns the span of one stream of an attempt. While the attempt runs, a is set and the span ends
// at the current size of the file.
func (s *Store) lookup(ref Ref, stream Stream) (sp span, a *liveAttempt, err error) {
	if stream != Stdout && stream != Stderr {
		return sp, nil, fmt.Errorf("output: no stream %d", stream)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return sp, nil, ErrClosed
	}
	if a := s.live[ref]; a != nil {
		sp = span{segment: a.seg, off: a.start[stream], end: a.start[stream]}
		if info, err := os.Stat(segmentPath(s.dir, a.seg, stream)); err == nil {
			sp.end = max(sp.off, min(info.Size(), sp.off+s.opts.MaxBytes))
		}
		return sp, a, nil
	}
	if s.announced[ref] != nil {
		return sp, nil, nil
	}
	if j := s.jobs[ref.Job]; j != nil {
		e, silent, ok := j.find(ref.Index, ref.Attempt)
		if ok && silent {
			return sp, nil, nil
		}
		if ok {
			off := int64(e.off[stream])
			return span{segment: e.segment, off: off, end: off + int64(e.length[stream])}, nil, nil
		}
	}
	return sp, nil, fmt.Errorf("%s: %w", ref, ErrNotFound)
}

// NewReader returns a Reader for the store. Of a running attempt it reads what has been written so far.
func (s *Store) NewReader() *Reader {
	return &Reader{store: s, files: make(map[segmentFile]*os.File), buf: make([]byte, readChunkBytes)}
}

// Read writes an attempt's output from byte `from` on to w; below 0 only the
// last -from bytes. Of a running attempt it writes what is there now. It
// returns how many bytes it wrote.
func (s *Store) Read(ref Ref, stream Stream, from int64, w io.Writer) (int64, error) {
	r := s.NewReader()
	defer r.Close()
	total := int64(0)
	err := r.Read(ref, stream, from, func(b []byte, _ int64) error {
		n, err := w.Write(b)
		total += int64(n)
		return err
	})
	return total, err
}

// Follow polls every minPoll after new output, and backs off to maxPoll while there is none.
const (
	minPoll        = 5 * time.Millisecond
	maxPoll        = 100 * time.Millisecond
	readChunkBytes = 64 << 10
)

// Follow calls fn with an attempt's output from byte from on, or with its last -from bytes if from is
// negative, and then with new output as it is written. It blocks until the attempt has ended and all
// output is delivered, ctx is done, or fn returns an error. The slice is valid only during the call.
func (s *Store) Follow(ctx context.Context, ref Ref, stream Stream, from int64, fn func([]byte) error) error {
	if err := s.awaitAnnounced(ctx, ref); err != nil {
		return err
	}
	sp, a, err := s.lookup(ref, stream)
	if err != nil {
		return err
	}
	start := sp.off
	sp.skip(from)
	if a == nil && sp.off == sp.end {
		return nil
	}
	// from may point beyond what has been written so far.
	if from > sp.off-start {
		sp.off = start + min(from, s.opts.MaxBytes)
	}
	f, err := openSegment(s.dir, ref, sp.segment, stream)
	if err != nil {
		return err
	}
	defer f.Close() // read only

	done, err := s.watchEnd(ref, a)
	if err != nil {
		return err
	}
	limit := sp.end
	switch {
	case done != nil:
		limit = start + s.opts.MaxBytes
	case a != nil:
		// It ended since the lookup.
		if limit, err = s.finalEnd(ref, stream, sp.segment, start); err != nil {
			return err
		}
	}
	buf := make([]byte, readChunkBytes)
	poll := minPoll
	timer := time.NewTimer(poll)
	defer timer.Stop()
	for {
		for sp.off < limit && ctx.Err() == nil {
			n, rerr := f.ReadAt(buf[:min(readChunkBytes, limit-sp.off)], sp.off)
			if s.afterFollowRead != nil {
				s.afterFollowRead()
			}
			if done != nil {
				select {
				case <-done:
					// The attempt has ended, so the read may include output of the next one: cut it at
					// the final end. Ignore an EOF, since the last bytes may have been written after it.
					done, rerr = nil, nil
					if limit, err = s.finalEnd(ref, stream, sp.segment, start); err != nil {
						return err
					}
					n = int(min(int64(n), max(limit-sp.off, 0)))
				default:
				}
			}
			if n > 0 {
				sp.off += int64(n)
				poll = minPoll
				if err := fn(buf[:n]); err != nil {
					return err
				}
			}
			if errors.Is(rerr, io.EOF) {
				break
			}
			if rerr != nil {
				return fmt.Errorf("output: follow %s: %w", ref, rerr)
			}
		}
		if done == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		timer.Reset(poll)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timer.C:
			poll = min(2*poll, maxPoll)
		case <-done:
			done = nil
			if limit, err = s.finalEnd(ref, stream, sp.segment, start); err != nil {
				return err
			}
		}
	}
}

// finalEnd returns the offset at which the stream of an ended attempt ends, since a straggler may
// write on behind it. It returns start if the attempt wrote nothing, or another execution has replaced
// it.
func (s *Store) finalEnd(ref Ref, stream Stream, segment uint32, start int64) (int64, error) {
	sp, a, err := s.lookup(ref, stream)
	if err != nil {
		return 0, err
	}
	if a != nil || sp.segment != segment || sp.off != start {
		return start, nil
	}
	return sp.end, nil
}

// watchEnd returns a channel that is closed when the attempt ends; nil when it has
// ended already.
func (s *Store) watchEnd(ref Ref, a *liveAttempt) (<-chan struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, ErrClosed
	}
	// Compare with s.live: a liveAttempt without followers is reused.
	if a == nil || s.live[ref] != a {
		return nil, nil
	}
	if a.done == nil {
		a.done = make(chan struct{})
	}
	return a.done, nil
}

// NewSender returns a Sender that continues where the directory's last one stopped. It must be called
// before any slot begins. runs, which may be nil, returns the fused runs of a job in the order in which
// they began.
func (s *Store) NewSender(runs func(job uint64) []Run) *Sender {
	x := &Sender{store: s, fusedRuns: runs, sent: map[uint32][2]int64{}, sentRuns: map[uint64]int{}, maxPackBytes: packBytes}
	if b, err := os.ReadFile(filepath.Join(s.dir, sentName)); err != nil || json.Unmarshal(b, &x.sent) != nil {
		x.sent = map[uint32][2]int64{} // all is sent again, which costs time only
	}
	// The numbers of deleted segments may be reused.
	x.forgetSegments()
	return x
}

// runningBytes is how much of the tail of each stream of a running attempt is archived. The whole output
// would be uploaded again and again.
const runningBytes = 256 << 10

// runningRecords describes the last output of the running attempts, sorted. mu is held: later the file
// may have output of the next attempt.
func (s *Store) runningRecords() []record {
	var list []record
	for ref, a := range s.live {
		r := record{kind: kindOutput, job: ref.Job, entry: entry{index: ref.Index, attempt: ref.Attempt, segment: a.seg}}
		for i, start := range a.start {
			end := start
			if info, err := os.Stat(segmentPath(s.dir, a.seg, Stream(i))); err == nil {
				end = max(start, min(info.Size(), start+s.opts.MaxBytes))
			}
			off := max(start, end-runningBytes)
			r.entry.off[i], r.entry.length[i] = uint32(off), uint32(end-off)
		}
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b record) int { return a.compare(&b) })
	return list
}

// dropRemoved removes the records of removed jobs from a batch.
func (s *Store) dropRemoved(b *batch) {
	known := map[uint64]bool{}
	for i := range b.records {
		if i == 0 || b.records[i].job != b.records[i-1].job {
			known[b.records[i].job] = false
		}
	}
	s.mu.Lock()
	for job := range known {
		known[job] = s.jobs[job] != nil
	}
	lastRemoved := s.lastRemoved
	s.mu.Unlock()
	// A removed job is known again once a late attempt of it ends, but its earlier output is a hole.
	b.filter(func(r *record) bool {
		return known[r.job] && (r.job > lastRemoved || r.kind != kindOutput || s.hasAttemptOf(r))
	})
}

func (s *Store) hasAttemptOf(r *record) (found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.jobs[r.job]; j != nil {
		_, _, found = j.find(r.entry.index, r.entry.attempt)
	}
	return found
}
