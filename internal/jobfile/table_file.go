// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// MaxTableRows is the largest number of points of a `sampler: file`.
	MaxTableRows  = 1_000_000
	maxTableBytes = 64 << 20
)

// tableFile reads the points of a `sampler: file`. It stops at the first error,
// because a generated file often repeats it in every row.
type tableFile struct {
	ctx   context.Context //nolint:containedctx // lives for one file
	name  string
	text  []byte
	build tableBuilder
	// values interns cells, so that a million rows of three choices do not
	// allocate three million protobuf messages.
	values map[string]*volleyv1.Value
}

func newTableFile(ctx context.Context, name string, text []byte) *tableFile {
	return &tableFile{ctx: ctx, name: name, text: text, values: map[string]*volleyv1.Value{}}
}

// diag is a diagnostic in the table; col counts bytes from 1.
func (t *tableFile) diag(line, col int, msg, hint string) *Diagnostic {
	if line == 0 {
		return &Diagnostic{File: t.name, Message: msg, Hint: hint}
	}
	text := ""
	for i, l := 1, t.text; ; i++ {
		head, tail, more := bytes.Cut(l, []byte("\n"))
		if i == line {
			text = strings.ToValidUTF8(strings.TrimSuffix(string(head), "\r"), "\uFFFD")
			break
		}
		if !more {
			break
		}
		l = tail
	}
	col = min(max(col, 1), len(text)+1)
	d := newSource(t.name, text).diag(1, utf8.RuneCountInString(text[:col-1])+1, 1, "", msg, hint)
	d.Line = line
	return &d
}

func (t *tableFile) full() bool { return len(t.build.rows) >= MaxTableRows }

var tooManyRows = fmt.Sprintf("more than %d rows", MaxTableRows)

func (t *tableFile) readCSV(comma rune) *Diagnostic {
	r := csv.NewReader(bytes.NewReader(t.text))
	r.Comma = comma
	r.ReuseRecord = true
	r.FieldsPerRecord = -1 // counted here, for a better message
	var header []string
	for {
		rec, err := r.Read()
		if errors.Is(err, io.EOF) {
			if header == nil {
				return t.diag(0, 0, "the table is empty", "its first line names the parameters")
			}
			return nil
		}
		if err != nil {
			if pe, ok := errors.AsType[*csv.ParseError](err); ok {
				return t.diag(pe.Line, pe.Column, pe.Err.Error(), "put a field that contains quotes in quotes, and double each quote in it")
			}
			return t.diag(0, 0, err.Error(), "")
		}
		if header == nil {
			header = append([]string{}, rec...)
			for i, name := range header {
				line, col := r.FieldPos(i)
				header[i] = strings.TrimSpace(name)
				if d := t.addColumn(header[i], line, col); d != nil {
					return d
				}
				if len(t.build.columns) != i+1 {
					return t.diag(line, col, fmt.Sprintf("duplicate column %q", clip(header[i], 60)), "")
				}
			}
			continue
		}
		line, col := r.FieldPos(0)
		if len(rec) != len(header) {
			return t.diag(line, col, fmt.Sprintf("this row has %d fields, the header has %d", len(rec), len(header)), "")
		}
		if t.full() {
			return t.diag(line, col, tooManyRows, "use `map: {over: …}` for data sets")
		}
		if len(t.build.rows)%1024 == 0 && t.ctx.Err() != nil {
			return nil
		}
		row := t.build.addRow()
		for i, cell := range rec {
			v, msg := t.cell(cell)
			if msg != "" {
				line, col := r.FieldPos(i)
				return t.diag(line, col, fmt.Sprintf("%s: %s", header[i], msg), "")
			}
			if v != nil {
				t.build.set(row, header[i], v)
			}
		}
	}
}

// cell reads a field of a CSV as the same text in a job file would be read;
// an empty one is absent.
func (t *tableFile) cell(s string) (v *volleyv1.Value, msg string) {
	if v, ok := t.values[s]; ok {
		return v, ""
	}
	if !utf8.ValidString(s) || strings.IndexByte(s, 0) >= 0 {
		return nil, "invalid UTF-8"
	}
	var n node
	n.resolve(strings.TrimSpace(s))
	if n.kind == kindString {
		n.text = s
	} else if n.kind != kindNull {
		n.text = strings.TrimSpace(s)
	}
	if v, msg = plainValue(&n); msg == "" {
		if v != nil {
			v.Text = tableNumber(v.Text)
		}
		t.intern(s, v)
	}
	return v, msg
}

// tableNumber drops the spelling of 2.0, so that it is passed as 2: programs
// write integer columns that way when a cell is missing.
func tableNumber(written string) string {
	if _, frac, _ := strings.Cut(written, "."); frac != "" && strings.Trim(frac, "0") == "" {
		return ""
	}
	return written
}

func (t *tableFile) intern(s string, v *volleyv1.Value) {
	const most = 1 << 16
	if len(t.values) < most {
		t.values[strings.Clone(s)] = v
	}
}

