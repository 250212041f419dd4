// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bytes"
	"fmt"
	"io"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/columntype"
	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/data/rows"
)

// A row group is held in memory, and ends at either of these.
const (
	rowGroupRows  = 100_000
	rowGroupBytes = 64 << 20 // of the texts, lists and objects as JSON
)

// batchValues is how many values are handed to the writer at a time.
const batchValues = 4096

// levels are Parquet's for a value: how many optional or repeated nodes above it are there (definition), and
// at which of the repeated ones it begins a new element (repetition).
type levels struct {
	definition, repetition int
	// repeated is the number of repeated nodes above it, and depth that of its lists and objects.
	repeated, depth int
}

// parquetEncoder takes rows apart into the values of the file's leaf columns.
type parquetEncoder struct {
	w     *parquet.Writer
	types []*parquetType
	names []string
	// err is about a value of the current row that its declared type does not hold.
	err error
	// leaves has the values of the current row for each leaf column.
	leaves [][]parquet.Value
	// batch has the rows that the writer has not got, as parts of values.
	batch      []parquet.Row
	values     []parquet.Value
	groupBytes int
	walker     walker
	// fields is a buffer for each depth.
	fields [maxDepth][]value
}

func newParquet(w io.Writer, cols []*column) (*parquetEncoder, error) {
	e, g, leaves := &parquetEncoder{}, orderedGroup{Group: parquet.Group{}}, 0
	for _, c := range cols {
		t, node := newParquetType(c, c.declared, 0, leaves)
		g.Group[c.name], g.names = node, append(g.names, c.name)
		e.types, leaves = append(e.types, t), t.endLeaf
	}
	e.leaves, e.names = make([][]parquet.Value, leaves), g.names
	schema := parquet.NewSchema("result", g)
	options := []parquet.WriterOption{schema, parquet.Compression(&parquet.Zstd), parquet.MaxRowsPerRowGroup(rowGroupRows), parquet.CreatedBy("volley", "", "")}
	for _, t := range e.types {
		for _, leaf := range t.appendUnboundedLeaves(nil) {
			path := schema.Columns()[leaf]
			options = append(options, parquet.SkipPageBounds(path...), parquet.SkipPageStatistics(path...))
		}
	}
	// Not all readers take the default, DELTA_LENGTH_BYTE_ARRAY, and pyarrow reads no categories from it.
	options = append(options, parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain))
	// The time and memory of NewGenericWriter double with each level of nested lists (parquet-go 0.34).
	e.w = parquet.NewWriter(w, options...)
	return e, addArrowSchema(e.w, cols)
}

// addArrowSchema notes in the footer the types that Parquet lacks, if a column has one.
func addArrowSchema(w *parquet.Writer, cols []*column) error {
	types := map[string]string{}
	for _, c := range cols {
		if c.arrowType != "" {
			types[c.name] = c.arrowType
		}
	}
	if len(types) == 0 {
		return nil
	}
	var empty bytes.Buffer // the library shows the elements of a schema only in a file
	if err := parquet.NewWriter(&empty, w.Schema()).Close(); err != nil {
		return err
	}
	file, err := parquet.OpenFile(bytes.NewReader(empty.Bytes()), int64(empty.Len()))
	if err != nil {
		return err
	}
	pair, err := parquetpart.ArrowSchemaWith(file.Metadata().Schema, types)
	if err == nil {
		w.SetKeyValueMetadata(pair.Key, pair.Value)
	}
	return err
}

func (e *parquetEncoder) row(cells []value) error {
	for i, v := range cells {
		e.addValue(e.types[i], v, levels{})
		if e.err != nil {
			return fmt.Errorf("column %.60q: %w", e.names[i], e.err)
		}
		e.groupBytes += len(v.text)
	}
	start := len(e.values)
	for i, leaf := range e.leaves {
		e.values, e.leaves[i] = append(e.values, leaf...), leaf[:0]
	}
	e.batch = append(e.batch, e.values[start:])
	if len(e.values) < batchValues && e.groupBytes < rowGroupBytes {
		return nil
	}
	if err := e.writeBatch(); err != nil || e.groupBytes < rowGroupBytes {
		return err
	}
	e.groupBytes = 0
	return e.w.Flush()
}

