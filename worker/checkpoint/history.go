// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	"github.com/volley-batch/volley/internal/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// Attempt is the attempt of a task that writes checkpoints.
type Attempt struct {
	// Lease is larger than that of every attempt before.
	Lease uint64
	Node  string
	Keep  Keep
	// From are checkpoints of other tasks. The first attempt of a task begins with the first of
	// them that exists.
	From []Source
	// WorkDir is a parent directory that the task cannot replace; empty: the checkpoint directory
	// itself. Nothing outside of it is read, whatever links the task makes.
	WorkDir string
	// Chowned: the restored files are given to another user before the task starts, which changes
	// their inode's time of change once more.
	Chowned bool
	// KnownNumber is the number of the newest checkpoint of the task, as the coordinator knows it; 0:
	// unknown.
	KnownNumber uint64
	// LastQuietFile is where the last quiet state of the directory is kept for the next process
	// that goes on with this attempt; empty: nowhere.
	LastQuietFile string
}

// History is the checkpoints of one task, of all its attempts, as the current attempt uses them.
type History struct {
	repo    *Repo
	name    string
	attempt Attempt
	head    *checkpointv1.Head
	// files are those that the store has, by path: of the last checkpoint, and what was sent
	// since.
	files map[string]*file
	// committedFiles are the files of the last checkpoint, in the order of listTree.
	committedFiles []*file
	// lastQuiet is the directory as it was when it was last quiet; nil: it has not been since the
	// last checkpoint.
	lastQuiet []*file
	// openFiles are files that are open for writing, by path.
	openFiles map[string]*openedFile
	// committedBlocks are those of the last checkpoint, which stay in the store as long as it does.
	committedBlocks map[block]bool
	// wastedBytes is how many bytes were sent for checkpoints that were not made.
	wastedBytes uint64
	// unsent is how many bytes of the directory the store lacked at the last look.
	unsent int64
	// headUncertain: a write to the head has failed, and may have succeeded all the same.
	headUncertain bool
	// listTime is how long it took to list the directory.
	listTime time.Duration
	origin   RestoredBytes
}

// RestoredBytes is where the files of the last Restore came from.
func (l *History) RestoredBytes() RestoredBytes { return l.origin }

