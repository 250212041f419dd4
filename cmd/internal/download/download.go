// SPDX-License-Identifier: Apache-2.0

package download

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/destination"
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
func Copy(ctx context.Context, c *client.Client, job string, files []*volleyv1.OutputFile, progress func(done, total int64)) (Totals, error) {
	var total int64
	for _, f := range files {
		total += f.GetSize()
	}
	d := &downloader{client: c, job: job}
	ended := make(chan error)
	go func() { ended <- d.copyAll(ctx, files) }()
	for ticks := time.Tick(progressInterval); ; {
		select {
		case <-ticks:
			progress(d.written.Load()+d.skipped.Load(), total)
		case err := <-ended:
			return Totals{Files: d.files.Load(), Bytes: d.written.Load()}, err
		}
	}
}

// downloader is one call of Copy.
type downloader struct {
	client           *client.Client
	job              string
	files            atomic.Int64 // that were written
	written, skipped atomic.Int64 // bytes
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
	if destination.HasContent(ctx, f.GetDestination(), f.GetSize(), f.GetDigest()) {
		d.skipped.Add(f.GetSize())
		return nil
	}
	options := destination.Options{Mode: fs.FileMode(f.GetMode()).Perm(), Digest: f.GetDigest()}
	if err := destination.Write(ctx, f.GetDestination(), options, func(w io.Writer) error {
		return d.client.ReadOutput(ctx, d.job, f.GetDigest(), io.MultiWriter(w, d))
	}); err != nil {
		return fmt.Errorf("copy the output %q: %w", f.GetName(), err)
	}
	d.files.Add(1)
	return nil
}

// Write counts bytes.
func (d *downloader) Write(p []byte) (int, error) {
	d.written.Add(int64(len(p)))
	return len(p), nil
}
