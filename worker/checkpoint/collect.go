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

	"github.com/volley-batch/volley/internal/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

const condemnedKey = "condemned"

func readCondemned(ctx context.Context, s objstore.Store) (*checkpointv1.Condemned, string, error) {
	m := &checkpointv1.Condemned{}
	tag, err := readMessage(ctx, s, condemnedKey, m)
	if errors.Is(err, objstore.ErrNotFound) {
		return m, "", nil
	}
	return m, tag, err
}

// CollectStats is what a collection has found and done.
type CollectStats struct {
	Histories, Checkpoints int
	// Live are the blocks that checkpoints name, Condemned those that will be deleted by a
	// collection that begins later than DeleteDelay from now, Deleted those that were.
	Live, Condemned, Deleted Amount
	// Waiting were condemned before, and are deleted when DeleteDelay has passed since. Young are of no
	// checkpoint either, and too new to say that there will be none.
	Waiting, Young Amount
	// Manifests that no head names were deleted.
	Manifests int
}

// Amount is a number of blocks.
type Amount struct {
	Blocks int
	Bytes  int64
}

func (a *Amount) add(size int64) { a.Blocks, a.Bytes = a.Blocks+1, a.Bytes+size }

// Plus is the sum.
func (a Amount) Plus(b Amount) Amount { return Amount{a.Blocks + b.Blocks, a.Bytes + b.Bytes} }

// Collect deletes what no checkpoint names, in two steps: see the package. With dry it
// only says what it would do. When two run at once, one of them returns an error that wraps
// objstore.ErrCondition.
func (r *Repo) Collect(ctx context.Context, dry bool) (c CollectStats, err error) {
	now, err := r.storeTime(ctx)
	if err != nil {
		return c, err
	}
	// In this order: what is written from here on is no candidate.
	candidates, young := map[block]int64{}, map[block]int64{}
	for o, err := range r.store.List(ctx, "blocks/") {
		if err != nil {
			return c, err
		}
		b, ok := parseBlock(o)
		switch {
		case !ok:
		case now.Sub(o.Changed) > DeleteDelay:
			candidates[b] = o.Size
		default:
			young[b] = o.Size
		}
	}
	condemned, tag, err := readCondemned(ctx, r.store)
	if err != nil {
		return c, err
	}
	live, stray, err := r.markLiveBlocks(ctx, now, &c)
	if err != nil {
		return c, err
	}
	sentences, gone := reviewSentences(condemned.GetSentences(), live, now, &c)
	for _, s := range sentences {
		for _, p := range s.GetBlocks() {
			if b, err := blockOf(p); err == nil {
				delete(candidates, withoutSize(b))
				delete(young, withoutSize(b))
			}
		}
	}
	fresh := &checkpointv1.Sentence{TimeMs: now.UnixMilli()}
	for b, size := range candidates {
		if live[b] {
			continue
		}
		c.Condemned.add(size)
		b.size = uint32(size)
		fresh.Blocks = append(fresh.Blocks, b.toProto())
	}
	for b, size := range young {
		if !live[b] {
			c.Young.add(size)
		}
	}
	if len(fresh.GetBlocks()) > 0 {
		sentences = append(sentences, fresh)
	}
	if dry {
		return c, nil
	}
	if err := r.store.Delete(ctx, append(gone, stray...)...); err != nil {
		return c, err
	}
	if len(sentences) == 0 && tag == "" {
		return c, nil
	}
	return c, writeMessage(ctx, r.store, condemnedKey, &checkpointv1.Condemned{Sentences: sentences}, objstore.Condition{Absent: tag == "", Tag: tag})
}

// withoutSize is a block as far as its key tells.
func withoutSize(b block) block { return block{sum: b.sum, generation: b.generation} }

// storeTime reads the clock of the store, by writing an object.
func (r *Repo) storeTime(ctx context.Context) (time.Time, error) {
	if _, err := r.store.Put(ctx, "clock", bytes.NewReader(nil), objstore.Condition{}); err != nil {
		return time.Time{}, err
	}
	body, o, err := r.store.Get(ctx, "clock", 0, 0)
	if err != nil {
		return time.Time{}, err
	}
	return o.Changed, body.Close()
}

