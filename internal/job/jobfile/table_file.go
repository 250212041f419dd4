// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// MaxTableRows is the largest number of points of a `sampler: file`.
	MaxTableRows = 1_000_000
	// maxTableBytes bounds the file, and its values after decompression.
	maxTableBytes = 64 << 20
	// maxInterned bounds the cells that are remembered, in all columns.
	maxInterned = 1 << 16

	useMap = "use `map: {over: …}` for data sets"
)

// tableFile reads the points of a `sampler: file`. It stops at the first error,
// because a generated file often repeats it in every row.
type tableFile struct {
	name   string
	reader *table.Reader
	build  tableBuilder
	bytes  int // of all values so far
	// interned shares the values of equal cells, so that a million rows of three
	// choices do not allocate three million protobuf messages.
	interned map[columnCell]*volleyv1.Value
	kinds    [sharding.MaxParams]cellKinds // of a CSV file, by column
	// lastRow is the last row, from 1, that has the column.
	lastRow [sharding.MaxParams]int
	// warnings has at most one, for the first cell that a program may misread.
	warnings []*volleyv1.Finding
}

type columnCell struct {
	column int
	kind   table.Kind
	text   string
}

// readPointsFile returns the rows of a file, which may be none. An error is a
// *table.Error or that of ctx.
func readPointsFile(ctx context.Context, src table.Source, o table.Options) (*volleyv1.Table, []*volleyv1.Finding, error) {
	var warnings []*volleyv1.Finding
	if o.IsWorkbook(src.Name) {
		records, ofSheet, err := table.ReadSheet(src, o)
		if err != nil {
			return nil, nil, err
		}
		src.Data, src.Size = bytes.NewReader(records), int64(len(records))
		o, warnings = table.Options{Format: table.JSONLines}, ofSheet
	}
	r, err := table.Open(src, o)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = r.Close() }() // opened for reading
	t := &tableFile{name: src.Name, reader: r, interned: map[columnCell]*volleyv1.Value{}}
	if err := t.addHeader(); err != nil {
		return nil, nil, err
	}
	var fields []table.Field
	for {
		record, err := r.Next()
		if errors.Is(err, io.EOF) {
			points, err := t.finish()
			return points, slices.Concat(warnings, r.Warnings(), t.warnings), err
		}
		if err != nil {
			return nil, nil, err
		}
		if len(t.build.rows)%1024 == 0 && ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}
		if fields, err = r.Dialect().Fields(fields[:0], record); err != nil {
			return nil, nil, t.errorf("", "%s", err)
		}
		if err := t.addRow(fields); err != nil {
			return nil, nil, err
		}
	}
}

// ReadSweepColumns returns the columns of the table that o.Set names as sweep.file, read as its other settings say. It
// returns nil where LoadCommand has an error to report.
func ReadSweepColumns(ctx context.Context, o Options) []string {
	root := &node{kind: kindMap, src: newSource("command", ""), line: 1, col: 1}
	d := &decoder{}
	if ds := o.applyOverrides(root); ds != nil || root.get("sweep").get("file") == nil {
		return nil
	}
	readFields(d, root.get("sweep"), "sweep", sweepFields, &volleyv1.Sweep{})
	if d.failed() {
		return nil
	}
	l := &loader{File: &File{}, report: &d.report, dir: "."}
	points, _ := l.readTable(ctx, root, "file") // only ctx can fail
	return sharding.WrittenColumns(points)
}

// errorf returns an error in the line that was read last.
func (t *tableFile) errorf(hint, format string, args ...any) error {
	return &table.Error{Name: t.name, Line: t.reader.Line(), Msg: fmt.Sprintf(format, args...), Hint: hint}
}

// isDelimited reports whether the file is CSV or TSV, whose cells have no types.
func (t *tableFile) isDelimited() bool {
	f := t.reader.Dialect().Format
	return f == table.CSV || f == table.TSV
}

// addHeader adds the columns of a CSV or TSV file, in which several may have no name.
func (t *tableFile) addHeader() error {
	if !t.isDelimited() {
		return nil
	}
	for _, name := range t.reader.Columns() {
		t.build.columns = append(t.build.columns, strings.TrimSpace(name))
	}
	if len(t.build.columns) > sharding.MaxParams {
		return t.errorf(useMap, "more than %d columns", sharding.MaxParams)
	}
	if _, err := sharding.ColumnAliases(t.build.columns); err != nil {
		return t.errorf("", "%s", err)
	}
	return nil
}

