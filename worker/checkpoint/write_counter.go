// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/clock"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

const (
	// countEvery is how often a WriteCounter lists a small directory. Two versions of one path within it count as one.
	countEvery = 25 * time.Millisecond
	// A file is restless after so many versions in a row that have left no quiet time for a round. Then restlessPause is
	// enough, as it is for all files of a directory that has not been quiet for neverQuietAfter.
	restlessVersions = 2
	restlessPause    = 50 * time.Millisecond
	neverQuietAfter  = 2 * time.Minute
	// doubtTime is how long a job may live on after the death of a rank. A file that merely looks cut short is taken
	// for whole after that.
	doubtTime = 45 * time.Second
	// maxCopiedBytes bounds the new files that are copied into memory, so that the next save cannot spoil their upload.
	maxCopiedBytes = 64 << 20
)

// WriteCounter counts the versions that the ranks of one node write to each path of their checkpoint directory. The
// clocks of nodes differ and a rank may be late by any time, so only such counts tell which parts belong together. It
// needs no store, and is safe for concurrent use.
type WriteCounter struct {
	dir      string
	attempt  Attempt
	checkEnd func(root *os.Root, name string) (complete, truncated bool)
	now      func() time.Time

	mu     sync.Mutex
	counts writeCounts
	// listed is the directory at the last listing, and open has its files that were being written.
	listed    []*file
	open      map[string]openWrite
	changedAt time.Time     // of the last change that may be part of a save
	restsAt   time.Time     // when the changes so far will have rested for long enough
	quietAt   time.Time     // when they last had
	lastRest  time.Duration // that the last new version needs
	isStored  bool          // Attempt.LastQuietFile has counts
	loadErr   error
}

// writeCounts is what the next worker process needs to go on counting.
type writeCounts struct {
	Paths  map[string]*pathWrites
	Series map[string]seriesWrites // by seriesOf
	// GivenOutputs has the modification times of the outputs with which the attempt began.
	GivenOutputs map[string]int64
}

// pathWrites describes one path, and the last version that was seen closed.
type pathWrites struct {
	Count          uint32
	Restored       bool
	Size, Modified int64
	Inode          uint64
	EdgeSum        uint32
	Checksum       uint32 // see FileWrites
	IsLog          bool   // it may grow while it is read
	SeenAt         time.Time
	// Truncated: its format shows it. Shrunk: it is smaller than the version before. Unproven: it took a while to write,
	// and there is nothing to compare it with.
	Truncated, Shrunk, Unproven bool
}

type seriesWrites struct {
	Size          int64
	SeenAt        time.Time
	QuickVersions int
}

type openWrite struct {
	stamp            stamp
	since, changedAt time.Time
}

// NewWriteCounter returns a counter for dir, which Begin or Load prepares. checkEnd says what the format of a file shows.
func NewWriteCounter(dir string, attempt Attempt, checkEnd func(root *os.Root, name string) (complete, truncated bool)) *WriteCounter {
	counts := writeCounts{Paths: map[string]*pathWrites{}, Series: map[string]seriesWrites{}, GivenOutputs: map[string]int64{}}
	return &WriteCounter{dir: dir, attempt: attempt, checkEnd: checkEnd, now: time.Now, counts: counts, quietAt: time.Now()}
}

