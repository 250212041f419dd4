// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// cutToFirstRecords applies BuildOptions.FirstRecords to tables that were scanned. The types of their columns stay those
// of all scanned records, so that a later run over the whole source reuses the results.
func cutToFirstRecords(b *builder) error {
	count := b.o.FirstRecords
	if count == 0 || b.data.GetRecords() <= count {
		return nil
	}
	x := &b.index
	last := x.fileOf(count - 1)
	x.tables = x.tables[:last+1]
	x.tables[last].records = count - x.tables[last].first
	x.marks = slices.DeleteFunc(x.marks, func(m mark) bool { return m.record >= count })
	x.files = x.files.first(last + 1)
	b.data.Records = count
	for _, pieces := range []*[]*volleyv1.IdentityPiece{&b.data.Identities, &b.data.Keys} {
		if err := cutPieces(b, pieces, count); err != nil {
			return err
		}
	}
	return nil
}

func cutPieces(b *builder, pieces *[]*volleyv1.IdentityPiece, count uint64) error {
	w := pieceWriter{blobs: b.blobs}
	for _, p := range *pieces {
		if count == 0 {
			break
		}
		ids, sizes, err := ReadPiece(b.ctx, b.newBuilt(), p)
		if err != nil {
			return err
		}
		for i := range min(uint64(len(ids)), count) {
			if err := w.add(ids[i], sizes[i]); err != nil {
				return err
			}
			count--
		}
	}
	err := w.endPiece()
	*pieces = w.pieces
	return err
}
