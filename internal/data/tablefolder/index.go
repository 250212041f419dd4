// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/volley-batch/volley/sharding"
)

// index has what the footers said of Volley's own parts, in the table and set aside. An entry counts only while a listing
// shows the same version of its file, so an index is never wrong, however old it is.
type index struct {
	// Files are by name.
	Files map[string]indexEntry `json:"files"`
	// Schemas are as parquetpart.Part.EncodeSchema returns them.
	Schemas [][]byte `json:"schemas"`
}

// indexEntry has fields of partFile. Parts has one element unless the file is merged, and so has a Generation.
type indexEntry struct {
	Version    string        `json:"version"`
	Checksum   string        `json:"checksum"`
	TailHash   uint64        `json:"tailHash"`
	Generation uint64        `json:"generation,omitempty"`
	Parts      []indexedPart `json:"parts"`
}

// indexedPart has fields of partFile. Schema is a position in index.Schemas.
type indexedPart struct {
	ID               uint64 `json:"id"`
	FirstRecord      uint64 `json:"firstRecord"`
	Rows             []byte `json:"rows"`
	Schema           int    `json:"schema"`
	HasRareEncodings bool   `json:"rareEncodings,omitempty"`
}

// encodeIndex takes files whose footers were read. It leaves out those that only another reading can recognise.
func encodeIndex(files []*partFile) []byte {
	x := index{Files: map[string]indexEntry{}}
	positions := map[*footerSchema]int{}
	for _, f := range files {
		if f.parts()[0].rows == nil || f.version == "" {
			continue
		}
		entry := indexEntry{Version: f.version, Checksum: f.checksum, TailHash: f.tailHash, Generation: f.generation}
		for _, part := range f.parts() {
			if _, ok := positions[part.footerSchema]; !ok {
				positions[part.footerSchema] = len(x.Schemas)
				x.Schemas = append(x.Schemas, part.footerSchema.encoded)
			}
			rows, _ := part.rows.MarshalBinary() // never fails
			entry.Parts = append(entry.Parts, indexedPart{part.id, part.firstRecord, rows, positions[part.footerSchema], part.hasRareEncodings})
		}
		x.Files[f.name()] = entry
	}
	content, _ := json.Marshal(x) // never fails
	return compress(content)
}

// decodeIndex returns an empty index for a damaged one.
func decodeIndex(encoded []byte) *index {
	x := new(index)
	if json.Unmarshal(decompress(encoded), x) != nil {
		return new(index)
	}
	return x
}

// complete stands in for readFooter, and reports whether it could.
func (x *index) complete(f *partFile, schemas *schemaSet) bool {
	entry := x.Files[f.name()]
	if f.version == "" || entry.Version != f.version {
		return false
	}
	var parts []*partFile
	for _, indexed := range entry.Parts {
		parts = append(parts, x.decodePart(indexed, schemas))
	}
	if len(parts) == 0 || slices.Contains(parts, nil) {
		return false
	}
	f.checksum = entry.Checksum
	f.tailHash = entry.TailHash
	f.generation = entry.Generation
	if entry.Generation == 0 {
		f.setContent(parts[0].rows, parts[0].footerSchema, parts[0].hasRareEncodings)
	} else {
		f.members = parts
		f.updateMembers()
	}
	return true
}

// decodePart returns nil for what this program does not understand.
func (x *index) decodePart(indexed indexedPart, schemas *schemaSet) *partFile {
	if uint(indexed.Schema) >= uint(len(x.Schemas)) {
		return nil
	}
	rows := new(sharding.Set)
	schema, err := schemas.decode(x.Schemas[indexed.Schema])
	if err != nil || rows.UnmarshalBinary(indexed.Rows) != nil {
		return nil
	}
	part := &partFile{id: indexed.ID, firstRecord: indexed.FirstRecord}
	part.setContent(rows, schema, indexed.HasRareEncodings)
	return part
}

// compress also adds a checksum.
func compress(content []byte) []byte {
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest)) // the options are valid
	return w.EncodeAll(content, nil)
}

// decompress returns nil for what is damaged.
func decompress(compressed []byte) []byte {
	r, _ := zstd.NewReader(bytes.NewReader(compressed), zstd.WithDecoderConcurrency(1)) // the options are valid
	defer r.Close()
	content, err := io.ReadAll(r)
	if err != nil {
		return nil
	}
	return content
}
