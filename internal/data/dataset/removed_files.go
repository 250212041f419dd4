// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// AddRemovedFiles gives a map over files, which may have no data set, those of the records of an earlier one that are in
// wanted and whose names it lacks. It opens none of the files, and makes each record a task. numbers maps the added
// records. built has the new blobs, and is nil if nothing was added.
func AddRemovedFiles(ctx context.Context, blobs Blobs, spec, earlier *volleyv1.JobSpec, wanted *sharding.Bitmap) (built *Built, numbers *sharding.Renumbering, err error) {
	m := spec.GetSpace().GetMap()
	old, err := Open(ctx, earlier, blobs)
	if err != nil {
		return nil, nil, err
	}
	now := &Set{index: &index{}, at: old.at}
	if m.GetData() != nil {
		now, err = Open(ctx, spec, blobs)
	}
	if err != nil || !old.isFiles() || old.at.bucketURL != now.at.bucketURL {
		return nil, nil, err
	}
	merged, origins, numbers := mergeFileLists(now, old, wanted)
	if numbers.Len() == 0 {
		return nil, numbers, nil
	}
	file, err := newBlobFile()
	if err != nil {
		return nil, nil, err
	}
	data := proto.CloneOf(cmp.Or(now.data, old.data))
	data.Records, data.Tasks, data.Layout, data.EarlierRows, data.Copies = merged.records(), merged.records(), nil, nil, nil
	data.SharedPath, data.Bundle = now.data.GetSharedPath(), now.data.GetBundle()
	data.Index, err = file.put(merged.encode()...)
	if err == nil && len(data.GetIdentities()) > 0 {
		data.Identities, err = mergeIdentities(ctx, blobs, file, origins, now.data.GetIdentities(), piecesOr(old.data.GetIdentities(), old.data.GetStatIdentities()))
	}
	if err == nil && len(data.GetStatIdentities()) > 0 {
		data.StatIdentities, err = mergeIdentities(ctx, blobs, file, origins, now.data.GetStatIdentities(), old.data.GetStatIdentities())
	}
	if err == nil && spec.GetResults().GetWrittenByTasks() {
		data.Keys, err = writeFileKeys(newKeyWriter(m, defaultFileKey, file), merged)
	}
	if err != nil {
		return nil, nil, errors.Join(err, file.f.Close())
	}
	m.Data, m.Format = data, formatFiles
	return &Built{data: data, blobs: file}, numbers, nil
}

// mergeFileLists keeps the order of the paths. origins has the number of each record in now, or that in old plus
// the size of now.
func mergeFileLists(now, old *Set, wanted *sharding.Bitmap) (merged *index, origins []int, numbers *sharding.Renumbering) {
	merged, numbers = &index{bucketURL: now.at.bucketURL}, new(sharding.Renumbering)
	present, next := &now.index.files, 0
	addFile := func(f listedFile, origin int) {
		merged.files.add(f)
		origins = append(origins, origin)
	}
	for i := range old.index.files.n {
		f := old.index.files.at(i)
		for ; next < present.n && now.at.path(present.at(next)) < now.at.path(f); next++ {
			addFile(present.at(next), next)
		}
		if wanted.Contains(uint64(i)) && (next == present.n || present.at(next).name != f.name) {
			numbers.Add(sharding.Move{From: uint64(i), To: merged.records(), Count: 1})
			addFile(f, present.n+i)
		}
	}
	for ; next < present.n; next++ {
		addFile(present.at(next), next)
	}
	return merged, origins, numbers
}

func piecesOr(pieces, fallback []*volleyv1.IdentityPiece) []*volleyv1.IdentityPiece {
	if len(pieces) > 0 {
		return pieces
	}
	return fallback
}

// mergeIdentities writes the identities of the records that mergeFileLists has chosen.
func mergeIdentities(ctx context.Context, blobs Blobs, to *blobFile, origins []int, now, old []*volleyv1.IdentityPiece) ([]*volleyv1.IdentityPiece, error) {
	var ids []uint64
	var sizes []uint32
	for _, p := range slices.Concat(now, old) {
		moreIDs, moreSizes, err := ReadPiece(ctx, blobs, p)
		if err != nil {
			return nil, err
		}
		ids, sizes = append(ids, moreIDs...), append(sizes, moreSizes...)
	}
	if slices.Max(origins) >= len(ids) {
		return nil, errIndex
	}
	w := pieceWriter{blobs: to}
	for _, origin := range origins {
		if err := w.add(ids[origin], sizes[origin]); err != nil {
			return nil, err
		}
	}
	err := w.endPiece()
	return w.pieces, err
}
