// SPDX-License-Identifier: Apache-2.0

package download

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	filesAtOnce      = 16
	progressInterval = 100 * time.Millisecond
)

// Totals counts what Copy has written.
type Totals struct {
	Files, Bytes int64
}

// Copy writes files of a job to their Destination. It calls progress from time to time with the bytes that are
// done and those of all files, on the caller's goroutine.
func Copy(ctx context.Context, source Source, files []*volleyv1.OutputFile, progress func(done, total int64)) (Totals, error) {
	var total int64
	for _, f := range files {
		total += f.GetSize()
	}
	d := &downloader{source: source}
	ended := make(chan error)
	go func() { ended <- d.copyAll(ctx, files) }()
	for ticks := time.Tick(progressInterval); ; {
		select {
		case <-ticks:
			progress(min(d.done.Load(), total), total)
		case err := <-ended:
			return Totals{Files: d.files.Load(), Bytes: d.written.Load()}, err
		}
	}
}

// downloader is one call of Copy.
type downloader struct {
	source Source
	// files and written count the files that were written, and their bytes.
	files, written atomic.Int64
	// done also has the bytes of unfinished files, of failed tries, and of files that were there.
	done atomic.Int64
}

func (d *downloader) copyAll(ctx context.Context, files []*volleyv1.OutputFile) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(filesAtOnce)
	for i := 0; i < len(files) && groupCtx.Err() == nil; i++ {
		group.Go(func() error { return d.copyFile(groupCtx, files[i]) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

func (d *downloader) copyFile(ctx context.Context, f *volleyv1.OutputFile) error {
	if d.source.IsAtDestination(ctx, f) {
		d.done.Add(f.GetSize())
		return nil
	}
	if err := d.source.writeFile(ctx, f, d); err != nil {
		return fmt.Errorf("copy the output %q: %w", f.GetName(), err)
	}
	d.files.Add(1)
	d.written.Add(f.GetSize())
	return nil
}

// Write counts bytes.
func (d *downloader) Write(p []byte) (int, error) {
	d.done.Add(int64(len(p)))
	return len(p), nil
}
