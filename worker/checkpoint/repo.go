// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// Errors of this package. Those of the store are passed on.
var (
	// ErrFenced means that a later attempt of the task has opened the history.
	ErrFenced = errors.New("a later attempt of the task has taken over its checkpoints")
	// ErrNeverQuiet means that files changed every time they were read.
	ErrNeverQuiet = errors.New("files change all the time")
	// ErrCorrupt means that an object in the store is damaged.
	ErrCorrupt = errors.New("damaged checkpoint")
	// ErrBehind means that the store lacks a checkpoint that the task is known to have made.
	ErrBehind = errors.New("the store is behind")
	// ErrNoCheckpoint means that the requested checkpoint does not exist.
	ErrNoCheckpoint = errors.New("no such checkpoint")
)

// Repo is the checkpoint repository in an object store. It is safe for concurrent use.
type Repo struct {
	store  objstore.Store
	blocks *blockStore
	now    func() time.Time
}

// NewRepo returns the repository in a store, without accessing the store.
func NewRepo(store objstore.Store) *Repo { return newRepo(store, time.Now) }

func newRepo(store objstore.Store, now func() time.Time) *Repo {
	return &Repo{store: store, now: now, blocks: &blockStore{store: store, now: now, found: map[sum]foundBlock{}, bufferPool: newBufferPool()}}
}

// UseCache keeps restored blocks in a cache, and restores from it.
func (r *Repo) UseCache(c *Cache) { r.blocks.cache = c }

// UsePeers makes later restores try the caches of peers before the store.
func (r *Repo) UsePeers(p Peers, log *slog.Logger) {
	r.blocks.pool = &peerPool{Peers: p, log: log, skipUntil: map[string]time.Time{}}
}

// RestoredBytes returns the totals of all restores from this repository.
func (r *Repo) RestoredBytes() RestoredBytes { return r.blocks.total.load() }

// Open takes over the history of a task, which fences off all earlier attempts. It returns ErrFenced if a
// later attempt has opened it, and ErrBehind, without a change, if the store lacks checkpoint
// attempt.KnownNumber.
func (r *Repo) Open(ctx context.Context, name string, attempt Attempt) (*History, error) {
	h := newHistory(r, name, attempt)
	var first *checkpointv1.Commit
	if len(attempt.From) > 0 {
		head, _, err := r.readHead(ctx, name)
		if err == nil {
			err = attempt.checkBehind(head)
		}
		if err == nil && head.GetLease() == 0 {
			first, err = h.inherit(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := h.updateHeadIf(ctx, attempt.checkBehind, func(head *checkpointv1.Head) {
		// The inherited checkpoint is added only when the head is created, so a task never inherits
		// twice, even after its checkpoints were removed.
		if head.GetLease() == 0 && first != nil {
			head.Commits = append(head.Commits, first)
			head.Shortfall = h.inheritedShortfall
		}
		head.Lease, head.DirName = attempt.Lease, cmp.Or(attempt.DirName, head.GetDirName(), h.inheritedDirName)
	}); err != nil {
		return nil, err // a history without its head would look like one without checkpoints
	}
	r.blocks.forgetLookups()
	h.lastQuiet.load(h.isNewerThanLast)
	return h, nil
}

// Histories yields the names of all histories with a prefix, in order.
func (r *Repo) Histories(ctx context.Context, prefix string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for o, err := range r.store.List(ctx, historiesPrefix+prefix) {
			if err != nil {
				yield("", err)
				return
			}
			if name, ok := strings.CutSuffix(strings.TrimPrefix(o.Key, historiesPrefix), "/head"); ok && !yield(name, nil) {
				return
			}
		}
	}
}

// Commits returns the checkpoints of a history, oldest first; none if it does not exist.
func (r *Repo) Commits(ctx context.Context, history string) ([]*checkpointv1.Commit, error) {
	h, _, err := r.readHead(ctx, history)
	return h.GetCommits(), err
}

// Get writes the checkpoint with a number into dir, without taking over its history; 0: the newest.
func (r *Repo) Get(ctx context.Context, history string, number uint64, dir string) (*checkpointv1.Commit, error) {
	return r.GetFolder(ctx, history, number, "", dir)
}

// GetFolder is Get for one folder of a checkpoint, or for all of it if folder is empty. The returned
// commit counts only the files written.
func (r *Repo) GetFolder(ctx context.Context, history string, number uint64, folder, dir string) (*checkpointv1.Commit, error) {
	commits, err := r.Commits(ctx, history)
	if err != nil {
		return nil, err
	}
	i := len(commits) - 1
	if number > 0 {
		i = slices.IndexFunc(commits, func(c *checkpointv1.Commit) bool { return c.GetNumber() == number })
	}
	if i < 0 {
		return nil, fmt.Errorf("%w: %d of %s", ErrNoCheckpoint, number, history)
	}
	files, err := r.restore(ctx, &download{blockStore: r.blocks}, history, commits[i], folder, dir)
	c := proto.CloneOf(commits[i])
	if folder != "" {
		c.Files, c.Bytes = uint64(len(files)), 0
		for _, f := range files {
			c.Bytes += uint64(f.stamp.size)
		}
	}
	return c, err
}

// PartPrefix begins the name of the temporary directory into which a checkpoint is restored, beside its
// destination.
const PartPrefix = ".checkpoint-"

func (r *Repo) restore(ctx context.Context, t *download, history string, c *checkpointv1.Commit, folder, dir string) (files []*file, err error) {
	if there, err := os.ReadDir(dir); len(there) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, cmp.Or(err, error(&fs.PathError{Op: "restore into", Path: dir, Err: fs.ErrExist}))
	}
	m, err := r.readManifest(ctx, history, c)
	if err != nil {
		return nil, err
	}
	if files, err = filesOf(m); err != nil {
		return nil, fmt.Errorf("checkpoint %d of %s: %w", c.GetNumber(), history, err)
	}
	if folder != "" {
		if files = inFolder(files, folder); files == nil {
			return nil, fmt.Errorf("%w: %d of %s has no folder %s", ErrNoCheckpoint, c.GetNumber(), history, folder)
		}
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return nil, err
	}
	// Restore beside dir and rename, so that a task never sees a partial checkpoint.
	part, err := os.MkdirTemp(filepath.Dir(dir), PartPrefix)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(part)) }()
	defer r.blocks.cache.noteJob(jobOfHistory(history), files)
	if err := t.writeFiles(ctx, part, files); err != nil {
		return nil, fmt.Errorf("restore checkpoint %d of %s: %w", c.GetNumber(), history, err)
	}
	if err := os.Chmod(part, 0o755); err != nil {
		return nil, err
	}
	if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err // it is not empty
	}
	return files, os.Rename(part, dir)
}

