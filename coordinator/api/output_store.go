// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"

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

// OnlyInBundles returns the blobs that are the large data of ended jobs and nothing else. All results can be read without them.
func (s *OutputStore) OnlyInBundles(ctx context.Context) (digests []string, _ error) {
	all, allErr := s.blobs.findReferenced(ctx, true)
	needed, neededErr := s.blobs.findReferenced(ctx, false)
	ofBackup, backupErr := s.Digests(ctx)
	if err := errors.Join(allErr, neededErr, backupErr); err != nil {
		return nil, err
	}
	for _, digest := range ofBackup {
		needed[string(digest)] = true
	}
	for digest := range all {
		if !needed[digest] {
			digests = append(digests, digest)
		}
	}
	return digests, nil
}