// addValue adds a value, whose parent is there at the given levels, to the leaves of its type.
func (e *parquetEncoder) addValue(t *parquetType, v value, at levels) {
	if v.kind == kindNone {
		e.addNulls(t, at)
		return
	}
	at.definition++
	// inner are the levels of the first element of a list or a map.
	inner := levels{at.definition + 1, at.repetition, at.repeated + 1, at.depth + 1}
	switch t.shape {
	case asScalar:
		e.addLeaf(t.firstLeaf, e.scalarValue(t, v), at)
	case asJSON:
		e.addLeaf(t.firstLeaf, parquet.ByteArrayValue(v.appendJSON(nil)), at)
	case asList:
		if v.kind == kindVector {
			e.addVector(t.children[0], v, inner)
			return
		}
		elements := e.walker.elements(v.text, at.depth)
		for _, element := range elements {
			e.addValue(t.children[0], parseValue(element), inner)
			inner.repetition = inner.repeated
		}
		if len(elements) == 0 {
			e.addNulls(t, at)
		}
	case asMap:
		members := e.walker.members(v.text, at.depth)
		for _, m := range members {
			e.addLeaf(t.firstLeaf, e.scalarValue(t, textValue(rows.Unquote(m.Key))), inner)
			e.addValue(t.children[0], parseValue(m.Value), inner)
			inner.repetition = inner.repeated
		}
		if len(members) == 0 {
			e.addNulls(t, at)
		}
	case asStruct:
		fields := append(e.fields[at.depth][:0], make([]value, len(t.children))...)
		for _, m := range e.walker.members(v.text, at.depth) {
			fields[t.fields[rows.Unquote(m.Key)]] = parseValue(m.Value)
		}
		e.fields[at.depth] = fields
		at.depth++
		for i, child := range t.children {
			e.addValue(child, fields[i], at)
		}
	}
}

// addVector adds the elements of a vector, the first at the given levels.
func (e *parquetEncoder) addVector(element *parquetType, v value, at levels) {
	isFloat32 := element.kind == kindFloat32 || element.declared == columntype.Scalar{Kind: columntype.Float, Bits: 32}
	leaf := element.firstLeaf
	for f := range vectorElements(v) {
		if isFloat32 { // an embedding
			e.leaves[leaf] = append(e.leaves[leaf], parquet.FloatValue(float32(f)).Level(at.repetition, at.definition+1, leaf))
		} else {
			e.addValue(element, floatValue(f), at)
		}
		at.repetition = at.repeated
	}
}

func (e *parquetEncoder) addNulls(t *parquetType, at levels) {
	for leaf := t.firstLeaf; leaf < t.endLeaf; leaf++ {
		e.addLeaf(leaf, parquet.NullValue(), at)
	}
}

func (e *parquetEncoder) addLeaf(leaf int, v parquet.Value, at levels) {
	e.leaves[leaf] = append(e.leaves[leaf], v.Level(at.repetition, at.definition, leaf))
}

// scalarValue returns a scalar, or the key of a map, in its type. It may set e.err.
func (e *parquetEncoder) scalarValue(t *parquetType, v value) parquet.Value {
	switch declared := t.declared.Kind; {
	case declared == "":
		return parquetScalar(t.kind, v)
	case declared == columntype.Float && (v.kind == kindFloat || v.kind == kindLiteral):
		return t.declared.FloatValue(v.float())
	case v.kind == kindInt && (declared == columntype.Uint || declared == columntype.Int):
		return t.declared.IntValue(v.int())
	case v.kind == kindFloat: // a decimal, which is a number only if a float keeps its digits
		v = textValue(strconv.FormatFloat(v.float(), 'f', -1, 64))
	}
	parsed, err := t.declared.ParseValue(v.String())
	if err != nil {
		e.err = fmt.Errorf("%.60q does not fit the type %s: %w; -o jsonl has no types", v.String(), t.declared.ParquetNode().Type(), err)
	}
	return parsed
}

// parquetScalar returns a scalar in the type of its column.
func parquetScalar(k kind, v value) parquet.Value {
	switch {
	case k == kindFloat32:
		return parquet.FloatValue(float32(v.float()))
	case k == kindInt, k == kindTime:
		return parquet.Int64Value(v.int())
	case k == kindFloat && v.kind == kindText:
		nonFinite, _ := strconv.ParseFloat(v.text, 64) // any other text makes its column text
		return parquet.DoubleValue(nonFinite)
	case k == kindFloat:
		return parquet.DoubleValue(v.float())
	case k == kindBool:
		return parquet.BooleanValue(v.bits != 0)
	}
	return parquet.ByteArrayValue(v.appendText([]byte{}))
}

func (e *parquetEncoder) writeBatch() error {
	_, err := e.w.WriteRows(e.batch)
	e.batch, e.values = e.batch[:0], e.values[:0]
	return err
}

func (e *parquetEncoder) close() error {
	if err := e.writeBatch(); err != nil {
		return err
	}
	return e.w.Close()
}
