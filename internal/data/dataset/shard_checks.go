// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxShardsWithComparedKeys bounds the requests to a table for its keys.
const maxShardsWithComparedKeys = 256

// pieceSource returns the content of a piece, from the table if need be.
type pieceSource func(context.Context, *volleyv1.IdentityPiece) ([]byte, error)

// newBuilderOfFirstUnits returns a copy of a builder after describeShards, with the records of the first units of its
// plan. It takes up to so many with records, as long as isTaken says so.
func newBuilderOfFirstUnits(described *builder, units []*volleyv1.Unit, most int, isTaken func(*volleyv1.Unit) bool) (*builder, error) {
	b := *described
	b.data = &volleyv1.DataSet{Columns: described.data.GetColumns()}
	b.index = index{bucketURL: b.at.bucketURL, partitions: described.index.partitions}
	for _, u := range units {
		if u.GetRecords() == 0 {
			continue
		}
		if !isTaken(u) || b.index.files.n == most || b.index.records() >= maxComparedRecords {
			break
		}
		own, err := parseIndex(u.GetIndex(), 0)
		if err != nil {
			return nil, err
		}
		addToIndex(&b.index, own.files.at(0), u.GetRecords(), own.dialects[0])
		b.data.Identities = append(b.data.Identities, u.GetIdentities()...)
		b.data.Keys = append(b.data.Keys, u.GetKeys()...)
		b.bytes += u.GetSize()
	}
	return &b, nil
}

// compareKeptColumns is builder.checkKeptColumns for the first units of a plan, as far as this process has read them.
func compareKeptColumns(described *builder, units []*volleyv1.Unit, wasRead func(*volleyv1.Unit) bool) error {
	b, err := newBuilderOfFirstUnits(described, units, maxComparedFiles, wasRead)
	if err != nil || b.index.files.n == 0 {
		return err
	}
	err = b.checkKeptColumns()
	described.ambiguity = b.ambiguity
	described.schema.IsAmbiguous = b.ambiguity != nil
	return err
}

// compareKeys warns of equal ones among the first units of a plan, if the map names their columns.
func compareKeys(described *builder, units []*volleyv1.Unit, read pieceSource) error {
	if len(described.m.GetKeyColumns()) == 0 {
		return nil
	}
	b, err := newBuilderOfFirstUnits(described, units, maxShardsWithComparedKeys, func(*volleyv1.Unit) bool { return true })
	if err != nil {
		return err
	}
	var keys [][]uint64
	var pieces []*volleyv1.IdentityPiece
	for count := uint32(0); count < maxComparedRecords && len(pieces) < len(b.data.GetKeys()); {
		pieces = b.data.GetKeys()[:len(pieces)+1]
		count += pieces[len(pieces)-1].GetRecords()
		keys = append(keys, nil)
	}
	var reads errgroup.Group
	reads.SetLimit(parallelRequests)
	for i, p := range pieces {
		reads.Go(func() error {
			content, err := read(b.ctx, p)
			keys[i], _ = IdentitiesInPiece(p, content) // its digest was right
			return err
		})
	}
	if reads.Wait() != nil { // a job does not fail for want of advice
		return b.ctx.Err()
	}
	b.beginKeys(nil)
	for record, key := range slices.Concat(keys...) {
		b.recordKeys.noteKey(key, uint32(record))
	}
	b.addKeyWarnings()
	described.warnings = b.warnings
	return nil
}

// hasTriedKeys reports whether the first units of a list have all of shardChoice.triedKeys, or no shard is unread.
func hasTriedKeys(ctx context.Context, list *volleyv1.UnitList, choice *shardChoice, read pieceSource) bool {
	if len(list.GetUnread()) == 0 {
		return true
	}
	missing := map[uint64]bool{}
	visitKeys := func(pieces []*volleyv1.IdentityPiece, visit func(key uint64)) error {
		for _, piece := range pieces {
			content, err := read(ctx, piece)
			if err != nil {
				return err
			}
			keys, _ := IdentitiesInPiece(piece, content) // its digest was right
			for _, key := range keys {
				visit(key)
			}
		}
		return nil
	}
	err := visitKeys(choice.triedKeys, func(key uint64) { missing[key] = true })
	for _, u := range list.GetUnits()[:min(len(list.GetUnits()), maxShardsWithComparedKeys)] {
		if err == nil && len(missing) > 0 {
			err = visitKeys(u.GetKeys(), func(key uint64) { delete(missing, key) })
		}
	}
	return err == nil && len(missing) == 0
}