// restoreOverProject is restore for a directory with other files, which stay unless the checkpoint has their paths. It may
// be repeated after an error.
func (r *Repo) restoreOverProject(ctx context.Context, t *download, history string, c *checkpointv1.Commit, root *os.Root, dir string) ([]*file, error) {
	m, err := r.readManifest(ctx, history, c)
	if err != nil {
		return nil, err
	}
	files, err := filesOf(m)
	if err == nil {
		defer r.blocks.cache.noteJob(jobOfHistory(history), files)
		err = restoreInto(ctx, t, root, dir, files)
	}
	if err != nil {
		return nil, fmt.Errorf("restore checkpoint %d of %s: %w", c.GetNumber(), history, err)
	}
	return files, nil
}

// inFolder returns the files below a folder, with paths made relative to it; nil: there is no such
// folder.
func inFolder(files []*file, folder string) (in []*file) {
	for _, f := range files {
		if f.path == folder && f.mode.IsDir() {
			in = []*file{}
		}
		if name, ok := strings.CutPrefix(f.path, folder+"/"); ok {
			f.path = name
			in = append(in, f)
		}
	}
	return in
}

// Pin sets whether a checkpoint is exempt from the retention policy.
func (r *Repo) Pin(ctx context.Context, history string, number uint64, pinned bool) error {
	_, err := r.updateHead(ctx, history, func(h *checkpointv1.Head) error {
		i := slices.IndexFunc(h.GetCommits(), func(c *checkpointv1.Commit) bool { return c.GetNumber() == number })
		if i < 0 {
			return fmt.Errorf("%w: %d of %s", ErrNoCheckpoint, number, history)
		}
		h.Commits[i].Pinned = pinned
		return nil
	})
	return err
}

// Drop deletes the history of a task that will not run again, and returns how many checkpoints it
// had. Collect frees their blocks.
func (r *Repo) Drop(ctx context.Context, history string) (int, error) {
	commits, err := r.Commits(ctx, history)
	if err != nil {
		return 0, err
	}
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	// A shutdown lets it finish, since no later Drop finds the manifests without their head.
	const shutdownGrace = 5 * time.Second
	deleting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(shutdownGrace, cancel) })
	defer stop()
	// Delete the head first: the manifests are then garbage for Collect, even after a crash.
	keys := []string{headKey(history)}
	for _, c := range commits {
		keys = append(keys, manifestKey(history, c.GetManifest()))
	}
	for _, key := range keys {
		if err := r.store.Delete(deleting, key); err != nil {
			return 0, err
		}
	}
	return len(commits), nil
}