func (t *tableFile) addRow(fields []table.Field) error {
	if len(t.build.rows) == MaxTableRows {
		return t.errorf(useMap, "more than %d rows", MaxTableRows)
	}
	row, delimited := t.build.addRow(), t.isDelimited()
	for column, f := range fields {
		if !delimited {
			var ok bool
			if column, ok = t.build.column(f.Name); !ok {
				return t.errorf(useMap, "more than %d columns", sharding.MaxParams)
			}
			if t.lastRow[column] == row+1 {
				return t.errorf("", "duplicate key %q", clip(f.Name, 60))
			}
			t.lastRow[column] = row + 1
		}
		if t.bytes += len(f.Value); t.bytes > maxTableBytes {
			return t.errorf(useMap, "the values have more than %d MiB", maxTableBytes>>20)
		}
		if bytes.IndexByte(f.Value, 0) >= 0 {
			return t.errorf("arguments and variables cannot contain one", "%s: text contains a NUL byte", clip(f.Name, 60))
		}
		t.build.setCell(row, column, t.value(column, f, delimited))
	}
	if msg, bad := tooManyCells(len(t.build.rows), len(t.build.columns)); bad {
		return t.errorf(useMap, "%s", msg)
	}
	return nil
}

// value converts a field; nil is an absent cell.
func (t *tableFile) value(column int, f table.Field, delimited bool) *volleyv1.Value {
	if v, ok := t.interned[columnCell{column, f.Kind, string(f.Value)}]; ok {
		return v
	}
	text := string(f.Value)
	var v *volleyv1.Value
	if delimited {
		var kind cellKinds
		v, kind = cellValue(text)
		t.kinds[column] |= kind
		if kind == labelCell|wordCell && len(t.warnings) == 0 {
			t.warnOfDecimalComma(f.Name, text)
		}
	} else {
		v = typedValue(f.Kind, text)
	}
	if len(t.interned) < maxInterned {
		t.interned[columnCell{column, f.Kind, text}] = v
	}
	return v
}

// warnOfDecimalComma warns of a cell such as 0,001, which C's atof and awk read as 0. Spreadsheets write
// those only with another delimiter; in quotes between commas it is more likely a list.
func (t *tableFile) warnOfDecimalComma(column, cell string) {
	delimiter := t.reader.Dialect().Delimiter()
	if delimiter == ',' || strings.Count(cell, ",") != 1 {
		return
	}
	hint := "if that is a decimal comma, save the file with decimal points"
	if delimiter != 0 { // 0: the file has one column
		hint += fmt.Sprintf("; if not, write `delimiter: %q`", string(delimiter))
	}
	message := fmt.Sprintf("%s: tasks get %q as text, with its comma", clip(column, 60), clip(cell, 60))
	t.warnings = append(t.warnings, table.AtLine(t.reader.Line(), finding.CellMisread.NewWithRemedy(t.name, message, hint)))
}

func (t *tableFile) finish() (*volleyv1.Table, error) {
	if t.isDelimited() {
		for _, row := range t.build.rows {
			for column, v := range row {
				row[column] = t.kinds[column].inColumn(v)
			}
		}
	}
	out := t.build.table()
	aliases, err := sharding.ColumnAliases(out.Columns)
	if err != nil {
		return nil, &table.Error{Name: t.name, Msg: err.Error()}
	}
	if !slices.Equal(aliases, out.Columns) {
		out.Headers, out.Columns = out.Columns, aliases
	}
	return out, nil
}

// typedValue converts a field of JSON or Parquet; nil for null.
func typedValue(kind table.Kind, text string) *volleyv1.Value {
	switch kind {
	case table.Null:
		return nil
	case table.Bool:
		return sharding.BoolValue(text == "true").Proto()
	case table.Nested:
		return sharding.JSONValue(text).Proto()
	case table.Number:
		return jsonNumber(text)
	case table.Text:
	}
	return sharding.StringValue(text).Proto()
}

func jsonNumber(text string) *volleyv1.Value {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return sharding.IntValue(n).Proto()
	}
	digits := strings.TrimPrefix(text, "-")
	if !isFloat(digits) && !isInteger(digits, 10) {
		return sharding.StringValue(text).Proto() // NaN or Infinity
	}
	if _, err := strconv.ParseFloat(text, 64); err != nil || isInteger(digits, 10) {
		return sharding.JSONValue(text).Proto() // beyond 64 bits: no digit is lost
	}
	return sharding.WrittenNumberValue(text).Proto()
}
