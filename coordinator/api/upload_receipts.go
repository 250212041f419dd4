// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/cluster/secret"
)

// uploadReceipts remembers who has uploaded a blob, for a submit that comes after a restart or to the next leader.
// Released clients do not upload again when that is refused.
//
// A receipt is a small blob itself, so it is fetched from peers and collected like any other. Its content is
// derived from the cluster's key, the user and the digest, so no user can store one.
type uploadReceipts struct {
	store *blob.Store
	peers Peers          // nil for a single coordinator
	keys  *secret.Keeper // nil: there are no receipts
}

func (r *uploadReceipts) receiptFor(who request.Caller, digest []byte) ([]byte, error) {
	return r.keys.Derive(fmt.Sprintf("volley upload of %x by %s", digest, who.User))
}

// write stores a receipt. If the blob existed before, other coordinators may have it, and get the receipt too.
// Otherwise it is worth nothing without this coordinator.
func (r *uploadReceipts) write(ctx context.Context, who request.Caller, digest []byte, existed bool) error {
	if r.keys == nil || who.MayReadAllBlobs() {
		return nil
	}
	content, err := r.receiptFor(who, digest)
	if err != nil {
		return err
	}
	receipt, err := r.store.PutUnsynced(content)
	if err == nil && existed {
		r.replicate(ctx, receipt)
	}
	return err
}

// addToBatch is write for the blobs of a batch, before its commit. It returns the receipts to replicate after that.
func (r *uploadReceipts) addToBatch(batch *blob.Batch, who request.Caller, digests [][]byte) (forPeers [][]byte, _ error) {
	if r.keys == nil || who.MayReadAllBlobs() {
		return nil, nil
	}
	for _, digest := range digests {
		content, err := r.receiptFor(who, digest)
		if err != nil {
			return nil, err
		}
		receipt, err := batch.AddUnknown(int64(len(content)), bytes.NewReader(content))
		if err != nil {
			return nil, err
		}
		if existed, _ := r.store.Has(digest); existed {
			forPeers = append(forPeers, receipt)
		}
	}
	return forPeers, nil
}

func (r *uploadReceipts) replicate(ctx context.Context, receipts ...[]byte) {
	if len(receipts) > 0 && r.peers != nil {
		_ = r.peers.Replicate(ctx, receipts) // the upload is good without them
	}
}

// exists reports whether this coordinator, or one that it reaches, has a receipt.
func (r *uploadReceipts) exists(ctx context.Context, who request.Caller, digest []byte) bool {
	if r.keys == nil {
		return false
	}
	content, err := r.receiptFor(who, digest)
	if err != nil {
		return false
	}
	receipt := sha256.Sum256(content)
	has, _ := r.store.Keep(receipt[:])
	return has || r.peers != nil && r.peers.Fetch(ctx, receipt[:]) == nil
}
