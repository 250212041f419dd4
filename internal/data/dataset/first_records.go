// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// cutToFirstRecords applies BuildOptions.FirstRecords to tables that were scanned. The types of their columns stay those
// of all scanned records and of addTypesOfLaterFiles, so that a later run over the whole source reuses the results.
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

// laterExample is a file of Parquet of which a data set has no record.
type laterExample struct {
	file    listedFile
	copied  copiedFile
	dialect table.Dialect
}

// addTypesOfLaterFiles gives the first records the columns and types that they have in the whole source, as far as
// names and footers tell. first is the first file that was not scanned. One that cannot be read does not concern a trial.
func addTypesOfLaterFiles(s *hashScanner, first int) {
	later := make([]laterExample, s.found.n-first)
	columns := make([][]table.HashedColumn, len(later))
	var reads errgroup.Group
	reads.SetLimit(parallelRequests)
	for i := range later {
		later[i].file = s.found.at(first + i)
		if s.format == table.Parquet {
			reads.Go(func() error {
				columns[i] = readLaterFooter(s, first+i, &later[i])
				return nil
			})
		}
	}
	_ = reads.Wait() // they return no errors
	for i, e := range later {
		if s.format == table.Parquet && columns[i] == nil {
			continue
		}
		s.addTypes(s.partitionFields(e.file, s.format), &table.Dialect{Format: s.format})
		example := schemaExample{File: s.index.files.n + len(s.laterExamples), Name: s.at.label(e.file), Size: e.file.size}
		for _, c := range columns[i] {
			s.keys.add([]string{c.Name}, true)
			if s.selected.has(c.Name) {
				s.schema.addStoredColumn(example, c)
			}
		}
		if slices.Contains(s.schema.Examples, example) {
			s.laterExamples = append(s.laterExamples, e)
		}
	}
}

// readLaterFooter completes e, and returns the columns of file i; nil if it has no rows, or cannot be read.
func readLaterFooter(s *hashScanner, i int, e *laterExample) []table.HashedColumn {
	var footer *table.ParquetFooter
	var err error
	if s.copies == nil {
		footer, err = readParquetFooter(s.ctx, s.at, e.file)
	} else {
		err = s.withFile(i, s.copies, func(src table.Source, f listedFile, copied copiedFile) (err error) {
			e.file = f
			e.copied = copied
			footer, err = table.ReadParquetFooter(src)
			return err
		})
	}
	if err != nil || footer.Rows == 0 {
		return nil
	}
	e.dialect = footer.Dialect
	return footer.Columns
}

// indexLaterExamples comes after all records were read, since the index then has one more for each example.
func indexLaterExamples(b *builder) {
	for _, e := range b.laterExamples {
		addToIndex(&b.index, e.file, 1, e.dialect)
		t := &b.index.tables[len(b.index.tables)-1]
		t.copy = e.copied.copy
		t.offset = e.copied.offset
	}
}
