// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"io"
	"os"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxFetchedGap is how many needless bytes may join two requests. The Python package reads across such gaps.
	maxFetchedGap = 64 << 10
	// parallelFetches is how many requests for one object are under way.
	parallelFetches = 8
)

// partialCopy is a temporary file with those bytes of an object that were asked for, each fetched once. It is safe for
// concurrent use.
type partialCopy struct {
	ctx    context.Context // for ReadAt, until Close
	cancel context.CancelFunc
	object remote.Object
	file   *os.File

	mu     sync.Mutex
	stored sharding.Set // offsets
}

// newPartialCopy keeps the values of ctx, and outlives it. The file is in dir.
func newPartialCopy(ctx context.Context, object remote.Object, dir string) (*partialCopy, error) {
	file, err := os.CreateTemp(dir, ".shard-")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(file.Name()) // so that a kill leaves nothing
	c := &partialCopy{object: object, file: file}
	c.ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return c, nil
}

// fetchAll blocks until the copy has some extents, as far as they are within the object.
func (c *partialCopy) fetchAll(ctx context.Context, extents []table.Extent) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelFetches)
	for _, run := range c.listMissing(extents) {
		group.Go(func() error {
			err := remote.CopyRange(ctx, c.object, int64(run.First), int64(run.End()), io.NewOffsetWriter(c.file, int64(run.First)))
			if err == nil {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.stored.AddRange(run.First, run.Count)
			}
			return err
		})
	}
	return group.Wait()
}

// listMissing returns the offsets for each request.
func (c *partialCopy) listMissing(extents []table.Extent) []sharding.Run {
	wanted := sharding.NewSet()
	for _, e := range extents {
		first := max(e.Offset, 0)
		if end := min(e.Offset+e.Size, c.object.Size); first < end {
			wanted.AddRange(uint64(first), uint64(end-first))
		}
	}
	runs := slices.Collect(wanted.Ranges())
	for i := 1; i < len(runs); i++ {
		if gap := runs[i].First - runs[i-1].End(); gap <= maxFetchedGap {
			wanted.AddRange(runs[i-1].End(), gap)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	wanted.Subtract(&c.stored)
	return slices.Collect(wanted.Ranges())
}

func (c *partialCopy) ReadAt(p []byte, offset int64) (int, error) {
	c.mu.Lock()
	isStored := c.stored.ContainsRange(uint64(offset), uint64(len(p)))
	c.mu.Unlock()
	if !isStored {
		if err := c.fetchAll(c.ctx, []table.Extent{{Offset: offset, Size: int64(len(p))}}); err != nil {
			return 0, err
		}
	}
	return c.file.ReadAt(p, offset)
}

func (c *partialCopy) Close() error {
	c.cancel()
	return c.file.Close()
}
