// SPDX-License-Identifier: Apache-2.0

package api

import (
	"crypto/sha256"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/request"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxSmallBlobs and maxSmallBlobBytes are the limits of BlobService.GetBlobs.
	maxSmallBlobs     = 10_000
	maxSmallBlobBytes = 1 << 20
	// smallBlobsMessageBytes is the size from which a message of that call takes no further blob.
	smallBlobsMessageBytes = 256 << 10
)

// sendSmallBlobs answers GetBlobs.
func sendSmallBlobs(s *BlobService, digests [][]byte, stream grpc.ServerStreamingServer[volleyv1.GetBlobsResponse]) error {
	if len(digests) > maxSmallBlobs {
		return request.Invalid("digests: %d are more than the %d of one call", len(digests), maxSmallBlobs)
	}
	for n, digest := range digests {
		if len(digest) != sha256.Size {
			return request.Invalid("digests[%d]: a digest has %d bytes, this one %d", n, sha256.Size, len(digest))
		}
	}
	hidden, err := s.guard.hiddenBlobs(stream.Context(), s.engine, digests...)
	if err != nil {
		return err
	}
	m := &volleyv1.GetBlobsResponse{}
	size := 0
	for _, digest := range digests {
		if hidden[string(digest)] {
			continue
		}
		if data, ok := readSmallBlob(s.store, digest); ok {
			m.Blobs = append(m.Blobs, &volleyv1.GetBlobsResponse_Blob{Digest: digest, Data: data})
			size += len(digest) + len(data)
		}
		if size >= smallBlobsMessageBytes {
			if err := stream.Send(m); err != nil {
				return err
			}
			m = &volleyv1.GetBlobsResponse{}
			size = 0
		}
	}
	if size == 0 {
		return nil
	}
	return stream.Send(m)
}

// readSmallBlob returns false for a blob that is left to GetBlob.
func readSmallBlob(store *blob.Store, digest []byte) ([]byte, bool) {
	if size, err := store.Size(digest); err != nil || size > maxSmallBlobBytes {
		return nil, false
	}
	section, err := store.OpenSection(digest)
	if err != nil {
		return nil, false
	}
	defer section.Close() //nolint:errcheck // only read
	data := make([]byte, section.Size)
	_, err = section.File.ReadAt(data, section.Offset)
	return data, err == nil
}
