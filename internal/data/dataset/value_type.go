// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/data/table"
)

// The kinds of a valueType. The empty one has only nulls.
const (
	kindBool   = "bool"
	kindInt    = "int"
	kindFloat  = "float"
	kindText   = "text" // also values of several kinds, which are then written as JSON
	kindList   = "list"
	kindStruct = "struct"
)

const (
	// An object below the top of a record is text if it has more keys, or is deeper.
	maxStructFields, maxTypeDepth = 256, 16
	// maxExactInt is the integer up to which a float64 holds all.
	maxExactInt = 1 << 53
)

var (
	// missingCells are what R, databases and spreadsheets write for no value. Python's json_columns.py has them too.
	missingCells = []string{"", "NA", "N/A", "n/a", "#N/A", "NULL", "null", "None", `\N`}
	boolCells    = []string{"true", "True", "TRUE", "false", "False", "FALSE"}
)

// IsMissingCell reports whether a cell of CSV is null in a column of numbers or booleans.
func IsMissingCell(cell []byte) bool {
	return slices.Contains(missingCells, string(bytes.Trim(cell, " ")))
}

// valueType is the narrowest type that holds all values which were added to it.
type valueType struct {
	Name    string       `json:"name,omitempty"` // of a field
	Kind    string       `json:"kind,omitempty"`
	Element *valueType   `json:"element,omitempty"`
	Fields  []*valueType `json:"fields,omitempty"`

	byName      map[string]*valueType
	hasLargeInt bool
	spelling    numberSpelling
}

// field returns the type of a field, which is likely to be at that position.
func (t *valueType) field(position int, name string) *valueType {
	if position < len(t.Fields) && t.Fields[position].Name == name {
		return t.Fields[position]
	}
	if t.byName == nil {
		t.byName = map[string]*valueType{}
	}
	if t.byName[name] == nil {
		f := &valueType{Name: strings.Clone(name)}
		t.byName[f.Name], t.Fields = f, append(t.Fields, f)
	}
	return t.byName[name]
}

func (t *valueType) widen(kind string) {
	isNumber := func(kind string) bool { return kind == kindInt || kind == kindFloat }
	switch {
	case t.Kind == "" || t.Kind == kind:
		t.Kind = kind
	case isNumber(t.Kind) && isNumber(kind) && !t.hasLargeInt:
		t.Kind = kindFloat
	default:
		*t = valueType{Name: t.Name, Kind: kindText, spelling: t.spelling}
	}
}

// addNumber adds a valid number. An integer that would lose digits makes the type text.
func (t *valueType) addNumber(text string) {
	if strings.ContainsAny(text, ".eEnN") {
		t.widen(kindFloat)
		return
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		t.widen(kindText)
		return
	}
	t.hasLargeInt = t.hasLargeInt || n > maxExactInt || n < -maxExactInt
	t.widen(kindInt)
}

// addCell adds a cell of CSV. A missing one fits any type. 007 and +4930123 are codes, not numbers.
func (t *valueType) addCell(cell []byte, delimiter byte) {
	cell = bytes.Trim(cell, " ")
	if t.Kind == kindText && t.spelling.isClear || slices.Contains(missingCells, string(cell)) {
		return
	}
	t.spelling.addCell(cell, delimiter)
	if slices.Contains(boolCells, string(cell)) {
		t.widen(kindBool)
		return
	}
	digits := bytes.TrimPrefix(cell, []byte("-"))
	isCode := cell[0] == '+' || len(digits) > 1 && digits[0] == '0' && digits[1] != '.' || bytes.IndexByte(cell, '_') >= 0
	if _, err := strconv.ParseFloat(string(cell), 64); err != nil || isCode {
		t.widen(kindText)
	} else {
		t.addNumber(string(cell))
	}
}

// addField adds a field of a record that is JSON.
func (t *valueType) addField(f table.Field) {
	if f.Kind == table.Text {
		t.widen(kindText)
	} else if f.Kind != table.Null {
		t.addJSON(string(f.Value), 0)
	}
}

func (t *valueType) addJSON(value string, depth int) {
	switch first := value[0]; {
	case t.Kind == kindText, first == 'n':
	case value == `"NaN"`, value == `"Infinity"`, value == `"-Infinity"`: // as records have these numbers
		t.widen(kindFloat)
	case first == '"', depth == maxTypeDepth:
		t.widen(kindText)
	case first == 't', first == 'f':
		t.widen(kindBool)
	case first == '[':
		t.widen(kindList)
		if t.Kind != kindList {
			return
		}
		if t.Element == nil {
			t.Element = &valueType{}
		}
		for _, element := range rows.AppendElements(nil, value) {
			t.Element.addJSON(element, depth+1)
		}
	case first == '{':
		t.widen(kindStruct)
		members, _ := rows.AppendMembers(nil, value) // the record is valid
		for i := 0; i < len(members) && t.Kind == kindStruct; i++ {
			t.field(i, rows.Unquote(members[i].Key)).addJSON(members[i].Value, depth+1)
			if len(t.Fields) > maxStructFields {
				t.widen(kindText)
			}
		}
	default:
		t.addNumber(value)
	}
}

// appendSignature appends a text that differs for different types, whatever the order of their fields.
func (t *valueType) appendSignature(dst []byte) []byte {
	dst = appendText(appendText(dst, t.Name), t.Kind)
	if t.Element != nil {
		dst = t.Element.appendSignature(dst)
	}
	for _, f := range slices.SortedFunc(slices.Values(t.Fields), func(a, b *valueType) int { return strings.Compare(a.Name, b.Name) }) {
		dst = f.appendSignature(dst)
	}
	return append(dst, 0xff)
}
