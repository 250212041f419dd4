// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/data/blobstream"
)

// outputContent is an output that is about to be stored. Without a digest it gets one.
type outputContent struct {
	digest []byte
	*io.LimitedReader
}

// storeOutputBatch stores outputs of a job as blobs, on a majority of the coordinators, and returns their digests.
func storeOutputBatch(ctx context.Context, s *BlobService, job uint64, outputs []outputContent) ([][]byte, error) {
	var total int64
	for _, output := range outputs {
		total += output.N
	}
	var digests [][]byte
	addAll := func(batch *blob.Batch) error {
		space := spaceChecker{engine: s.engine, unchecked: spaceCheckBytes}
		for _, output := range outputs {
			digest, err := addOutput(batch, output, io.TeeReader(output, &space))
			if err != nil {
				return err
			}
			s.claims.ClaimForJob(job, digest)
			digests = append(digests, digest)
		}
		return nil
	}
	store := s.store.PutAlone
	if total <= blobstream.MaxPackedBytes {
		store = s.store.PutShared
	}
	if err := store(addAll); err != nil {
		return nil, request.ToStatus(err)
	}
	// The batch may have relied on an equal blob before that was claimed.
	missing, err := s.store.KeepAll(digests)
	if err == nil && len(missing) > 0 {
		err = status.Error(codes.Aborted, "an equal file of a deleted job was removed meanwhile")
	}
	if err == nil && s.peers != nil {
		err = s.peers.Replicate(ctx, digests)
	}
	return digests, request.ToStatus(err)
}

func addOutput(batch *blob.Batch, output outputContent, content io.Reader) (digest []byte, _ error) {
	if output.digest == nil {
		return batch.AddUnknown(output.N, content)
	}
	return output.digest, batch.Add(output.digest, output.N, content)
}

// spaceChecker counts the bytes that are stored, and fails when the rest of the disk is needed for the journal.
type spaceChecker struct {
	engine    Engine
	unchecked int
}

func (c *spaceChecker) Write(p []byte) (int, error) {
	c.unchecked += len(p)
	if c.unchecked < spaceCheckBytes {
		return len(p), nil
	}
	c.unchecked = 0
	if err := c.engine.CheckSpace(); err != nil {
		return 0, err
	}
	return len(p), nil
}