// plainValue converts a scalar that does not come from YAML. The string is an
// error message.
func plainValue(n *node) (*volleyv1.Value, string) {
	if n.kind == kindNull {
		return nil, ""
	}
	n.src = newSource("", "")
	var d decoder
	v, ok := d.value(n, "")
	if !ok {
		return nil, strings.TrimPrefix(d.errors[0].Message, ": ")
	}
	return v, ""
}

func (t *tableFile) addColumn(name string, line, col int) *Diagnostic {
	switch {
	case !sharding.ValidName(name) || len(name) > maxName:
		return t.diag(line, col, fmt.Sprintf("%q is not a valid parameter name", clip(name, 60)), "use a letter or '_', then letters, digits and '_'")
	case slices.Contains(reservedNames, name):
		return t.diag(line, col, fmt.Sprintf("{%s} is reserved and cannot be a parameter", name), "choose another name")
	}
	if _, ok := t.build.column(name); !ok {
		return t.diag(line, col, fmt.Sprintf("more than %d columns", sharding.MaxParams), "")
	}
	return nil
}

// readJSONL reads one JSON object in each line; its keys are the parameters.
func (t *tableFile) readJSONL() *Diagnostic {
	rest := t.text
	for line := 1; len(rest) > 0; line++ {
		var text []byte
		text, rest, _ = bytes.Cut(rest, []byte("\n"))
		if len(bytes.TrimSpace(text)) == 0 {
			continue
		}
		if t.full() {
			return t.diag(line, 1, tooManyRows, "use `map: {over: …}` for data sets")
		}
		if line%1024 == 1 && t.ctx.Err() != nil {
			return nil
		}
		if d := t.readObject(text, line); d != nil {
			return d
		}
	}
	return nil
}

func (t *tableFile) readObject(text []byte, line int) *Diagnostic {
	const want = `write one object per line, such as {"lr": 0.1}`
	if !utf8.Valid(text) {
		return t.diag(line, 1, "invalid UTF-8", "")
	}
	// Validate the whole line first: the offsets in the token reader's errors
	// are not relative to the line.
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		col := len(text)
		if se, ok := errors.AsType[*json.SyntaxError](err); ok {
			col = int(se.Offset)
		}
		return t.diag(line, col, "invalid JSON: "+err.Error(), want)
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	if start, err := dec.Token(); err != nil || start != json.Delim('{') {
		return t.diag(line, 1, "this is not a JSON object", want)
	}
	row, seen := t.build.addRow(), map[string]bool{}
	for dec.More() {
		keyAt := nextToken(text, int(dec.InputOffset()))
		tok, err := dec.Token()
		if err != nil {
			return t.diag(line, keyAt+1, err.Error(), want)
		}
		key, _ := tok.(string) // keys are always strings
		if d := t.addColumn(key, line, keyAt+1); d != nil {
			return d
		}
		if seen[key] {
			return t.diag(line, keyAt+1, fmt.Sprintf("duplicate key %q", clip(key, 60)), "")
		}
		seen[key] = true
		valueAt := nextToken(text, int(dec.InputOffset()))
		if tok, err = dec.Token(); err != nil {
			return t.diag(line, valueAt+1, err.Error(), want)
		}
		v, msg := jsonValue(tok)
		if msg != "" {
			return t.diag(line, valueAt+1, fmt.Sprintf("%s: %s", key, msg), "")
		}
		if v != nil {
			t.build.set(row, key, v)
		}
	}
	return nil
}

// nextToken skips the white space and punctuation between two tokens.
func nextToken(text []byte, at int) int {
	for at < len(text) && bytes.IndexByte([]byte(" \t\r,:"), text[at]) >= 0 {
		at++
	}
	return at
}

func jsonValue(tok json.Token) (*volleyv1.Value, string) {
	switch v := tok.(type) {
	case nil:
		return nil, ""
	case bool:
		return &volleyv1.Value{Kind: &volleyv1.Value_BoolValue{BoolValue: v}}, ""
	case string:
		if strings.IndexByte(v, 0) >= 0 {
			return nil, "text contains a NUL byte"
		}
		return &volleyv1.Value{Kind: &volleyv1.Value_StringValue{StringValue: v}}, ""
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return &volleyv1.Value{Kind: &volleyv1.Value_IntValue{IntValue: n}}, "" // JSON has no 007
		}
		f, err := v.Float64()
		if err != nil || math.IsInf(f, 0) || isInteger(strings.TrimPrefix(v.String(), "-"), 10) {
			return nil, fmt.Sprintf("%s does not fit in 64 bits", clip(v.String(), 60))
		}
		return &volleyv1.Value{Kind: &volleyv1.Value_DoubleValue{DoubleValue: f}, Text: tableNumber(sharding.WrittenNumber(v.String()))}, ""
	}
	return nil, "a value must be a number, text, true or false, not a list or an object"
}
