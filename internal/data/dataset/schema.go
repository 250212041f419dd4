// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxSchemaBytes bounds DataSet.schema.
const MaxSchemaBytes = 1 << 20

// The values of schema.Records.
const (
	recordsAreFiles   = "files"
	recordsAreCells   = "cells" // of CSV: text, also in columns of numbers
	recordsAreObjects = "objects"
	recordsAreUntyped = "untyped" // objects whose types nobody has decided
	recordsAreParquet = "parquet"
	recordsAreSamples = "samples"
)

// bytesColumn is the content of a record that is a file, which only a program with Map.typed gets.
const bytesColumn = "bytes"

// schema is the content of DataSet.schema.
type schema struct {
	Records string   `json:"records"`
	Columns []string `json:"columns"`
	// Types has a field for each column whose type no file states.
	Types valueType `json:"types"`
	// Examples are files of Parquet that together have all columns, with all their types.
	Examples []schemaExample `json:"examples,omitempty"`
	// Media are the columns of Parquet with encoded images or the like.
	Media []string `json:"media,omitempty"`
	// RemoteFiles is the number of files if they are read from S3, and so with a latency. Unread shards do not count.
	RemoteFiles int `json:"remoteFiles,omitempty"`
	// NamePrefix goes before the column `file`, to name a file as Map.over does.
	NamePrefix string `json:"namePrefix,omitempty"`
	// IndexColumn is Map.index_column, which follows Columns. For pieces, the program makes it.
	IndexColumn string `json:"indexColumn,omitempty"`
	// IsAmbiguous: the submit has warned that the kept columns do not tell the records apart.
	IsAmbiguous bool `json:"isAmbiguous,omitempty"`
	// For tasks that read shards: the result of identityIn, and the keys of all partitions, also of those without a column.
	Identity   uint64   `json:"identity,omitempty"`
	Partitions []string `json:"partitions,omitempty"`

	storedTypes map[table.HashedColumn]bool
}

type schemaExample struct {
	File int    `json:"file"`
	Name string `json:"name"`
	Size int64  `json:"size"`
}

// addStoredColumn adds a column of a file of Parquet.
func (s *schema) addStoredColumn(file schemaExample, c table.HashedColumn) {
	if c.HasMedia && !slices.Contains(s.Media, c.Name) {
		s.Media = append(s.Media, c.Name)
	}
	c.HasMedia = false
	if s.storedTypes == nil {
		s.storedTypes = map[table.HashedColumn]bool{}
	}
	if !s.storedTypes[c] && !slices.Contains(s.Examples, file) {
		s.Examples = append(s.Examples, file)
	}
	s.storedTypes[c] = true
}

// hasMedia reports whether a column of Parquet has encoded images or the like.
func (s *schema) hasMedia(column string) bool {
	for c := range s.storedTypes {
		if c.Name == column && c.HasMediaType() {
			return true
		}
	}
	return slices.Contains(s.Media, column)
}

// identity covers how a program sees a record, beside its own content: other records decide its types too.
func (s *schema) identity() uint64 {
	var texts []string
	for c := range maps.Keys(s.storedTypes) {
		if c.Type != "" {
			texts = append(texts, c.Name+"\x00"+c.Type)
		}
	}
	b := appendText(s.Types.appendSignature([]byte{hashedSchema}), s.NamePrefix)
	for _, list := range [][]string{texts, s.Media} {
		b = appendText(b, strings.Join(slices.Sorted(slices.Values(list)), "\x00"))
	}
	return identityOf(b)
}

// identityIn returns the part that all identities of a map share: its choice of columns, and with Map.typed their types.
func (s *schema) identityIn(m *volleyv1.Map) (shared uint64) {
	names := slices.Clone(m.GetColumns())
	if m.GetTyped() {
		shared = s.identity()
		slices.Sort(names) // other programs may read a file of records by position
	}
	if len(names) > 0 {
		shared ^= identityOf(appendText([]byte{hashedColumns}, strings.Join(names, "\x00")))
	}
	return shared
}

func (s *schema) encode(over string) (string, error) {
	text, err := json.Marshal(s)
	if len(text) > MaxSchemaBytes {
		return "", overError(over, "the names and types of the columns take more than %d MiB; choose some with `columns`", MaxSchemaBytes>>20)
	}
	return string(text), err
}
