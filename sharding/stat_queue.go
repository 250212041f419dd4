// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"context"
	"os"
	"runtime"
	"slices"
	"sync"
)

const (
	// statBatchFiles are handed to a goroutine at a time.
	statBatchFiles = 256
	// maxStatBatches bounds those that are under way.
	maxStatBatches = 16
)

// statQueue looks up the sizes and times of files in other goroutines, while its caller goes on listing folders. The
// zero value is ready to use.
type statQueue struct {
	// files is how many were added.
	files   int
	batches []*statBatch // the last one has not started unless it is full
	turns   chan struct{}
	running sync.WaitGroup
}

type statBatch struct {
	files []FoundFile
	err   error
}

// add blocks while the lookups are too far behind.
func (q *statQueue) add(ctx context.Context, path string) {
	if q.files%statBatchFiles == 0 {
		q.batches = append(q.batches, &statBatch{files: make([]FoundFile, 0, statBatchFiles)})
	}
	batch := q.batches[len(q.batches)-1]
	batch.files = append(batch.files, FoundFile{Path: path})
	q.files++
	if len(batch.files) < statBatchFiles {
		return
	}
	if q.turns == nil {
		// More than processors, for file systems on a network.
		q.turns = make(chan struct{}, min(2*runtime.GOMAXPROCS(0), maxStatBatches))
	}
	q.turns <- struct{}{}
	q.running.Go(func() {
		batch.lookUp(ctx)
		<-q.turns
	})
}

// finish appends the files in the order in which they were added, without those that are no regular files any more. The
// error is that of the first file that has one. The queue is then empty.
func (q *statQueue) finish(ctx context.Context, dst []FoundFile) ([]FoundFile, error) {
	if q.files%statBatchFiles != 0 {
		q.batches[len(q.batches)-1].lookUp(ctx)
	}
	q.running.Wait()
	batches := q.batches
	dst = slices.Grow(dst, q.files)
	q.batches = nil
	q.files = 0
	for _, batch := range batches {
		if batch.err != nil {
			return nil, batch.err
		}
		dst = append(dst, batch.files...)
	}
	return dst, nil
}

func (b *statBatch) lookUp(ctx context.Context) {
	regular := b.files[:0]
	for _, f := range b.files {
		if ctx.Err() != nil {
			b.err = ctx.Err()
			return
		}
		info, err := os.Stat(f.Path)
		if err != nil {
			b.err = err
			return
		}
		if info.Mode().IsRegular() {
			regular = append(regular, FoundFile{f.Path, info.Size(), info.ModTime().UnixNano()})
		}
	}
	b.files = regular
}
