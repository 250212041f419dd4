// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Outputs says where the files are that go with a task's checkpoints although they are outside its checkpoint directory.
type Outputs struct {
	// Dir is where the task starts: Attempt.WorkDir, or a folder below it.
	Dir string
	// List returns the files, links and folders that exist now, relative to Dir, which root has open. A folder
	// does not stand for its content.
	List func(root *os.Root) []string
}

// outputSet uploads and restores the outputs of one attempt. Unlike the files of a save they need not be from one
// moment, so each is judged alone: one that cannot be read whole keeps its last version, and never fails a commit.
type outputSet struct {
	Outputs
	blocks  *blockStore
	scanner scanner
	stored  storedFiles
	// isLoaded says that stored has the outputs of the last checkpoint.
	isLoaded bool
	// hasGivenUp says that no more versions are uploaded: see History.SendOutputsOrGiveUp.
	hasGivenUp bool
	restored   []*file
	// died is when the task was interrupted, or the zero time if that is unknown; nil: it was not.
	died *time.Time
}

// newOutputSet returns nil for an attempt without outputs.
func newOutputSet(blocks *blockStore, attempt Attempt) *outputSet {
	if attempt.Outputs == nil {
		return nil
	}
	o := &outputSet{Outputs: *attempt.Outputs, blocks: blocks}
	o.stored = storedFiles{byPath: map[string]*file{}, committedBlocks: map[block]bool{}}
	o.scanner = scanner{workDir: attempt.WorkDir, stored: &o.stored, openFiles: map[string]*openFileState{}}
	return o
}

// setCommitted records the outputs of the last checkpoint. o may be nil.
func (o *outputSet) setCommitted(files []*file) {
	if o != nil {
		o.stored.setCommitted(files)
		o.isLoaded = true
	}
}

// withListing calls use with the outputs and their folders, sorted by path.
func (o *outputSet) withListing(use func(root *os.Root, files []*file) error) error {
	root, err := o.scanner.openRoot(o.Dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	began, names := time.Now(), map[string]bool{}
	for _, name := range o.List(root) {
		for ; name != "." && filepath.IsLocal(name); name = path.Dir(name) {
			names[name] = true
		}
	}
	var files []*file
	isFolder := map[string]bool{".": true}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if f := statOutput(root, name); f != nil && isFolder[path.Dir(name)] {
			files, isFolder[name] = append(files, f), f.mode.IsDir()
		}
	}
	if o.died == nil { // else the last scan has to tell which were open
		o.scanner.noteOpenFiles(root, files)
	}
	o.scanner.listTime += time.Since(began)
	return use(root, files)
}

// statOutput returns nil unless name is a file, a folder or a link.
func statOutput(root *os.Root, name string) *file {
	info, err := root.Lstat(name)
	if err != nil {
		return nil
	}
	f := &file{path: name, mode: info.Mode() & (fs.ModeType | fs.ModePerm), stamp: stampOf(info)}
	switch f.mode.Type() {
	case 0:
	case fs.ModeDir:
		f.mode |= 0o700 // a restore moves files into it
	case fs.ModeSymlink:
		if f.target, err = root.Readlink(name); err != nil {
			return nil
		}
		if filepath.IsAbs(f.target) {
			f.target = relativeTarget(root.Name(), f)
		}
	default:
		return nil
	}
	return f
}

// edgeChecksum returns File.edge_sum of the first size bytes of a file; false: they cannot be read.
func edgeChecksum(root *os.Root, name string, size int64) (uint32, bool) {
	n := min(size, prefixBytes)
	edges := append(readPart(root, name, 0, int(n)), readPart(root, name, size-n, int(n))...)
	return crc32.ChecksumIEEE(edges), int64(len(edges)) == 2*n
}

// isAppendedTo reports whether now is was with more at its end. Either may be nil.
func isAppendedTo(root *os.Root, was, now *file) bool {
	if was == nil || now == nil || !was.mode.IsRegular() || now.stamp.size <= was.stamp.size {
		return false
	}
	sum, ok := edgeChecksum(root, now.path, was.stamp.size)
	return ok && sum == was.edgeSum
}

// isHalfWritten reports whether the task is writing f, or was when it died, and what is there so far is of no use.
func (o *outputSet) isHalfWritten(root *os.Root, f *file) bool {
	was := o.stored.byPath[f.path]
	if o.died != nil && was != nil && o.died.Sub(f.stamp.lastChange()) < quietTime && isVisiblySmaller(f, was) {
		return true
	}
	if open := o.scanner.openFiles[f.path]; open == nil || !open.saving || open.was != f.stamp {
		return false
	}
	if was != nil {
		return !isAppendedTo(root, was, f)
	}
	start := readPart(root, f.path, 0, prefixBytes)
	hasLines := bytes.Contains(start, []byte("\n")) && !bytes.Contains(start, []byte{0}) && path.Ext(f.path) != ".json"
	return !hasLines && !(&interruptedDir{root: root}).survivesKill(f)
}

