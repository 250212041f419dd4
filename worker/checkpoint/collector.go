// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

const (
	condemnedKey = "condemned"
	// clockKey is overwritten, so it is no name that a user would give a file in the same folder.
	clockKey = "volley-clock"
)

// manifestKeyRE matches the keys of manifests, which end in a time, and those of what ranks and nodes share in a
// history CLUSTER/JOB/INDEX. The collector leaves all other objects alone.
var manifestKeyRE = lazyregexp.New(`/\d+(-\d+)?-[0-9a-f]{15,16}$|/\d+/\d+/\d+\.(\d+\.\d+|node-[a-z0-9-]+)$`)

func readCondemned(ctx context.Context, s objstore.Store) (*checkpointv1.Condemned, string, error) {
	m := &checkpointv1.Condemned{}
	tag, err := readMessage(ctx, s, condemnedKey, m)
	if errors.Is(err, objstore.ErrNotFound) {
		return m, "", nil
	}
	return m, tag, err
}

// CollectStats is the result of a garbage collection.
type CollectStats struct {
	Histories, Checkpoints int
	// Live blocks are used by checkpoints. Condemned blocks were condemned by this run, and can be
	// deleted after DeleteDelay. Deleted blocks were deleted by this run.
	Live, Condemned, Deleted Amount
	// Waiting blocks were condemned by an earlier run, less than DeleteDelay ago. Young blocks are in no
	// checkpoint, but so new that a commit may still use them.
	Waiting, Young Amount
	// Manifests counts the deleted manifests that no head referred to.
	Manifests int
	// Unknown counts the objects among blocks and histories that Volley has not made. They stay.
	Unknown int
}

// Amount is a number of blocks and their total size.
type Amount struct {
	Blocks int
	Bytes  int64
}

func (a *Amount) add(size int64) { a.Blocks, a.Bytes = a.Blocks+1, a.Bytes+size }

// Plus returns the sum of both amounts.
func (a Amount) Plus(b Amount) Amount { return Amount{a.Blocks + b.Blocks, a.Bytes + b.Bytes} }

// collector is one run of the garbage collection.
type collector struct {
	repo *Repo
	now  time.Time // by the store's clock
	// live are the blocks that a manifest refers to, without their sizes.
	live map[block]bool
	// unreferenced has the write times of the manifests not found in a head so far, and marked the
	// manifests whose blocks are in live. Both are by key.
	unreferenced map[string]time.Time
	marked       map[string]bool
	stats        CollectStats
}

func (g *collector) run(ctx context.Context, dry bool) error {
	// List the blocks before the manifests, so that a block written from now on is no candidate.
	candidates, young := map[block]int64{}, map[block]int64{}
	for o, err := range g.repo.store.List(ctx, "blocks/") {
		if err != nil {
			return err
		}
		b, ok := parseBlock(o)
		switch {
		case !ok:
			g.stats.Unknown++
		case g.now.Sub(o.Changed) > DeleteDelay:
			candidates[b] = o.Size
		default:
			young[b] = o.Size
		}
	}
	condemned, tag, err := readCondemned(ctx, g.repo.store)
	if err != nil {
		return err
	}
	stray, err := g.markLiveBlocks(ctx)
	if err != nil {
		return err
	}
	sentences, gone := g.reviewCondemned(condemned.GetSentences())
	for _, s := range sentences {
		for _, p := range s.GetBlocks() {
			if b, err := blockOf(p); err == nil {
				delete(candidates, withoutSize(b))
				delete(young, withoutSize(b))
			}
		}
	}
	fresh := &checkpointv1.Sentence{TimeMs: g.now.UnixMilli()}
	for b, size := range candidates {
		if g.live[b] {
			continue
		}
		g.stats.Condemned.add(size)
		b.size = uint32(size)
		fresh.Blocks = append(fresh.Blocks, b.toProto())
	}
	for b, size := range young {
		if !g.live[b] {
			g.stats.Young.add(size)
		}
	}
	if len(fresh.GetBlocks()) > 0 {
		sentences = append(sentences, fresh)
	}
	if dry {
		return nil
	}
	if err := g.repo.store.Delete(ctx, append(gone, stray...)...); err != nil {
		return err
	}
	if len(sentences) == 0 && tag == "" {
		return nil
	}
	return writeMessage(ctx, g.repo.store, condemnedKey, &checkpointv1.Condemned{Sentences: sentences}, objstore.Condition{Absent: tag == "", Tag: tag})
}

// withoutSize returns the part of a block's identity that its key contains.
func withoutSize(b block) block { return block{sum: b.sum, generation: b.generation} }

// storeTime reads the clock of the store, by writing an object.
func storeTime(ctx context.Context, store objstore.Store) (time.Time, error) {
	if _, err := store.Put(ctx, clockKey, bytes.NewReader(nil), objstore.Condition{}); err != nil {
		return time.Time{}, err
	}
	body, o, err := store.Get(ctx, clockKey, 0, 0)
	if err != nil {
		return time.Time{}, err
	}
	return o.Changed, body.Close()
}

