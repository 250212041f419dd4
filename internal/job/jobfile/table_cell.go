// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"encoding/json"
	"math"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// cellKinds is a set of the kinds of cells in a column of a CSV file.
type cellKinds uint8

const (
	// typedCell is true, false, or a number as JSON writes it.
	typedCell cellKinds = 1 << iota
	// labelCell only looks like a number: 007, 1.10, +49, 12,50.
	labelCell
	// nullCell is null, NULL or ~.
	nullCell
	wordCell
)

// numberWithComma matches 12,50 and 1,234.5.
var numberWithComma = lazyregexp.New(`^[-+]?[0-9][0-9.]*,[0-9][0-9.,]*$`)

// cellValue reads a cell of a CSV file; nil if it is blank. Commands get it as
// it is written, without spaces around a number or boolean. It has the type that
// it would have in a job file, for `exclude`.
func cellValue(cell string) (*volleyv1.Value, cellKinds) {
	word := strings.TrimSpace(cell)
	if word == "" {
		return nil, 0
	}
	var n node
	n.resolve(word)
	var value sharding.Value
	switch integer, fits := n.int64(); {
	case n.kind == kindString && strings.Contains(word, ",") && numberWithComma.MatchString(word):
		return sharding.StringValue(cell).Proto(), labelCell | wordCell
	case n.kind == kindString:
		return sharding.StringValue(cell).Proto(), wordCell
	case n.kind == kindNull:
		return sharding.StringValue(cell).Proto(), nullCell
	case n.kind == kindBool:
		value = sharding.BoolValue(n.b)
	case fits:
		value = sharding.IntValue(integer)
	case n.kind == kindFloat && !math.IsInf(n.f, 0) && !math.IsNaN(n.f) && !isInteger(strings.TrimLeft(word, "+-"), 10):
		value = sharding.FloatValue(n.f)
	default: // beyond 64 bits, or .inf
		return sharding.StringValue(word).Proto(), labelCell | wordCell
	}
	v := value.Proto()
	if word == value.String() {
		return v, typedCell
	}
	v.Text = word
	if n.kind != kindBool && (!json.Valid([]byte(word)) || sharding.IsVersion(word)) {
		return v, labelCell
	}
	return v, typedCell
}

// inColumn returns what the cell v is in a column that has these kinds. One label
// makes the whole column text: ids and versions are not numbers in some rows
// only. NULL is absent among numbers or booleans, and a word among words.
func (k cellKinds) inColumn(v *volleyv1.Value) *volleyv1.Value {
	switch v.GetKind().(type) {
	case nil:
	case *volleyv1.Value_StringValue:
		if k&wordCell == 0 && k != nullCell {
			return nil
		}
	default:
		v.InTextColumn = k&labelCell != 0
	}
	return v
}