// isSaving reports whether any output is half written. o may be nil.
func (o *outputSet) isSaving() (saving bool) {
	if o != nil {
		_ = o.withListing(func(root *os.Root, files []*file) error { // without its directory, none is
			saving = slices.ContainsFunc(files, func(f *file) bool { return f.saving && o.isHalfWritten(root, f) })
			return nil
		})
	}
	return saving
}

// sendAhead is History.Sync for the outputs. Logs are left to the commit, since they will have grown by then.
func (o *outputSet) sendAhead(ctx context.Context) (sent int64, _ error) {
	err := o.withListing(func(root *os.Root, files []*file) error {
		defer o.stored.countUnsent(files)
		u := &uploader{root: root, blocks: o.blocks, streams: backgroundStreams}
		err := o.sendFiles(ctx, u, slices.DeleteFunc(slices.Clone(files), func(f *file) bool {
			return !f.mode.IsRegular() || f.isSmall() || o.stored.has(f) || o.scanner.openFiles[f.path] != nil ||
				time.Since(f.stamp.lastChange()) < quietTime || isAppendedTo(root, o.stored.byPath[f.path], f)
		}))
		sent = u.sent.Load()
		return err
	})
	return sent, err
}

// outputRule says which version of each output goes with a checkpoint.
type outputRule struct {
	// savedAt is when the task finished the save. What it wrote before is whole, even if it is still open. Zero:
	// that holds for all.
	savedAt time.Time
	// keepsLogs leaves out what was appended to a file since the last checkpoint.
	keepsLogs bool
}

// precedesSave reports whether a save counts on f as it is: f was written before, or is a stream that was begun before.
func (o *outputSet) precedesSave(f *file, savedAt time.Time) bool {
	if savedAt.IsZero() || f.stamp.lastChange().UnixMilli() <= savedAt.UnixMilli() {
		return true
	}
	born := birthTime(filepath.Join(o.Dir, f.path))
	return o.stored.byPath[f.path] == nil && born > 0 && born < savedAt.UnixNano()
}

// upload sends what the store lacks, and returns the outputs for a manifest.
func (o *outputSet) upload(ctx context.Context, rule outputRule) (outputs []*file, _ error) {
	committed := map[string]*file{}
	for _, f := range o.stored.committed {
		committed[f.path] = f
	}
	err := o.withListing(func(root *os.Root, files []*file) error {
		if err := o.forgetUnusable(ctx); err != nil {
			return err
		}
		o.stored.reuseBlocks(files)
		toSend := filesToRepack(files)
		for _, f := range files {
			switch {
			case !f.mode.IsRegular(), o.stored.has(f), o.hasGivenUp:
			case rule.keepsLogs && isAppendedTo(root, committed[f.path], f):
			case !o.precedesSave(f, rule.savedAt) && o.isHalfWritten(root, f):
			default:
				toSend = append(toSend, f)
			}
		}
		if err := o.sendFiles(ctx, &uploader{root: root, blocks: o.blocks, streams: maxStreams}, toSend); err != nil {
			return err
		}
		for _, f := range files {
			if !f.mode.IsRegular() {
				outputs = append(outputs, f)
			} else if sent := o.stored.byPath[f.path]; sent != nil && sent.mode.IsRegular() {
				outputs = append(outputs, sent)
			}
		}
		return nil
	})
	return outputs, err
}

// forgetUnusable forgets the stored versions to whose blocks no new manifest may refer.
func (o *outputSet) forgetUnusable(ctx context.Context) error {
	for name, f := range o.stored.byPath {
		for _, b := range f.blocks {
			if o.stored.committedBlocks[b] {
				continue
			}
			if usable, err := o.blocks.isUsable(ctx, b); err != nil {
				return err
			} else if !usable {
				delete(o.stored.byPath, name)
			}
		}
	}
	return nil
}

// sendFiles uploads files and adds them to stored, except those that were rewritten each time they were read.
func (o *outputSet) sendFiles(ctx context.Context, u *uploader, files []*file) error {
	var pack []*file // small files, which are in memory until they fill a block
	var packBytes int64
	for i, listed := range files {
		f, err := o.readWhole(ctx, u, listed)
		switch {
		case errors.Is(err, errChanged):
		case err != nil:
			return err
		case f.isSmall():
			pack, packBytes = append(pack, f), packBytes+f.stamp.size
		default:
			o.stored.byPath[f.path] = f
		}
		if packBytes > blockSize-smallFileBytes || i == len(files)-1 {
			if err := u.uploadCaptured(ctx, pack); err != nil {
				return err
			}
			o.stored.add(pack)
			pack, packBytes = nil, 0
		}
	}
	return nil
}

