// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/bundle"
)

const (
	// chunksAtOnce is how many chunks are uploaded at a time. Each waits for a round trip and a disk.
	chunksAtOnce = 8
	// maxEarlyChunks is how many hashed chunks wait for an early upload. Further ones are sent when all are hashed.
	maxEarlyChunks = 4096
)

// bundleStore is the part of the client that takes bundles.
type bundleStore interface {
	FindMissingBundleBlobs(ctx context.Context, digests [][]byte) ([][]byte, error)
	PutBundleBlobWithChecksum(ctx context.Context, name string, digest, content []byte, checksum *uint32) error
}

// bundleUploader sends the blobs of one bundle that the coordinator lacks. It can begin while the files are hashed.
type bundleUploader struct {
	store bundleStore
	name  string // of the data
	// buffers has one for each upload that may begin.
	buffers chan []byte

	early        errgroup.Group
	hashed       chan bundle.Blob
	isEarlyEnded atomic.Bool
}

func newBundleUploader(store bundleStore, name string) *bundleUploader {
	u := &bundleUploader{store: store, name: name, buffers: make(chan []byte, chunksAtOnce), hashed: make(chan bundle.Blob, maxEarlyChunks)}
	for range chunksAtOnce {
		u.buffers <- nil
	}
	return u
}

// startEarly returns a bundle.Options.OnHashed that uploads in the background, until stopEarly. It never holds up the hashing.
func (u *bundleUploader) startEarly(ctx context.Context) (onHashed func(bundle.Blob)) {
	u.early.Go(func() error {
		for first := range u.hashed {
			blobs := []bundle.Blob{first}
			for range len(u.hashed) {
				blobs = append(blobs, <-u.hashed)
			}
			if err := u.uploadUntil(ctx, blobs, u.isEarlyEnded.Load, func(int64, int64) {}); err != nil {
				return err
			}
		}
		return nil
	})
	return func(b bundle.Blob) {
		select {
		case u.hashed <- b:
		default:
		}
	}
}

// stopEarly waits for the early uploads that have begun, and leaves the rest to uploadMissing.
func (u *bundleUploader) stopEarly() error {
	u.isEarlyEnded.Store(true)
	close(u.hashed)
	return u.early.Wait()
}

// uploadMissing calls progress, also concurrently, with the bytes that were sent and that have to be.
func (u *bundleUploader) uploadMissing(ctx context.Context, blobs []bundle.Blob, progress func(done, total int64)) error {
	return u.uploadUntil(ctx, blobs, func() bool { return false }, progress)
}

// uploadUntil begins no further upload once isEnded says so.
func (u *bundleUploader) uploadUntil(ctx context.Context, blobs []bundle.Blob, isEnded func() bool, progress func(done, total int64)) error {
	if isEnded() {
		return nil
	}
	missing, err := u.findMissing(ctx, blobs)
	if err != nil {
		return err
	}
	var total int64
	for _, b := range missing {
		total += b.Size
	}
	var done atomic.Int64
	uploads, running := errgroup.WithContext(ctx)
	for _, b := range missing {
		buffer := <-u.buffers
		if running.Err() != nil || isEnded() {
			u.buffers <- buffer
			break
		}
		uploads.Go(func() error {
			content, err := b.Read(buffer)
			defer func() { u.buffers <- content }()
			if err != nil {
				return fmt.Errorf("send %s: %w", u.name, err)
			}
			if err := u.store.PutBundleBlobWithChecksum(running, u.name, b.Digest, content, b.Checksum); err != nil {
				return err
			}
			progress(done.Add(b.Size), total)
			return nil
		})
	}
	return cmp.Or(uploads.Wait(), context.Cause(ctx))
}

// findMissing returns equal blobs once.
func (u *bundleUploader) findMissing(ctx context.Context, blobs []bundle.Blob) (missing []bundle.Blob, _ error) {
	byDigest := map[string]bundle.Blob{}
	var digests [][]byte
	for _, b := range blobs {
		if _, isSeen := byDigest[string(b.Digest)]; !isSeen {
			byDigest[string(b.Digest)] = b
			digests = append(digests, b.Digest)
		}
	}
	digests, err := u.store.FindMissingBundleBlobs(ctx, digests)
	if err != nil {
		return nil, err
	}
	for _, digest := range digests {
		b, ok := byDigest[string(digest)]
		if !ok {
			return nil, fmt.Errorf("send %s: the coordinator asks for %x, which is not part of it", u.name, digest)
		}
		missing = append(missing, b)
	}
	return missing, nil
}
