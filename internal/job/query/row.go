// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"math"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// The keys of parameters and of reported values begin with these, as do their names in a table if they clash.
const (
	paramPrefix  = "param."
	outputPrefix = "output."
	// metricsPrefix is that of values that were reported on the socket.
	metricsPrefix = outputPrefix + "metrics."
)

// maxDepth is how deep objects are looked into.
const maxDepth = 32

// Row is a task, a record, or a group of them.
type Row struct {
	*volleyv1.Child
	cells map[*Column]Cell
}

// Cell returns the row's cell in a column of its table. column may be nil.
func (r Row) Cell(column *Column) Cell { return r.cells[column] }

// IsComplete reports whether the row has run to its end and succeeded.
func (r Row) IsComplete() bool {
	return r.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED && r.GetStopped() == nil
}

// KeyOf is equal for rows whose cells in these columns are.
func (r Row) KeyOf(columns []*Column) string {
	var key []byte
	for _, c := range columns {
		key = append(append(key, r.Cell(c).canonicalJSON()...), ',')
	}
	return string(key)
}

// Cell is a value as JSON. Empty: the row has none.
type Cell string

// Text is the cell without the quotes of a string.
func (c Cell) Text() string {
	if c.isString() {
		return rows.Unquote(string(c))
	}
	return string(c)
}

func (c Cell) isString() bool { return strings.HasPrefix(string(c), `"`) }

func (c Cell) isMapping() bool { return strings.HasPrefix(string(c), "{") }

// canonicalJSON spells a value in one way: 1e-5 is 0.00001, and 1.0 is 1. But 3.1 and 3.10 may be versions.
func (c Cell) canonicalJSON() string {
	if c.isString() {
		return string(sharding.StringValue(c.Text()).AppendJSON(nil))
	}
	if f, isFraction := c.fraction(); isFraction && !sharding.IsVersion(string(c)) {
		return sharding.FloatValue(f).Canonical().String()
	}
	return string(c)
}

// Number returns the finite number in the cell. Text may spell one, as all cells of a CSV file do.
func (c Cell) Number() (float64, bool) {
	v := c.toValue()
	return v.Float(), v.Kind() == sharding.KindInt || v.Kind() == sharding.KindFloat
}

func (c Cell) numberOrNaN() float64 {
	if f, isNumber := c.Number(); isNumber {
		return f
	}
	return math.NaN()
}

// fraction returns the number in a cell that is neither text nor an integer.
func (c Cell) fraction() (float64, bool) {
	f, isNumber := c.Number()
	return f, isNumber && !c.isString() && strings.ContainsAny(string(c), ".eE")
}

// toValue converts the cell for conditions, in which text that spells a number is both.
func (c Cell) toValue() sharding.Value {
	text := c.Text()
	switch {
	case c == "":
		return sharding.Value{}
	case c == "true", c == "false":
		return sharding.BoolValue(c == "true")
	case text == "" || !strings.ContainsAny(text[:1], "0123456789+-."):
		return sharding.StringValue(text)
	}
	v := sharding.NumberValue(text)
	if !c.isString() || v.Kind() == sharding.KindString {
		return v
	}
	written := v.Proto()
	written.Text, written.InTextColumn = text, true
	return sharding.ValueOf(written)
}

func visitMembers(prefix, object string, depth int, visit func(key string, cell Cell)) {
	members, _ := rows.AppendMembers(nil, object) // what is no object has no columns
	for _, m := range members {
		switch key := prefix + rows.Unquote(m.Key); {
		case m.Value[0] == '{' && depth < maxDepth:
			visitMembers(key+".", m.Value, depth+1, visit)
		case m.Value == "null":
			visit(key, "")
		default:
			visit(key, Cell(m.Value))
		}
	}
}

// visitMappings visits the parameters whose values are mappings, as a whole. visitMembers visits what is in them.
func visitMappings(params string, visit func(key string, cell Cell)) {
	if strings.Count(params, "{") < 2 {
		return
	}
	members, _ := rows.AppendMembers(nil, params) // what is no object has no columns
	for _, m := range members {
		if cell := Cell(m.Value); cell.isMapping() {
			visit(paramPrefix+rows.Unquote(m.Key), cell)
		}
	}
}

// objectBuilder makes the parameters or the output of a new row.
type objectBuilder []byte

func (b *objectBuilder) addCell(name string, cell Cell) {
	*b = append(append(sharding.StringValue(name).AppendJSON(append(*b, ',')), ':'), cmp.Or(cell, "null")...)
}

func (b objectBuilder) String() string { return "{" + strings.TrimPrefix(string(b), ",") + "}" }

// numberCell leaves out the digits that are only the rounding of sums.
func numberCell(f float64) Cell {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return ""
	}
	return Cell(strconv.FormatFloat(f, 'g', 14, 64))
}
