// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// Errors beside those of the store.
var (
	// ErrFenced: a later attempt of the task writes its checkpoints now.
	ErrFenced = errors.New("a later attempt of the task has taken over its checkpoints")
	// ErrNeverQuiet: files changed whenever they were read.
	ErrNeverQuiet = errors.New("files change all the time")
	// ErrCorrupt: what is in the store is not what was written.
	ErrCorrupt = errors.New("damaged checkpoint")
	// ErrBehind: the store answers with older checkpoints than there are, or with none.
	ErrBehind = errors.New("the store is behind")
	// ErrNoCheckpoint: there is no such checkpoint.
	ErrNoCheckpoint = errors.New("no such checkpoint")
)

// Repo is the checkpoints in a store. It may be used from several goroutines.
type Repo struct {
	store  objstore.Store
	blocks *blockStore
	now    func() time.Time
}

// NewRepo reads and writes nothing yet.
func NewRepo(store objstore.Store) *Repo { return newRepo(store, time.Now) }

// UseCache keeps restored blocks in a cache, and restores from it.
func (r *Repo) UseCache(c *Cache) { r.blocks.cache = c }

func newRepo(store objstore.Store, now func() time.Time) *Repo {
	return &Repo{store: store, now: now, blocks: &blockStore{store: store, now: now, found: map[sum]foundBlock{}, bufferPool: newBuffers()}}
}

const historiesPrefix = "lines/"

func headKey(history string) string { return historiesPrefix + history + "/head" }

func manifestKey(history, name string) string { return historiesPrefix + history + "/" + name }

// Histories are the names of all histories that begin with a prefix, in order.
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

// Commits are the checkpoints of a history, oldest first; none if it does not exist.
func (r *Repo) Commits(ctx context.Context, history string) ([]*checkpointv1.Commit, error) {
	h, _, err := r.readHead(ctx, history)
	return h.GetCommits(), err
}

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
	if _, err := readMessage(ctx, r.store, manifestKey(history, c.GetManifest()), m); err != nil {
		return nil, err
	}
	if m.GetVersion() != manifestVersion {
		return nil, fmt.Errorf("checkpoint %d of %s is of version %d; this program reads %d", c.GetNumber(), history, m.GetVersion(), manifestVersion)
	}
	return m, nil
}

// Pin keeps a checkpoint whatever the rules say, or no longer.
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
	// The head first: without it the others are leftovers, as after a crash.
	keys := []string{headKey(history)}
	for _, c := range commits {
		keys = append(keys, manifestKey(history, c.GetManifest()))
	}
	for _, key := range keys {
		if err := r.store.Delete(ctx, key); err != nil {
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

// headUpdateTries is how often a head is written again after another writer was faster.
const headUpdateTries = 20

// updateHead changes a head by compare-and-set. After another writer was faster it calls change
// again, with the new head. An answer can be lost, so change must find out whether it has been
// applied already.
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

// byteCounter counts bytes from several goroutines.
type byteCounter struct{ n atomic.Int64 }

func (c *byteCounter) add(n int) { c.n.Add(int64(n)) }

// RestoredBytes sums up the origins of all restores of this repository.
func (r *Repo) RestoredBytes() RestoredBytes { return r.blocks.total.load() }

// UsePeers has later restores get blocks from the caches of other machines first.
func (r *Repo) UsePeers(p Peers, log *slog.Logger) {
	r.blocks.pool = &peerPool{Peers: p, log: log, skipUntil: map[string]time.Time{}}
}
