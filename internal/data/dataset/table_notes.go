// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TableNotes is what the table of a job knows of sources.
type TableNotes struct {
	// HasUnknownRows says that it may have some, also set aside, of which Runs do not tell.
	HasUnknownRows bool
	// HasIrregularRows reports whether it has parts that a user has changed or put there, or rows twice.
	HasIrregularRows func() bool
	// Runs are the newest first.
	Runs []NotedRun
	// Pieces are the digests of the identities and keys that it has, and ReadPiece returns the content of one.
	Pieces    map[string]bool
	ReadPiece func(context.Context, *volleyv1.IdentityPiece) ([]byte, error)
}

// NotedRun is a job that has written a table. If it had an exact plan, Units is empty and Map lacks the columns.
type NotedRun struct {
	Map   *volleyv1.Map
	Units []*volleyv1.Unit
	// Adds and IsTrial are those of its ResultTable.
	Adds, IsTrial bool
}

var errDamagedPiece = errors.New("a file with the identities of records is damaged")

// readCheckedPiece returns content that the caller may change.
func (n TableNotes) readCheckedPiece(ctx context.Context, p *volleyv1.IdentityPiece) ([]byte, error) {
	content, err := n.ReadPiece(ctx, p)
	if sum := sha256.Sum256(content); err == nil && !bytes.Equal(sum[:], p.GetDigest()) {
		return nil, errDamagedPiece
	}
	return bytes.Clone(content), err
}