// Begin notes what was restored, before the ranks start.
func (w *WriteCounter) Begin() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if outputs := newOutputSet(nil, w.attempt); outputs != nil {
		err := outputs.withListing(func(_ *os.Root, files []*file) error {
			for _, f := range files {
				w.counts.GivenOutputs[f.path] = f.stamp.modified
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return w.withListing(func(root *os.Root, files []*file) error {
		for _, f := range files {
			p := &pathWrites{Restored: true}
			p.setVersion(root, f)
			w.counts.Paths[f.path] = p
			w.counts.Series[seriesOf(f.path)] = seriesWrites{Size: f.stamp.size}
		}
		w.listed = files
		return nil
	})
}

// Load goes on where an earlier worker process has stopped.
func (w *WriteCounter) Load() {
	w.mu.Lock()
	defer w.mu.Unlock()
	data, err := os.ReadFile(w.attempt.LastQuietFile)
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(data)).Decode(&w.counts)
	}
	w.loadErr = err
}

// Run counts until ctx ends.
func (w *WriteCounter) Run(ctx context.Context) {
	defer w.storeCounts()
	var storedAt time.Time
	shortest := time.Duration(0) // of recent listings: a single slow one says only that the machine was busy
	for ctx.Err() == nil {
		if time.Since(storedAt) >= quietTime {
			w.storeCounts()
			storedAt = time.Now()
		}
		began := time.Now()
		w.countOnce()
		shortest = min(time.Since(began), 2*shortest+time.Millisecond)
		_ = clock.Sleep(ctx, max(countEvery, scanPauseFactor*shortest))
	}
}

func (w *WriteCounter) countOnce() {
	w.mu.Lock()
	defer w.mu.Unlock()
	_ = w.withListing(w.countVersions) // takeSnapshot reports an error that lasts
}

func (w *WriteCounter) storeCounts() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isStored || w.loadErr != nil {
		return
	}
	var data bytes.Buffer
	err := gob.NewEncoder(&data).Encode(&w.counts)
	if err == nil {
		err = atomicfile.WriteNoSync(w.attempt.LastQuietFile, data.Bytes(), 0o600)
	}
	w.isStored = err == nil
}

// ChangedAt returns when the ranks last changed a file that may be part of a save.
func (w *WriteCounter) ChangedAt() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changedAt
}

// IsSaving reports whether a save is under way, and has not stalled.
func (w *WriteCounter) IsSaving() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.checkRested() != nil && w.now().Sub(w.changedAt) < openIdleTime
}

