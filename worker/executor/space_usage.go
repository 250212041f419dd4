// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/sys/dirsize"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/uvproject"
)

// cacheBounds are in bytes; 0: not known.
type cacheBounds struct{ files, images, blocks int64 }

// defaultFileCacheBytes is a tenth of the disk of a directory; 0: not known.
func defaultFileCacheBytes(dir string) int64 {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		return 0
	}
	return int64(disk.Blocks) * int64(disk.Bsize) / 10 //nolint:unconvert // the types differ from system to system
}

// measureFileCache returns the bytes of the files of jobs and of their environments.
func measureFileCache(ctx context.Context, data string) int64 {
	return dirsize.Bytes(ctx, filepath.Join(data, blobsDir), uvproject.Dir(filepath.Join(data, workDir)))
}

// MeasureSpace returns what a data directory holds, except for checkpoints. A worker may be using it.
func MeasureSpace(ctx context.Context, data string) (*volleyv1.PlaceSpace, error) {
	return measureDataDir(ctx, data, cacheBounds{files: defaultFileCacheBytes(data)})
}

func measureDataDir(ctx context.Context, data string, bounds cacheBounds) (*volleyv1.PlaceSpace, error) {
	logBytes, err := output.BytesByJob(filepath.Join(data, outputDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	space := &volleyv1.PlaceSpace{}
	for job, size := range logBytes {
		space.Jobs = append(space.Jobs, &volleyv1.JobSpace{JobId: strconv.FormatUint(job, 10), LogBytes: size})
	}
	work, workBytes := filepath.Join(data, workDir), int64(0)
	entries, _ := os.ReadDir(work) // none: no task has run
	for _, e := range entries {
		dir := filepath.Join(work, e.Name())
		if dir == uvproject.Dir(work) {
			continue
		}
		size := dirsize.Bytes(ctx, dir)
		workBytes += size
		job, _, _ := strings.Cut(e.Name(), ".") // its stable paths count too
		if _, err := strconv.ParseUint(job, 10, 64); err == nil {
			space.Jobs = append(space.Jobs, &volleyv1.JobSpace{JobId: job, WorkdirBytes: size})
		}
	}
	space.Areas = []*volleyv1.SpaceArea{
		{Kind: "logs", Bytes: dirsize.Bytes(ctx, filepath.Join(data, outputDir))},
		{Kind: "workdirs", Bytes: workBytes},
		{Kind: "file-cache", Bytes: measureFileCache(ctx, data), MaxBytes: bounds.files},
		{Kind: "image-cache", Bytes: dirsize.Bytes(ctx, filepath.Join(data, imagesDir)), MaxBytes: bounds.images},
		{Kind: "checkpoint-cache", Bytes: dirsize.Bytes(ctx, filepath.Join(data, saver.CacheDir)), MaxBytes: bounds.blocks},
	}
	return space, ctx.Err()
}
