// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	// fileNameColumns are those of fileColumns that are the same on all nodes.
	fileNameColumns = []string{"file", "stem"}
	// The keys without Map.key_columns.
	defaultFileKey   = []string{"file"}
	defaultSampleKey = []string{table.URLColumn, table.KeyColumn}
)

// KeysOf returns the pieces that name the records of a data set whose tasks write the table. Equal records have other keys
// under another Map.key_columns, and in typed tables and samples of releases that wrote none: compare identities too.
func KeysOf(d *volleyv1.DataSet) []*volleyv1.IdentityPiece {
	return piecesOr(d.GetKeys(), d.GetIdentities())
}

// KeysOfFiles returns DataSet.keys for a map over files, from its index alone, and their blobs by string(digest).
// It is for jobs of releases that wrote none. For tables and samples it returns nil.
func KeysOfFiles(ctx context.Context, spec *volleyv1.JobSpec, blobs Blobs) ([]*volleyv1.IdentityPiece, map[string][]byte, error) {
	set, err := Open(ctx, spec, blobs)
	if err != nil || !set.isFiles() {
		return nil, nil, err
	}
	file, err := newBlobFile()
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = file.f.Close() }() // a temporary file
	pieces, err := writeFileKeys(newKeyWriter(spec.GetSpace().GetMap(), defaultFileKey, file), set.index)
	if err != nil {
		return nil, nil, err
	}
	contents := map[string][]byte{}
	for digest, blob := range file.byDigest {
		contents[digest], err = io.ReadAll(blob)
		if err != nil {
			return nil, nil, fmt.Errorf("read a temporary file: %w", err)
		}
	}
	return pieces, contents, nil
}

// newKeyWriter returns a writer for the key that a map names, or else for byDefault; nil if both are empty.
func newKeyWriter(m *volleyv1.Map, byDefault []string, blobs *blobFile) *keyWriter {
	w := &keyWriter{pieces: pieceWriter{blobs: blobs}, hasher: keyHasher{columns: byDefault}}
	if names := m.GetKeyColumns(); len(names) > 0 {
		w.hasher.columns = names
		w.firstWith = map[uint64]uint32{}
	}
	if slices.Contains(w.hasher.columns, m.GetIndexColumn()) {
		w.indexColumn = m.GetIndexColumn()
	}
	if len(w.hasher.columns) == 0 {
		return nil
	}
	return w
}

func writeFileKeys(w *keyWriter, x *index) ([]*volleyv1.IdentityPiece, error) {
	var fields []table.Field
	for _, f := range x.files.eachFile {
		fields = appendFileNameFields(fields[:0], x.bucketURL, f.name)
		if err := w.addFields(fields, 0, packSize(f.size)); err != nil {
			return nil, err
		}
	}
	err := w.pieces.endPiece()
	return w.pieces.pieces, err
}

// appendFileNameFields appends the values of fileNameColumns.
func appendFileNameFields(dst []table.Field, bucketURL, name string) []table.Field {
	return append(dst, table.Field{Name: "file", Value: []byte(bucketURL + name)}, table.Field{Name: "stem", Value: []byte(stemOf(name))})
}

// checkKeyColumns returns an error if a map's key has a column that is none of the given ones.
func checkKeyColumns(m *volleyv1.Map, columns []string, whose string) error {
	if name := m.GetIndexColumn(); name != "" {
		columns = append(slices.Clip(columns), name)
	}
	return checkColumnNames("map.key", whose, m.GetKeyColumns(), columns)
}

// warnOfKeys returns the warnings about the keys that w has written for Map.key_columns.
func warnOfKeys(w *keyWriter, values *fieldReader) (warnings []*volleyv1.Finding) {
	add := func(msg, hint string) {
		warnings = append(warnings, finding.KeyNotUnique.NewWithRemedy("key", msg, hint))
	}
	if w.repeats > 0 {
		add(fmt.Sprintf("records %d and %d (counted from 0) both have %s; repeated keys in all: %d",
			w.repeated, w.firstRepeat, values.describeValues(uint64(w.repeated), w.hasher.columns), w.repeats),
			"an adding run replaces the rows of all records with a key; if these are different records, add a column to the key")
	}
	if w.nulls > 0 {
		add(fmt.Sprintf("record %d (counted from 0) has %s; such records in all: %d",
			w.firstNull, values.describeValues(uint64(w.firstNull), w.hasher.columns), w.nulls),
			"fill them in, or choose another key; a record whose key has no value at all replaces only the rows of an equal record")
	}
	return warnings
}
