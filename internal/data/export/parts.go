// SPDX-License-Identifier: Apache-2.0

package export

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Parts writes the parameters and outputs of rows to several files, with columns that fit all rows so far. It works
// in rounds: Add for each row, FixColumns, WriteNext for each file, and Discard.
type Parts struct {
	schema schema
	seen   uint64 // rows of all rounds
	spool  spool
	layout *layout
}

// NewParts takes Parquet or JSONL. Call Discard in the end.
func NewParts(f Format, rows RowKind) *Parts {
	return &Parts{schema: schema{format: f, rows: rows, ownKeys: map[string]bool{}}, spool: spool{limit: spoolMemory}}
}

// Add adds a row to the round.
func (p *Parts) Add(row *volleyv1.Child) error {
	p.seen++
	return p.spool.add(p.schema.observe(row))
}

// FixColumns chooses the columns of the round. Files with the same signature have the same columns and types.
func (p *Parts) FixColumns() (signature string, err error) {
	s := p.schema
	s.params, s.outputs = *s.params.clone(), *s.outputs.clone()
	if p.layout, err = newLayout(&s, p.seen, Options{DataOnly: true}); err != nil {
		return "", err
	}
	hash := sha256.New()
	for _, c := range p.layout.columns {
		fmt.Fprintf(hash, "%s %q ", s.format, c.name)
		if s.format == Parquet {
			_, node := newParquetType(c, c.declared, 0, 0)
			fmt.Fprintln(hash, parquet.NewSchema("", parquet.Group{"column": node}))
			fmt.Fprint(hash, c.arrowType)
		} else {
			fmt.Fprintln(hash, c.kind, c.ambiguous)
		}
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// WriteNext takes the next len(wanted) rows of the round, and writes the wanted ones as a file.
func (p *Parts) WriteNext(w io.Writer, wanted []bool) error {
	eachWanted := func(write func([]cell) error) error {
		next := 0
		return p.spool.eachOfNext(uint64(len(wanted)), func(cells []cell) error {
			next++
			if !wanted[next-1] {
				return nil
			}
			return write(cells)
		})
	}
	_, err := writeRows(w, p.schema.format, eachWanted, p.layout, Options{})
	return err
}

// Discard ends the round, and frees its rows.
func (p *Parts) Discard() {
	p.spool.close()
	p.spool = spool{limit: spoolMemory}
}
