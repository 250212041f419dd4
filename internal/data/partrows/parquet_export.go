// SPDX-License-Identifier: Apache-2.0

package partrows

import (
	"cmp"
	"context"
	"io"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The columns that package export gives records, before and after their values.
var (
	indexColumn  = parquetpart.IntegerColumn("index")
	stateColumns = parquetpart.ConcatSchemas(parquetpart.TextColumn("state"), parquetpart.TextColumn("error"))
)

// parquetExport goes over its entries twice: for their schema, and to write them.
type parquetExport struct {
	table   *Table
	entries *rows.Sorter
	count   uint64
	// schema holds the rows of all entries; nil: none has one.
	schema *parquetpart.Schema
}

// WriteParquet is export.Write for the entries of SplitRecords. It keeps the types of the parts.
func WriteParquet(ctx context.Context, out io.Writer, t *Table, listing Listing, dataOnly bool) (export.Info, error) {
	e := &parquetExport{table: t, entries: rows.NewSorter(rows.SorterMemory)}
	defer e.entries.Close()
	if err := e.addEntries(ctx, listing); err != nil {
		return export.Info{}, err
	}
	if e.schema == nil {
		return export.Write(out, export.Parquet, e.listEntries, export.Options{Rows: export.Records, DataOnly: dataOnly && e.count > 0})
	}
	return export.Info{Rows: e.count}, e.writeRows(ctx, out, dataOnly)
}

func (e *parquetExport) addEntries(ctx context.Context, listing Listing) error {
	seenParts, needsNulls := map[uint64]bool{}, false
	for entry, err := range listing {
		if err != nil {
			return err
		}
		if hasRow(entry) {
			entry.Params, entry.Output = "", ""
		} else {
			needsNulls = true
		}
		encoded, err := proto.Marshal(entry)
		if err := cmp.Or(err, e.entries.Add(rows.Entry{Record: e.count, Text: encoded})); err != nil {
			return err
		}
		e.count++
		if at := entry.GetPartRows(); hasRow(entry) && !seenParts[at.GetPart()] {
			seenParts[at.GetPart()] = true
			if err := e.table.usePart(ctx, at, e.widenSchema); err != nil {
				return err
			}
		}
	}
	if needsNulls && e.schema != nil {
		e.schema = e.schema.WithNulls()
	}
	return nil
}

func (e *parquetExport) widenSchema(p *parquetpart.Part) error {
	common, err := parquetpart.CommonSchema(e.schema, p.Schema())
	if err == nil {
		e.schema = common
	}
	return err
}

func (e *parquetExport) listEntries(yield func(*volleyv1.Child, error) bool) {
	for stored, err := range e.entries.Sorted() {
		entry := &volleyv1.Child{}
		if !yield(entry, cmp.Or(err, proto.Unmarshal(stored.Text, entry))) {
			return
		}
	}
}

func (e *parquetExport) writeRows(ctx context.Context, out io.Writer, dataOnly bool) error {
	schema := e.schema
	if !dataOnly {
		schema = parquetpart.ConcatSchemas(indexColumn, e.schema.WithNames(e.freeName), stateColumns)
	}
	file := parquetpart.NewWriter(out, schema)
	var framed []byte
	w := &window{table: e.table, newReader: e.newReader, visit: func(entry *volleyv1.Child, row []byte) error {
		if len(row) == 0 {
			row = e.rowOfFields(entry)
		}
		if dataOnly {
			return file.WriteRow(row)
		}
		textOf := func(column string) (string, bool) { return fixedCellOf(entry, column) }
		framed = stateColumns.AppendRowOfTexts(append(indexColumn.AppendRowOfTexts(framed[:0], textOf), row...), textOf)
		return file.WriteRow(framed)
	}}
	if err := w.visitAll(ctx, e.listEntries); err != nil {
		return err
	}
	return file.Close()
}

func (e *parquetExport) newReader(p *parquetpart.Part) (rowReader, error) {
	r, err := parquetpart.NewRowReader(p, e.schema)
	return r.ReadRow, err
}

// freeName names a column of the table as package export would beside the fixed ones.
func (e *parquetExport) freeName(name string) string {
	switch {
	case !indexColumn.HasColumn(name) && !stateColumns.HasColumn(name):
		return name
	case e.table.fields[name]:
		name = "param." + name
	default:
		name = "output." + name
	}
	for e.schema.HasColumn(name) {
		name += "_"
	}
	return name
}

// rowOfFields is the row of a record that has none in the table.
func (e *parquetExport) rowOfFields(entry *volleyv1.Child) []byte {
	fields, _ := rows.AppendMembers(nil, entry.GetParams()) // a record that waits has none
	return e.schema.AppendRowOfTexts(nil, func(column string) (string, bool) {
		for _, m := range fields {
			if rows.Unquote(m.Key) == column {
				return rows.Unquote(m.Value), m.Value != "null"
			}
		}
		return "", false
	})
}

func fixedCellOf(entry *volleyv1.Child, column string) (text string, ok bool) {
	switch column {
	case "index":
		return strconv.FormatUint(entry.GetIndex(), 10), true
	case "state":
		return render.TaskState(entry), true
	}
	return entry.GetStatusReason(), entry.GetStatusReason() != ""
}