// markLiveBlocks finds the blocks that checkpoints name, and old manifests that no head names.
func (r *Repo) markLiveBlocks(ctx context.Context, now time.Time, c *CollectStats) (live map[block]bool, stray []string, err error) {
	live = map[block]bool{}
	written := map[string]time.Time{}
	var lines []string
	for o, err := range r.store.List(ctx, historiesPrefix) {
		if err != nil {
			return nil, nil, err
		}
		if name, ok := strings.CutSuffix(strings.TrimPrefix(o.Key, historiesPrefix), "/head"); ok {
			lines = append(lines, name)
		} else {
			written[o.Key] = o.Changed
		}
	}
	note := func(m *checkpointv1.Manifest) error {
		for _, p := range m.GetBlocks() {
			b, err := blockOf(p)
			if err != nil {
				return err
			}
			if !live[withoutSize(b)] {
				live[withoutSize(b)] = true
				c.Live.add(int64(b.size))
			}
		}
		return nil
	}
	noted := map[string]bool{} // manifests
	look := func(history string) (int, error) {
		for n := 1; ; n++ {
			commits, err := r.Commits(ctx, history)
			if err != nil {
				return 0, err
			}
			moved := false
			for _, commit := range commits {
				key := manifestKey(history, commit.GetManifest())
				delete(written, key)
				if noted[key] {
					continue
				}
				m, err := r.readManifest(ctx, history, commit)
				if errors.Is(err, objstore.ErrNotFound) {
					// Dropped just now: what it named may be named by a newer one.
					moved = true
					continue
				}
				if err == nil {
					err = note(m)
				}
				if err != nil {
					return 0, fmt.Errorf("checkpoint %d of %s: %w; nothing is deleted", commit.GetNumber(), history, err)
				}
				noted[key] = true
			}
			if !moved || n == headUpdateTries {
				return len(commits), nil
			}
		}
	}
	for _, history := range lines {
		n, err := look(history)
		if err != nil {
			return nil, nil, err
		}
		c.Histories, c.Checkpoints = c.Histories+1, c.Checkpoints+n
	}
	for key, at := range written {
		if now.Sub(at) > DeleteDelay {
			stray = append(stray, key)
			continue
		}
		// Its head may be moved any moment.
		m := &checkpointv1.Manifest{}
		_, err := readObject(ctx, r.store, key, m)
		if err == nil {
			err = note(m)
		} else if errors.Is(err, objstore.ErrNotFound) {
			// That was so just now, or it was a share of a checkpoint that is there now.
			_, err = look(strings.TrimPrefix(path.Dir(key), historiesPrefix))
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w; nothing is deleted", key, err)
		}
	}
	c.Manifests = len(stray)
	return live, stray, nil
}

// reviewSentences returns the lists of condemned blocks that stay, and the keys to delete now. A block
// that a manifest names after all is taken off its list. A deleted name stays condemned for another
// DeleteDelay, because the request to delete it may still be on its way.
func reviewSentences(sentences []*checkpointv1.Sentence, live map[block]bool, now time.Time, c *CollectStats) (stay []*checkpointv1.Sentence, gone []string) {
	for _, s := range sentences {
		if s.GetDeletedMs() > 0 {
			if now.Sub(time.UnixMilli(s.GetDeletedMs())) <= DeleteDelay {
				stay = append(stay, s)
			}
			continue
		}
		due := now.Sub(time.UnixMilli(s.GetTimeMs())) > DeleteDelay
		left := &checkpointv1.Sentence{TimeMs: s.GetTimeMs()}
		for _, p := range s.GetBlocks() {
			b, err := blockOf(p)
			if err != nil || live[withoutSize(b)] {
				continue
			}
			left.Blocks = append(left.Blocks, p)
			if due {
				gone = append(gone, b.key())
				c.Deleted.add(int64(b.size))
			} else {
				c.Waiting.add(int64(b.size))
			}
		}
		if due {
			left.DeletedMs = now.UnixMilli()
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
	return b, true
}
