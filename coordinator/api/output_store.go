// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/state"
)

// OutputStore moves the results that tasks report from the state into blobs.
type OutputStore struct {
	store *jobresults.OutputStore
	blobs *BlobService
}

// Pack moves them if there are enough, and returns the bytes moved. progress, if not nil, is called after each blob.
// Calls must not overlap.
func (s *OutputStore) Pack(ctx context.Context, progress func(moved, total uint64)) (uint64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.blobs.claims.ClaimForCall(ctx) // a deleted job may have had the same results
	return s.store.Pack(ctx, progress)
}

// RowBlobs returns the digests of blobs that have the rows of a job, in order.
func (s *OutputStore) RowBlobs(ctx context.Context, chunks []state.RowChunk) ([][]byte, error) {
	return s.store.RowBlobs(ctx, chunks)
}

// PutBlob stores the parts as one blob, and returns its digest.
func (s *OutputStore) PutBlob(ctx context.Context, parts ...[]byte) ([]byte, error) {
	return s.store.PutBlob(ctx, parts...)
}

// Digests returns the digests of the blobs that a backup holds: outputs, rows, the data sets of maps, and the
// files of work that is yet to run.
func (s *OutputStore) Digests(ctx context.Context) ([][]byte, error) {
	s.blobs.claims.ClaimForCall(ctx) // a job may be deleted while a backup is written
	outputs, err := s.blobs.OutputBlobs(ctx)
	if err != nil {
		return nil, err
	}
	if err := addBlobsOfPendingWork(ctx, s.blobs.engine, outputs); err != nil {
		return nil, err
	}
	return s.store.Digests(ctx, outputs)
}