func (w *WriteCounter) withListing(use func(*os.Root, []*file) error) error {
	root, err := (&scanner{workDir: w.attempt.WorkDir}).openRoot(w.dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	files, err := listTree(root)
	if err != nil {
		return err
	}
	return use(root, w.attempt.Excluded.removeFrom(files))
}

// countVersions compares a listing with the one before.
func (w *WriteCounter) countVersions(root *os.Root, files []*file) error {
	if w.now().After(w.restsAt) {
		w.quietAt = w.now()
	}
	open := map[string]openWrite{}
	for _, f := range files {
		p := w.counts.Paths[f.path]
		if p == nil {
			p = &pathWrites{}
			w.counts.Paths[f.path] = p
		}
		switch {
		case p.hasVersion(f):
		case !f.mode.IsRegular() || isByproduct(f.path):
			p.Count = 1
			p.IsLog = true
			p.setVersion(root, f)
			w.isStored = false
		case isBeingWritten(root, f):
			w.noteOpenFile(root, f, open)
		default:
			w.noteClosedFile(root, f, p)
		}
	}
	if len(files) < len(w.listed) { // what replaces them may not be there yet
		w.noteChange(cmp.Or(w.lastRest, quietTime))
	}
	w.listed = files
	w.open = open
	return nil
}

func isBeingWritten(root *os.Root, f *file) bool {
	isOpen, _ := isOpenForWriting(root, f.path) // the next line finds a file that is gone
	info, err := root.Lstat(f.path)
	return isOpen || err != nil || stampOf(info) != f.stamp
}

func (w *WriteCounter) noteChange(rest time.Duration) {
	w.changedAt = w.now()
	if at := w.changedAt.Add(rest); at.After(w.restsAt) {
		w.restsAt = at
	}
}

// noteOpenFile adds f to open, and sets f.saving unless it stays open like a log or a database.
func (w *WriteCounter) noteOpenFile(root *os.Root, f *file, open map[string]openWrite) {
	o, wasOpen := w.open[f.path]
	if !wasOpen {
		o.since = w.now()
	}
	hasChanged := o.stamp != f.stamp
	if hasChanged {
		o.stamp = f.stamp
		o.changedAt = w.now()
	}
	open[f.path] = o
	p := w.counts.Paths[f.path]
	openFor := w.now().Sub(o.since)
	switch {
	case (&interruptedDir{root: root}).survivesKill(f), p.Size > 0 && p.isPrefixOf(root, f):
	case isTrainingState(f.path), w.counts.Series[seriesOf(f.path)].Size > f.stamp.size:
		f.saving = true // however long its writer hangs
	case openFor >= logGrowthTime && beginsWithLines(root, f.path):
	default:
		isSlow := float64(f.stamp.size-p.Size) <= maxLogGrowth*openFor.Seconds()
		isIdle := w.now().Sub(o.changedAt) >= openIdleTime
		f.saving = !isIdle && (openFor < openLongTime || !isSlow)
	}
	f.isLog = !f.saving
	if f.saving && hasChanged {
		w.noteChange(restlessPause)
	}
}

// noteClosedFile counts a new version, unless f was only appended to.
func (w *WriteCounter) noteClosedFile(root *os.Root, f *file, p *pathWrites) {
	w.isStored = false
	isAppended := p.isPrefixOf(root, f)
	p.IsLog = isAppended && !bytes.Contains(readPart(root, f.path, 0, prefixBytes), []byte{0})
	p.setVersion(root, f)
	series, hasEarlier := w.counts.Series[seriesOf(f.path)]
	_, wasOpen := w.open[f.path]
	complete, truncated := w.checkEnd(root, f.path)
	isWhole := complete || f.stamp.changed > f.stamp.modified // it was renamed into place
	isSmaller := isVisiblySmaller(f, &file{stamp: stamp{size: series.Size}}) || (wasOpen && f.stamp.size < series.Size-series.Size/10)
	p.Truncated = truncated
	p.Shrunk = !isWhole && isSmaller
	p.Unproven = !isWhole && wasOpen && !hasEarlier
	p.SeenAt = w.now()
	if p.IsLog {
		return
	}
	if f.isSmall() {
		p.Checksum = crc32.ChecksumIEEE(readPart(root, f.path, 0, int(f.stamp.size)))
	}
	next := seriesWrites{Size: f.stamp.size, SeenAt: p.SeenAt}
	if !isAppended {
		p.Count++
	}
	if w.now().Sub(series.SeenAt) < quietTime+quietTime/2 {
		next.QuickVersions = series.QuickVersions + 1
	}
	w.counts.Series[seriesOf(f.path)] = next
	switch {
	case temporaryRE.MatchString(path.Base(f.path)): // it is seen only by chance
	case next.QuickVersions >= restlessVersions:
		w.lastRest = restlessPause
	default:
		w.lastRest = quietTime
	}
	w.noteChange(cmp.Or(w.lastRest, quietTime))
}

var errSaving = errors.New("a save is under way")

// checkRested returns why the last listing may be of the middle of a save.
func (w *WriteCounter) checkRested() error {
	if i := slices.IndexFunc(w.listed, func(f *file) bool { return f.saving }); i >= 0 {
		return fmt.Errorf("%s is still open", w.listed[i].path)
	}
	restsAt := w.restsAt
	if w.now().Sub(w.quietAt) > neverQuietAfter {
		restsAt = w.changedAt.Add(restlessPause)
	}
	if w.now().Before(restsAt) {
		return errSaving
	}
	return nil
}

// checkWhole returns an error if a rank may have died while it wrote a file.
func (w *WriteCounter) checkWhole(hasEnded bool) error {
	for _, f := range w.listed {
		p := w.counts.Paths[f.path]
		looksCut := p.Shrunk || (hasEnded && p.Unproven)
		isDoubtful := looksCut && w.now().Sub(p.SeenAt) < doubtTime
		isOfLastSave := w.changedAt.Sub(p.SeenAt) < doubtTime
		isTruncated := p.Truncated && isOfLastSave
		isCut := f.saving || isTruncated || isDoubtful
		if !isCut || temporaryRE.MatchString(path.Base(f.path)) {
			continue
		}
		hasLaterStep := stepOf(f.path) >= 0 && w.counts.Series[seriesOf(f.path)].SeenAt.After(p.SeenAt) // so its writer has lived on
		if f.saving || !hasLaterStep {
			return fmt.Errorf("%s was cut short", f.path)
		}
	}
	return nil
}

// takeSnapshot returns the directory as it is now, and fills in share.Writes. Unless share is vouched for, it returns
// ErrNoWholeSave in the middle of a save.
func (w *WriteCounter) takeSnapshot(share *checkpointv1.NodeShare, stored *storedFiles) ([]*file, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.loadErr != nil {
		return nil, fmt.Errorf("%w: the worker was restarted, and has lost count of the saves", ErrNoWholeSave)
	}
	files := []*file{}
	err := w.withListing(func(root *os.Root, listed []*file) error {
		err := w.countVersions(root, listed)
		hasEnded := share.GetRound() == finalRound
		if !share.GetVouched() && !hasEnded {
			err = w.checkRested()
		}
		if !share.GetVouched() && err == nil {
			err = w.checkWhole(hasEnded)
		}
		if err != nil {
			return err
		}
		for _, f := range listed {
			own := *f
			own.isLog = f.isLog || w.counts.Paths[f.path].IsLog
			files = append(files, &own)
		}
		stored.reuseBlocks(files)
		return copyNewFiles(root, files)
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = errors.New("the checkpoint directory is gone")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoWholeSave, err)
	}
	for _, name := range slices.Sorted(maps.Keys(w.counts.Paths)) {
		p := w.counts.Paths[name]
		share.Writes = append(share.Writes, &checkpointv1.FileWrites{Path: []byte(name), Count: p.Count, Restored: p.Restored, Checksum: p.Checksum})
	}
	return files, nil
}

// copyNewFiles sets file.copied of the files without blocks, as far as maxCopiedBytes goes.
func copyNewFiles(root *os.Root, files []*file) error {
	for _, f := range filesToRepack(files) {
		f.blocks = nil
	}
	in := folderCache{root: root}
	defer in.close()
	room := int64(maxCopiedBytes)
	for _, f := range files {
		if !f.mode.IsRegular() || len(f.blocks) > 0 || f.stamp.size > min(room, blockSize) {
			continue
		}
		room -= f.stamp.size
		content := make([]byte, f.stamp.size)
		if err := in.readAt(f, 0, content); err != nil {
			return err
		}
		f.copied = bytes.NewReader(content)
	}
	return nil
}

// isGivenOutput reports whether the attempt began with this output.
func (w *WriteCounter) isGivenOutput(f *file) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	modified, ok := w.counts.GivenOutputs[f.path]
	return ok && (f.mode.IsDir() || modified == f.stamp.modified)
}

func (p *pathWrites) hasVersion(f *file) bool {
	isSameContent := p.Size == f.stamp.size && p.Modified == f.stamp.modified
	return p.Inode == f.stamp.inode && (f.mode.IsDir() || isSameContent)
}

func (p *pathWrites) setVersion(root *os.Root, f *file) {
	p.Size = f.stamp.size
	p.Modified = f.stamp.modified
	p.Inode = f.stamp.inode
	if f.mode.IsRegular() {
		p.EdgeSum, _ = edgeChecksum(root, f.path, f.stamp.size) // else its next change counts as a version
	}
}

// isPrefixOf reports whether f is the last version with more at its end.
func (p *pathWrites) isPrefixOf(root *os.Root, f *file) bool {
	return p.Inode == f.stamp.inode && isAppendedTo(root, &file{stamp: stamp{size: p.Size}, edgeSum: p.EdgeSum}, f)
}