// readWhole uploads a large file, or copies a small one into memory. It returns the version that it has read: f, or
// a later one if f was replaced meanwhile.
func (o *outputSet) readWhole(ctx context.Context, u *uploader, f *file) (*file, error) {
	open := o.scanner.openFiles[f.path]
	staysOpen := open != nil && !open.saving // like a database, which may never be unchanged for long enough
	for range maxReadTries {
		err := readListedLength(ctx, u, f)
		if err != nil && !errors.Is(err, errChanged) {
			return nil, err
		}
		now := statOutput(u.root, f.path)
		if now == nil || !now.mode.IsRegular() {
			break
		}
		if err == nil && (now.stamp == f.stamp || staysOpen || isAppendedTo(u.root, f, now)) {
			return f, nil
		}
		if busy, _ := isOpenForWriting(u.root, f.path); busy {
			break
		}
		f = now
	}
	return nil, errChanged
}

// readListedLength is one try of readWhole. A file that cannot be read counts as changed.
func readListedLength(ctx context.Context, u *uploader, f *file) error {
	sum, ok := edgeChecksum(u.root, f.path, f.stamp.size)
	if !ok {
		return errChanged
	}
	f.edgeSum, f.blocks, f.offset = sum, nil, 0
	f.isLog = true // so that it may grow meanwhile
	if !f.isSmall() {
		return u.uploadFiles(ctx, []*file{f})
	}
	content := readPart(u.root, f.path, 0, int(f.stamp.size))
	if int64(len(content)) < f.stamp.size {
		return errChanged
	}
	f.copied = bytes.NewReader(content)
	return nil
}

// restore puts the committed outputs into Dir, over those of the project. It may be repeated after an error.
func (o *outputSet) restore(ctx context.Context, d *download, checkpointDir string) (err error) {
	// Nothing may be in the way of the checkpoint directory: a link would lead its restore out of Dir.
	files := slices.DeleteFunc(slices.Clone(o.stored.committed), func(f *file) bool {
		at := filepath.Join(o.Dir, f.path) + "/"
		return strings.HasPrefix(at, checkpointDir+"/") || !f.mode.IsDir() && strings.HasPrefix(checkpointDir, at)
	})
	if len(files) == 0 {
		return nil
	}
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return err
	}
	root, err := o.scanner.openRoot(o.Dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // no file is open in it
	if err := restoreInto(ctx, d, root, o.Dir, files); err != nil {
		return err
	}
	o.restored = files
	return nil
}

// restoreInto writes files over those in dir, which root has open.
func restoreInto(ctx context.Context, d *download, root *os.Root, dir string, files []*file) (err error) {
	for _, f := range files {
		if f.mode.IsDir() {
			f.mode |= 0o700 // files are moved out of it, and into it
		}
	}
	part, err := os.MkdirTemp(dir, PartPrefix)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(part)) }()
	if err := d.writeFiles(ctx, part, files); err != nil {
		return err
	}
	var owner syscall.Stat_t
	if err := syscall.Stat(dir, &owner); err != nil {
		return err
	}
	for _, f := range files {
		if err := moveIntoPlace(root, filepath.Base(part), f); err != nil {
			return err
		}
		// The sandbox skips a directory that its user has from the slot's last task.
		if os.Geteuid() == 0 && owner.Uid != 0 {
			if err := root.Lchown(f.path, int(owner.Uid), int(owner.Gid)); err != nil {
				return err
			}
		}
		f.stamp.changed = 0 // unknown, as with Attempt.Chowned
	}
	for _, f := range files {
		if f.mode.IsDir() { // programs find their newest save by these
			_ = root.Chtimes(f.path, time.Time{}, time.Unix(0, f.stamp.modified))
		}
	}
	return nil
}

// moveIntoPlace moves a file out of the folder part, or makes a folder. It replaces what is in the way.
func moveIntoPlace(root *os.Root, part string, f *file) error {
	if there, err := root.Lstat(f.path); err == nil && there.IsDir() && f.mode.IsDir() {
		return nil
	}
	if err := root.RemoveAll(f.path); err != nil {
		return err
	}
	if f.mode.IsDir() {
		return root.Mkdir(f.path, f.mode.Perm())
	}
	return root.Rename(path.Join(part, f.path), f.path)
}

// untouchedPaths returns the restored files that the task has not changed. o may be nil.
func (o *outputSet) untouchedPaths() (paths []string) {
	if o == nil {
		return nil
	}
	root, err := o.scanner.openRoot(o.Dir)
	if err != nil {
		return nil
	}
	defer root.Close() //nolint:errcheck // nothing was written through it
	for _, was := range o.restored {
		if now := statOutput(root, was.path); now != nil && !now.mode.IsDir() && now.unchangedSince(was) {
			paths = append(paths, was.path)
		}
	}
	return paths
}
