// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"math"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/data/blobsum"
	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/chunkstream"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// findMissingBundleBlobs returns the digests that are not in the object store, or without one on this disk, and those
// that are hidden from the caller. What is only lent is missing.
func findMissingBundleBlobs(ctx context.Context, s *BlobService, digests [][]byte) (_ [][]byte, err error) {
	var absent [][]byte
	for _, digest := range digests {
		has, err := s.store.KeepUnverified(digest)
		if err != nil {
			return nil, request.ToStatus(err)
		}
		if !has || s.outputs != nil { // other coordinators would not get it from this disk
			absent = append(absent, digest)
		}
	}
	if s.outputs != nil {
		if absent, err = s.outputs.FindMissing(ctx, absent); err != nil {
			return nil, request.ToStatus(err)
		}
	}
	isMissing := map[string]bool{}
	for _, digest := range absent {
		isMissing[string(digest)] = true
	}
	hidden, err := s.hiddenFromSubmit(ctx, slices.DeleteFunc(slices.Clone(digests), func(d []byte) bool { return isMissing[string(d)] }))
	return slices.DeleteFunc(slices.Clone(digests), func(d []byte) bool { return !isMissing[string(d)] && !hidden[string(d)] }), err
}

// importsAtOnce lets chunks share the waits for the disk.
const importsAtOnce = 8

// importCachedBlobs stores the blobs that earlier runs have left in this host's cache. They are copied, since the
// cache may evict them while a job waits.
func importCachedBlobs(ctx context.Context, s *BlobService, digests [][]byte) {
	if s.hostCacheDir == "" {
		return
	}
	var readCached func(digest []byte) []byte
	imports, ctx := errgroup.WithContext(ctx)
	imports.SetLimit(importsAtOnce)
	for _, digest := range digests {
		if has, err := s.store.KeepUnverified(digest); has || err != nil || ctx.Err() != nil {
			continue
		}
		if readCached == nil {
			readCached = bundle.OpenCachedBlobs(s.hostCacheDir)
		}
		imports.Go(func() error {
			content := readCached(digest)
			if err := s.engine.CheckSpace(); content == nil || err != nil {
				return err
			}
			// readCached has verified it.
			return receiveBlob(s, digest, new(blobsum.Of(content)), chunkstream.NewReader(content, func() (chunkstream.Message, error) { return nil, io.EOF }))
		})
	}
	_ = imports.Wait() // the upload of the rest meets the error again
}

// receiveIntoObjectStore stores the data of m and of the messages after it. The store verifies what it reads, but does
// not read what it has already. That is verified here, since only who has the content may use it.
func receiveIntoObjectStore(s *BlobService, m *volleyv1.PutBlobRequest, stream volleyv1.BlobService_PutBlobServer) error {
	content := &io.LimitedReader{R: chunkstream.NewReader(m.GetData(), stream.Recv), N: math.MaxInt64}
	if err := s.outputs.Put(stream.Context(), m.GetDigest(), content); err != nil || content.N < math.MaxInt64 {
		return request.ToStatus(err)
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, content); err != nil {
		return err
	}
	if !bytes.Equal(sum.Sum(nil), m.GetDigest()) {
		return request.ToStatus(blob.ErrDigest)
	}
	return nil
}

// checkBundlesStored rejects bundles that were neither uploaded nor lent, or whose index names other blobs than they do.
func checkBundlesStored(ctx context.Context, s *BlobService, bundles ...*volleyv1.Bundle) error {
	for _, b := range bundles {
		if !s.lender.Lends(b.GetIndex()) {
			missing, err := findMissingBundleBlobs(ctx, s, bundle.BlobsOf(b))
			if err != nil {
				return err
			}
			hidden, err := s.hiddenFromSubmit(ctx, missing)
			for i := 0; err == nil && i < len(missing); i++ { // another coordinator may have it
				err = s.checkStored(ctx, hidden, missing[i], "large data")
			}
			if err != nil {
				return err
			}
		}
		x, err := bundle.LoadIndex(ctx, b, s.ReadBundleBlob)
		if _, isStatus := status.FromError(err); err != nil && isStatus {
			return err
		}
		if err != nil || !proto.Equal(x.Bundle(), b) {
			return request.Invalid("bundle %x: its index is damaged, or names other chunks", b.GetIndex())
		}
	}
	return nil
}

// sendLentBlob sends a blob from the user's own files.
func sendLentBlob(lender *bundle.Lender, digest []byte, offset int64, send func([]byte) error) (found bool, _ error) {
	content, err := lender.ReadBlob(digest)
	if err != nil {
		return true, status.Errorf(codes.FailedPrecondition, "%s: large data must stay as it is until the nodes have it; run the job again", strings.ToValidUTF8(err.Error(), "?"))
	}
	_, err = chunkstream.Writer{Size: 256 << 10, Send: send}.Write(content[min(max(offset, 0), int64(len(content))):])
	return content != nil, err
}
