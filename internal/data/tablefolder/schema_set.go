// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"sync"

	"github.com/volley-batch/volley/internal/data/parquetpart"
)

// footerSchema is a schema as a footer has it. Whether a column has only nulls is part of it.
type footerSchema struct {
	encoded []byte
	decoded *parquetpart.Schema
}

// schemaSet lets the parts of a table share their few schemas. It is safe for concurrent use.
type schemaSet struct {
	mu         sync.Mutex
	byEncoding map[string]*footerSchema
}

func (s *schemaSet) decode(encoded []byte) (*footerSchema, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.byEncoding[string(encoded)]; known != nil {
		return known, nil
	}
	decoded, err := parquetpart.DecodeSchema(encoded)
	if err != nil {
		return nil, err
	}
	if s.byEncoding == nil {
		s.byEncoding = map[string]*footerSchema{}
	}
	schema := &footerSchema{encoded, decoded}
	s.byEncoding[string(encoded)] = schema
	return schema, nil
}

func (s *schemaSet) schemaOf(part *parquetpart.Part) (*footerSchema, error) {
	encoded, err := part.EncodeSchema()
	if err != nil {
		return nil, err
	}
	return s.decode(encoded)
}