// markLiveBlocks fills in g.live, and returns the keys of old manifests that no head refers to.
func (g *collector) markLiveBlocks(ctx context.Context) (stray []string, err error) {
	var histories []string
	for o, err := range g.repo.store.List(ctx, historiesPrefix) {
		if err != nil {
			return nil, err
		}
		if name, ok := strings.CutSuffix(strings.TrimPrefix(o.Key, historiesPrefix), "/head"); ok {
			histories = append(histories, name)
		} else if manifestKeyRE.MatchString(o.Key) {
			g.unreferenced[o.Key] = o.Changed
		} else {
			g.stats.Unknown++
		}
	}
	for _, history := range histories {
		n, err := g.markHistory(ctx, history)
		if err != nil {
			return nil, err
		}
		g.stats.Histories++
		g.stats.Checkpoints += n
	}
	for key, at := range g.unreferenced {
		if g.now.Sub(at) > DeleteDelay {
			stray = append(stray, key)
			continue
		}
		// A recent manifest may be added to its head at any moment.
		m := &checkpointv1.Manifest{}
		_, err := readObject(ctx, g.repo.store, key, m)
		if err == nil {
			err = g.markManifest(m)
		} else if errors.Is(err, objstore.ErrNotFound) {
			// It was committed and dropped just now, or was a rank's share that has been merged.
			_, err = g.markHistory(ctx, strings.TrimPrefix(path.Dir(key), historiesPrefix))
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w; nothing is deleted", key, err)
		}
	}
	g.stats.Manifests = len(stray)
	return stray, nil
}

// markHistory marks the blocks of all checkpoints of a history as live, and returns the number of
// checkpoints.
func (g *collector) markHistory(ctx context.Context, history string) (int, error) {
	for n := 1; ; n++ {
		commits, err := g.repo.Commits(ctx, history)
		if err != nil {
			return 0, err
		}
		moved := false
		for _, commit := range commits {
			key := manifestKey(history, commit.GetManifest())
			delete(g.unreferenced, key)
			if g.marked[key] {
				continue
			}
			m, err := g.repo.readManifest(ctx, history, commit)
			if errors.Is(err, objstore.ErrNotFound) {
				// Dropped just now. A newer checkpoint may use its blocks, so read the head again.
				moved = true
				continue
			}
			if err == nil {
				err = g.markManifest(m)
			}
			if err != nil {
				return 0, fmt.Errorf("checkpoint %d of %s: %w; nothing is deleted", commit.GetNumber(), history, err)
			}
			g.marked[key] = true
		}
		if !moved || n == headUpdateTries {
			return len(commits), nil
		}
	}
}

func (g *collector) markManifest(m *checkpointv1.Manifest) error {
	for _, p := range m.GetBlocks() {
		b, err := blockOf(p)
		if err != nil {
			return err
		}
		if !g.live[withoutSize(b)] {
			g.live[withoutSize(b)] = true
			g.stats.Live.add(int64(b.size))
		}
	}
	return nil
}

// reviewCondemned returns the lists of condemned blocks to keep, and the keys to delete now. A block that
// has become live again is taken off its list. A deleted block stays condemned for another DeleteDelay,
// because the request to delete it may still be in flight.
func (g *collector) reviewCondemned(sentences []*checkpointv1.Sentence) (stay []*checkpointv1.Sentence, gone []string) {
	for _, s := range sentences {
		if s.GetDeletedMs() > 0 {
			if g.now.Sub(time.UnixMilli(s.GetDeletedMs())) <= DeleteDelay {
				stay = append(stay, s)
			}
			continue
		}
		due := g.now.Sub(time.UnixMilli(s.GetTimeMs())) > DeleteDelay
		left := &checkpointv1.Sentence{TimeMs: s.GetTimeMs()}
		for _, p := range s.GetBlocks() {
			b, err := blockOf(p)
			if err != nil || g.live[withoutSize(b)] {
				continue
			}
			left.Blocks = append(left.Blocks, p)
			if due {
				gone = append(gone, b.key())
				g.stats.Deleted.add(int64(b.size))
			} else {
				g.stats.Waiting.add(int64(b.size))
			}
		}
		if due {
			left.DeletedMs = g.now.UnixMilli()
		}
		if len(left.GetBlocks()) > 0 {
			stay = append(stay, left)
		}
	}
	return stay, gone
}

// parseBlock reads the name of a block's object.
func parseBlock(o objstore.Object) (b block, ok bool) {
	name, generation, found := strings.Cut(o.Key[strings.LastIndexByte(o.Key, '/')+1:], ".")
	if found {
		n, err := strconv.ParseUint(generation, 10, 32)
		if err != nil {
			return b, false
		}
		b.generation = uint32(n)
	}
	id, err := hex.DecodeString(name)
	if err != nil || len(id) != len(b.sum) || o.Size == 0 || o.Size > blockSize {
		return b, false
	}
	copy(b.sum[:], id)
	return b, o.Key == b.key()
}
