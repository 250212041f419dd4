// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"encoding/json"
	"io"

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

// indexEntry has fields of partFile. Schema is a position in index.Schemas.
type indexEntry struct {
	Version          string `json:"version"`
	Checksum         string `json:"checksum"`
	TailHash         uint64 `json:"tailHash"`
	Rows             []byte `json:"rows"`
	Schema           int    `json:"schema"`
	HasRareEncodings bool   `json:"rareEncodings,omitempty"`
}

// encodeIndex takes files whose footers were read. It leaves out those that only another reading can recognise.
func encodeIndex(files []*partFile) []byte {
	x := index{Files: map[string]indexEntry{}}
	positions := map[*footerSchema]int{}
	for _, f := range files {
		if f.rows == nil || f.version == "" {
			continue
		}
		if _, ok := positions[f.footerSchema]; !ok {
			positions[f.footerSchema] = len(x.Schemas)
			x.Schemas = append(x.Schemas, f.footerSchema.encoded)
		}
		rows, _ := f.rows.MarshalBinary() // never fails
		x.Files[f.name()] = indexEntry{
			Version: f.version, Checksum: f.checksum, TailHash: f.tailHash,
			Rows: rows, Schema: positions[f.footerSchema], HasRareEncodings: f.hasRareEncodings,
		}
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
	if f.version == "" || entry.Version != f.version || uint(entry.Schema) >= uint(len(x.Schemas)) {
		return false
	}
	rows := new(sharding.Set)
	schema, err := schemas.decode(x.Schemas[entry.Schema])
	if err != nil || rows.UnmarshalBinary(entry.Rows) != nil {
		return false
	}
	f.checksum = entry.Checksum
	f.tailHash = entry.TailHash
	f.setContent(rows, schema, entry.HasRareEncodings)
	return true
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