// Remove deletes the checkpoint with a number, or all with 0, and returns how many. Pinned ones
// stay unless pinned is set. Collect frees their blocks.
func (r *Repo) Remove(ctx context.Context, history string, number uint64, pinned bool) (removed, stayed int, err error) {
	var gone []string
	h, err := r.updateHead(ctx, history, func(h *checkpointv1.Head) error {
		gone, stayed = nil, 0
		h.Commits = slices.DeleteFunc(h.GetCommits(), func(c *checkpointv1.Commit) bool {
			switch {
			case number > 0 && c.GetNumber() != number:
				return false
			case c.GetPinned() && !pinned:
				stayed++
				return false
			}
			gone = append(gone, manifestKey(history, c.GetManifest()))
			return true
		})
		if number > 0 && len(gone)+stayed == 0 {
			return fmt.Errorf("%w: %d of %s", ErrNoCheckpoint, number, history)
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	if len(h.GetCommits()) == 0 {
		_, err = r.Drop(ctx, history)
	}
	return len(gone), stayed, errors.Join(err, r.store.Delete(ctx, gone...))
}

// Collect deletes the blocks that no checkpoint uses, in the two steps that the package comment
// describes. With dry it only reports what it would do. Of two concurrent runs, one returns an error that
// wraps objstore.ErrCondition.
func (r *Repo) Collect(ctx context.Context, dry bool) (CollectStats, error) {
	now, err := storeTime(ctx, r.store)
	if err != nil {
		return CollectStats{}, err
	}
	g := &collector{repo: r, now: now, live: map[block]bool{}, unreferenced: map[string]time.Time{}, marked: map[string]bool{}}
	err = g.run(ctx, dry)
	return g.stats, err
}

const historiesPrefix = "lines/"

// KeyPrefixes returns how the keys begin that are needed to save and restore the histories with a prefix.
func KeyPrefixes(histories string) []string {
	return []string{"blocks/", condemnedKey, historiesPrefix + histories}
}

func headKey(history string) string { return historiesPrefix + history + "/head" }

func manifestKey(history, name string) string { return historiesPrefix + history + "/" + name }

// readHead reads the head of a history and its tag. Without one, both are empty.
func (r *Repo) readHead(ctx context.Context, history string) (*checkpointv1.Head, string, error) {
	h := &checkpointv1.Head{}
	tag, err := readMessage(ctx, r.store, headKey(history), h)
	if errors.Is(err, objstore.ErrNotFound) {
		return h, "", nil
	}
	return h, tag, err
}

func (r *Repo) readManifest(ctx context.Context, history string, c *checkpointv1.Commit) (*checkpointv1.Manifest, error) {
	m := &checkpointv1.Manifest{}
	_, err := readMessage(ctx, r.store, manifestKey(history, c.GetManifest()), m)
	if errors.Is(err, objstore.ErrNotFound) { // History.UpdateOutputs may just have replaced it
		commits, headErr := r.Commits(ctx, history)
		for _, now := range commits {
			if now.GetNumber() == c.GetNumber() && now.GetManifest() != c.GetManifest() {
				return r.readManifest(ctx, history, now)
			}
		}
		err = cmp.Or(headErr, err)
	}
	if err != nil {
		return nil, err
	}
	if m.GetVersion() != manifestVersion {
		return nil, fmt.Errorf("checkpoint %d of %s is of version %d; this program reads %d", c.GetNumber(), history, m.GetVersion(), manifestVersion)
	}
	return m, nil
}

// headUpdateTries is how often a head is written again after another writer was faster.
const headUpdateTries = 20

// updateHead changes a head by compare-and-set. After a conflict it calls change again with the new head.
// A response can be lost, so change must detect that it has been applied already.
func (r *Repo) updateHead(ctx context.Context, history string, change func(*checkpointv1.Head) error) (*checkpointv1.Head, error) {
	var last error
	for range headUpdateTries {
		h, tag, err := r.readHead(ctx, history)
		if err != nil {
			return nil, err
		}
		before := proto.CloneOf(h)
		if err := change(h); err != nil {
			return nil, err
		}
		if proto.Equal(before, h) {
			return h, nil
		}
		last = writeMessage(ctx, r.store, headKey(history), h, objstore.Condition{Absent: tag == "", Tag: tag})
		if last == nil {
			return h, nil
		}
		if !errors.Is(last, objstore.ErrCondition) {
			return nil, last
		}
	}
	return nil, last
}

// readMessage reads an object into m, and returns its tag.
func readMessage(ctx context.Context, s objstore.Store, key string, m proto.Message) (string, error) {
	o, err := readObject(ctx, s, key, m)
	return o.Tag, err
}

func readObject(ctx context.Context, s objstore.Store, key string, m proto.Message) (objstore.Object, error) {
	r, o, err := s.Get(ctx, key, 0, -1)
	if err != nil {
		return o, err
	}
	data, err := io.ReadAll(r)
	if cerr := r.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return o, fmt.Errorf("read %s: %w", key, err)
	}
	if err := proto.Unmarshal(data, m); err != nil {
		return o, fmt.Errorf("%w: %s: %w", ErrCorrupt, key, err)
	}
	return o, nil
}

func writeMessage(ctx context.Context, s objstore.Store, key string, m proto.Message, cond objstore.Condition) error {
	data, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	_, err = s.Put(ctx, key, bytes.NewReader(data), cond)
	return err
}