// Open takes over the history of a task: from now on no earlier attempt can add to it. It returns
// ErrFenced if a later attempt has it, and ErrBehind, without a change, if the store has less
// than as.KnownNumber.
func (r *Repo) Open(ctx context.Context, name string, as Attempt) (*History, error) {
	l := &History{repo: r, name: name, attempt: as, files: map[string]*file{}, openFiles: map[string]*openedFile{}, committedBlocks: map[block]bool{}}
	var first *checkpointv1.Commit
	if len(as.From) > 0 {
		h, _, err := r.readHead(ctx, name)
		if err == nil {
			err = as.checkBehind(h)
		}
		if err == nil && h.GetLease() == 0 {
			first, err = l.inherit(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := l.updateHeadIf(ctx, as.checkBehind, func(h *checkpointv1.Head) {
		// Only with the head itself: an attempt that finds one knows that this was done, also
		// when its checkpoints are gone again.
		if h.GetLease() == 0 && first != nil {
			h.Commits = append(h.Commits, first)
		}
		h.Lease = as.Lease
	}); err != nil {
		return nil, err // a history without its head would look like one without checkpoints
	}
	if as.LastQuietFile != "" {
		l.readLastQuiet()
	}
	return l, nil
}

func (l *History) updateHead(ctx context.Context, change func(*checkpointv1.Head)) error {
	return l.updateHeadIf(ctx, func(*checkpointv1.Head) error { return nil }, change)
}

func (l *History) updateHeadIf(ctx context.Context, check func(*checkpointv1.Head) error, change func(*checkpointv1.Head)) error {
	h, err := l.repo.updateHead(ctx, l.name, func(h *checkpointv1.Head) error {
		if h.GetLease() > l.attempt.Lease {
			return fmt.Errorf("%w: lease %d, this is %d", ErrFenced, h.GetLease(), l.attempt.Lease)
		}
		if err := check(h); err != nil {
			return err
		}
		change(h)
		return nil
	})
	if err == nil {
		l.head = h
	}
	return err
}

// Ping returns an error if the store does not answer.
func (l *History) Ping(ctx context.Context) error {
	_, err := l.repo.Commits(ctx, l.name)
	return err
}

// Last is the newest checkpoint; nil: there is none.
func (l *History) Last() *checkpointv1.Commit {
	if n := len(l.head.GetCommits()); n > 0 {
		return l.head.GetCommits()[n-1]
	}
	return nil
}

// openRoot opens the checkpoint directory without following a link out of Attempt.WorkDir.
func (l *History) openRoot(dir string) (*os.Root, error) {
	if l.attempt.WorkDir == "" {
		return os.OpenRoot(dir)
	}
	name, err := filepath.Rel(l.attempt.WorkDir, dir)
	if err != nil {
		return nil, err
	}
	within, err := os.OpenRoot(l.attempt.WorkDir)
	if err != nil {
		return nil, err
	}
	defer within.Close() //nolint:errcheck // nothing was written through it
	return within.OpenRoot(name)
}

// isStored says whether the store has the file as it is now.
func (l *History) isStored(f *file) bool { return f.unchangedSince(l.files[f.path]) }

// quietTime is how long nothing may have changed in a directory that is quiet.
const quietTime = time.Second

// IsQuiet says whether the task is not saving: no file is being written, and nothing has changed
// for a second except logs.
func (l *History) IsQuiet(dir string) (bool, error) {
	root, err := l.openRoot(dir)
	if err != nil {
		return false, err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	files, err := l.listFiles(root)
	if err != nil {
		return false, err
	}
	return isTreeQuiet(root, files, time.Now())
}

// isTreeQuiet is IsQuiet for files that are listed. Folders count: a removed file is not in the
// list, and what replaces it may not be there yet.
func isTreeQuiet(root *os.Root, files []*file, now time.Time) (bool, error) {
	info, err := root.Stat(".")
	if err != nil {
		return false, err
	}
	if now.Sub(info.ModTime()) < quietTime {
		return false, nil
	}
	return !slices.ContainsFunc(files, func(f *file) bool {
		return f.saving || !f.log && now.Sub(time.Unix(0, f.stamp.modified)) < quietTime
	}), nil
}

// Sync sends large files that have changed and are complete, so that less is left for Commit. It
// makes no checkpoint.
func (l *History) Sync(ctx context.Context, dir string) (sent int64, err error) {
	root, err := l.openRoot(dir)
	if err != nil {
		return 0, err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	files, err := l.listFiles(root)
	if err != nil {
		return 0, err
	}
	var rest []*file
	for _, f := range files {
		// Small ones are gathered for the checkpoint: each time, they would be a block.
		if f.mode.IsRegular() && !f.isSmall() && !l.isStored(f) && !f.saving && time.Since(time.Unix(0, f.stamp.modified)) >= quietTime {
			rest = append(rest, f)
		}
	}
	quiet, err := isTreeQuiet(root, files, time.Now())
	if err != nil {
		return 0, err
	}
	defer l.countUnsent(files)
	r := &uploader{root: root, blocks: l.repo.blocks, streams: backgroundStreams}
	for _, f := range rest {
		before := r.sent.n.Load()
		switch err := r.uploadFiles(ctx, []*file{f}); {
		case err == nil:
			f.sentAhead = uint64(r.sent.n.Load() - before)
			l.files[f.path] = f
		case !errors.Is(err, errChanged):
			return r.sent.n.Load(), err
		}
	}
	if quiet && !slices.EqualFunc(l.committedFiles, files, isSameFile) && !slices.EqualFunc(l.lastQuiet, files, isSameFile) {
		l.keepLastQuiet(root, files)
	}
	return r.sent.n.Load(), nil
}

// MeasureUnsent updates Unsent without sending anything.
func (l *History) MeasureUnsent(dir string) error {
	root, err := l.openRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	files, err := l.listFiles(root)
	if err == nil {
		l.countUnsent(files)
	}
	return err
}

func (l *History) countUnsent(files []*file) {
	l.unsent = 0
	for _, f := range files {
		if f.mode.IsRegular() && !l.isStored(f) {
			l.unsent += f.stamp.size
		}
	}
}

// manifestVersion is the one that this program writes and reads.
const manifestVersion = 1

// Commit makes a checkpoint of the directory as it is, and returns it. A file that changes
// meanwhile is read again, up to three times; then the error is ErrNeverQuiet. If nothing has
// changed since the last checkpoint and there is no note, it returns that one; nil: there is
// none, and the directory is empty.
func (l *History) Commit(ctx context.Context, dir string, note *checkpointv1.Note) (*checkpointv1.Commit, error) {
	return l.commit(ctx, dir, note, nil)
}

// CommitQuiet is Commit for a task that runs on and has not asked for a checkpoint. If anything
// changes before all is read, it makes none and returns ErrNeverQuiet: reading changed files again
// could mix files of two saves.
func (l *History) CommitQuiet(ctx context.Context, dir string) (*checkpointv1.Commit, error) {
	return l.commit(ctx, dir, nil, &quietPeriod{})
}

// HasExplicitCommit says whether the task has ever asked for a checkpoint itself. Then only the
// task knows when its files belong together, and no other checkpoints are made while it runs.
func (l *History) HasExplicitCommit() bool { return l.Last().GetNote() != nil }

func (l *History) commit(ctx context.Context, dir string, note *checkpointv1.Note, quiet *quietPeriod) (*checkpointv1.Commit, error) {
	said, began := note, l.repo.now()
	files, sent, err := l.upload(ctx, dir, quiet)
	if err != nil {
		return nil, err
	}
	switch last := l.Last(); {
	case note != nil || l.headUncertain:
	case last == nil && len(files) == 0:
		return nil, nil //nolint:nilnil // there is nothing to keep, and nothing was kept before
	case last != nil && l.isUnchanged(files):
		return last, nil
	}
	if note == nil && l.HasExplicitCommit() {
		note = &checkpointv1.Note{} // keeps HasExplicitCommit true
	}
	m, c := manifestOf(files)
	// A name of its own: what an earlier try has written may be in the head, whatever was
	// answered.
	c.Manifest = fmt.Sprintf("%d-%x", l.attempt.Lease, l.repo.now().UnixNano())
	c.TimeMs, c.Lease, c.Node, c.Note, c.Sent = l.repo.now().UnixMilli(), l.attempt.Lease, l.attempt.Node, note, min(sent, c.GetBytes())
	c.UntilMs = workUntilMs(files, said, began)
	if err := writeMessage(ctx, l.repo.store, manifestKey(l.name, c.GetManifest()), m, objstore.Condition{Absent: true}); err != nil && !errors.Is(err, objstore.ErrCondition) {
		return nil, err
	}
	var dropped []string
	err = l.updateHead(ctx, func(h *checkpointv1.Head) {
		dropped = nil
		if slices.ContainsFunc(h.GetCommits(), func(o *checkpointv1.Commit) bool { return o.GetManifest() == c.GetManifest() }) {
			return // an answer was lost
		}
		c.Number = 1
		if n := len(h.GetCommits()); n > 0 {
			c.Number = h.GetCommits()[n-1].GetNumber() + 1
		}
		h.Commits, dropped = l.attempt.Keep.apply(append(h.GetCommits(), c))
	})
	l.headUncertain = err != nil
	if err != nil {
		return nil, err
	}
	l.noteCommitted(files)
	for i, name := range dropped {
		dropped[i] = manifestKey(l.name, name)
	}
	// A manifest that is left behind costs a little room until Collect finds it.
	_ = l.repo.store.Delete(ctx, dropped...)
	return c, nil
}

// upload sends what the store lacks of the directory. It returns the files and how many bytes
// were sent for them, earlier by Sync and by failed tries included.
func (l *History) upload(ctx context.Context, dir string, quiet *quietPeriod) (files []*file, sent uint64, err error) {
	root, err := l.openRoot(dir)
	if err != nil {
		return nil, 0, err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	r := &uploader{root: root, blocks: l.repo.blocks, streams: maxStreams}
	defer func() { l.wastedBytes += uint64(r.sent.n.Load()) }()
	for n := 1; ; n++ {
		begin := l.repo.now()
		files, err = l.tryUpload(ctx, r, quiet)
		if err == nil && l.repo.now().Sub(begin) < lookupValidFor {
			break
		}
		if err == nil { // what was found at its beginning may be condemned by now
			n--
			for _, f := range files {
				l.files[f.path] = f
			}
			continue
		}
		if !errors.Is(err, errChanged) {
			return nil, 0, err
		}
		if n == maxReadTries || quiet != nil {
			return nil, 0, fmt.Errorf("%w: %w", ErrNeverQuiet, err)
		}
		if err := clock.Sleep(ctx, rereadPause<<n); err != nil {
			return nil, 0, err
		}
	}
	sent = l.wastedBytes + uint64(r.sent.n.Load())
	for _, f := range files {
		sent += f.sentAhead
	}
	return files, sent, nil
}

// tryUpload lists the directory and sends what the store lacks. With quiet it returns errChanged
// unless the directory was quiet before and stays so.
func (l *History) tryUpload(ctx context.Context, r *uploader, quiet *quietPeriod) ([]*file, error) {
	if quiet != nil && quiet.lastQuiet != nil {
		return l.storeLastQuiet(ctx, r, quiet.lastQuiet)
	}
	moment := quiet != nil && quiet.copies != nil
	var files []*file
	var err error
	begin := time.Now()
	if moment {
		files, err = l.captureAtPause(r.root, quiet)
	} else {
		files, err = l.listFiles(r.root)
	}
	if err != nil {
		return nil, err
	}
	if quiet != nil && !moment {
		if rested, err := isTreeQuiet(r.root, files, begin); err != nil || !rested {
			return nil, cmp.Or(err, errChanged)
		}
	}
	fresh := map[*file]bool{}
	for _, f := range files {
		if !f.mode.IsRegular() {
			continue
		}
		if !l.isStored(f) {
			fresh[f] = true
			continue
		}
		was := l.files[f.path]
		f.blocks, f.offset, f.sentAhead = was.blocks, was.offset, was.sentAhead
		for _, b := range f.blocks {
			ok := l.committedBlocks[b]
			if !ok {
				if ok, err = l.repo.blocks.isUsable(ctx, b); err != nil {
					return nil, err
				}
			}
			if !ok {
				fresh[f] = true
				break
			}
		}
	}
	for _, f := range filesToRepack(files) {
		// What is not copied, and may have changed by now, can wait.
		if !moment || f.copied != nil || begin.Sub(f.stamp.lastChange()) > hotFor {
			fresh[f] = true
		}
	}
	var read []*file
	for _, f := range files {
		if fresh[f] {
			f.blocks, f.offset = nil, 0
			read = append(read, f)
		}
	}
	if moment {
		return files, l.uploadAtPause(ctx, r, read)
	}
	if err := r.uploadFiles(ctx, read); err != nil || quiet == nil {
		return files, err
	}
	return files, l.checkUnchanged(r.root, files)
}

// Unsent is how many bytes of the directory a checkpoint would have had to send at the time
// of the last Sync or Commit.
func (l *History) Unsent() int64 { return l.unsent }

// noteCommitted notes the files of a new checkpoint.
func (l *History) noteCommitted(files []*file) {
	l.unsent, l.committedFiles, l.lastQuiet = 0, files, nil
	l.noteCounted(files)
	clear(l.files)
	clear(l.committedBlocks)
	for _, f := range files {
		l.files[f.path] = f
		for _, b := range f.blocks {
			l.committedBlocks[b] = true
		}
	}
}

// noteCounted resets the counts of bytes that were sent for these files: a checkpoint contains
// them.
func (l *History) noteCounted(files []*file) {
	l.wastedBytes = 0
	for _, f := range files {
		f.sentAhead = 0
	}
}

// isUnchanged says whether the files are those of the last checkpoint. Files that Sync has sent
// since are in no checkpoint yet.
func (l *History) isUnchanged(files []*file) bool {
	return uint64(len(files)) == l.Last().GetFiles() && slices.EqualFunc(l.committedFiles, files, func(was, f *file) bool {
		return isSameFile(was, f) && slices.Equal(was.blocks, f.blocks)
	})
}

// isSameFile says whether a file has not changed since it was listed.
func isSameFile(was, f *file) bool {
	return was.path == f.path && was.mode == f.mode && was.target == f.target && (!f.mode.IsRegular() || f.unchangedSince(was))
}
