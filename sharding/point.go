// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"iter"
	"slices"
	"strconv"
	"strings"
)

// Point is the parameters of one index, in the order of declaration. A
// parameter that `when` leaves out, or an absent cell of a table, is not in
// it. The zero Point has no parameters.
type Point struct {
	names *paramNameTable
	// Invariant: as long as names.list; absent parameters are KindNone.
	values []Value
}

// paramNameTable holds the parameter names, which all points of a space share.
type paramNameTable struct {
	list []string
	// sorted holds the positions in list, sorted by name: the order used in
	// identities.
	sorted []int
	index  map[string]int
	// headers is nil unless list has aliases of a table's columns, and some differ.
	headers []headerName
}

// headerName is the name of a parameter in the header of its table.
type headerName struct {
	name string
	// Programs rely on the alias first_name as a key of VOLLEY_PARAMS, and on the
	// variable VOLLEY_PARAM_SIZE although the alias is size_.
	aliasIsKey, isVariable bool
}

// written returns the name of parameter i as its user wrote it.
func (n *paramNameTable) written(i int) string {
	if n.headers != nil {
		return n.headers[i].name
	}
	return n.list[i]
}

func newParamNameTable(list []string) *paramNameTable {
	n := &paramNameTable{list: list, sorted: make([]int, len(list)), index: make(map[string]int, len(list))}
	for i, name := range list {
		n.sorted[i] = i
		n.index[name] = i
	}
	slices.SortFunc(n.sorted, func(a, b int) int {
		if list[a] < list[b] {
			return -1
		}
		return 1
	})
	return n
}

// NewPoint builds a point from names and values of equal number, for records
// of maps and for tests. Absent values are left out. It is an *Error when a
// name is not a valid parameter name or occurs twice.
func NewPoint(nameList []string, values []Value) (Point, error) {
	if len(nameList) != len(values) {
		return Point{}, errAt("", "", "%d names for %d values", len(nameList), len(values))
	}
	seen := make(map[string]bool, len(nameList))
	for _, name := range nameList {
		if err := checkName("", name); err != nil {
			return Point{}, err
		}
		if seen[name] {
			return Point{}, errAt("", name, "this parameter occurs twice")
		}
		seen[name] = true
	}
	return Point{names: newParamNameTable(slices.Clone(nameList)), values: slices.Clone(values)}, nil
}

// Get returns the value of a parameter, by its alias or its name in the header;
// false when the point has none.
func (p Point) Get(name string) (Value, bool) {
	if p.names == nil {
		return Value{}, false
	}
	i, ok := p.names.index[name]
	if !ok {
		i = slices.IndexFunc(p.names.headers, func(h headerName) bool { return h.name == name })
	}
	if i < 0 || !p.values[i].Present() {
		return Value{}, false
	}
	return p.values[i], true
}

// Len is the number of parameters that the point has.
func (p Point) Len() int {
	n := 0
	for _, v := range p.values {
		if v.Present() {
			n++
		}
	}
	return n
}

// WithTypedCells returns a record of a CSV file, whose cells are all text, as the formats that make words need it:
// numbers and booleans are such, and empty cells are absent. Their texts stay the same.
func (p Point) WithTypedCells() Point {
	p.values = slices.Clone(p.values)
	for i, v := range p.values {
		switch word := strings.ToLower(v.str); {
		case v.kind != KindString:
		case word == "":
			p.values[i] = Value{}
		case word == "true" || word == "false":
			p.values[i] = BoolValue(word == "true")
			p.values[i].str = v.str
		case numberSyntax().MatchString(word):
			number, _ := strconv.ParseFloat(word, 64) // only its text is used
			p.values[i] = FloatValue(number)
			p.values[i].str = v.str
		}
	}
	return p
}

// Names are the parameters that the point has, in the order of declaration.
func (p Point) Names() []string {
	list := make([]string, 0, len(p.values))
	for name := range p.All() {
		list = append(list, name)
	}
	return list
}

// All iterates over name and value in the order of declaration. The names are
// those of environment variables: aliases, and beside size_ also size.
func (p Point) All() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		for i, v := range p.values {
			if !v.Present() {
				continue
			}
			if !yield(p.names.list[i], v) {
				return
			}
			if h := p.names.headers; h != nil && h[i].isVariable && !yield(h[i].name, v) {
				return
			}
		}
	}
}

// AllWritten is All with the names as the user wrote them.
func (p Point) AllWritten() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		for i, v := range p.values {
			if v.Present() && !yield(p.names.written(i), v) {
				return
			}
		}
	}
}

// AppendJSON appends the point as one JSON object in the order of
// declaration. A column such as "first name" is there as first_name too.
func (p Point) AppendJSON(dst []byte) []byte {
	return p.appendObject(dst, Value.AppendJSON, bothNames)
}

// AppendShortJSON is AppendJSON with one key for each column, first_name, for a
// point that is too large otherwise.
func (p Point) AppendShortJSON(dst []byte) []byte {
	return p.appendObject(dst, Value.AppendJSON, aliasOnly)
}

// AppendWritten is AppendJSON for display: a number whose spelling JSON does
// not allow becomes a string, "007", and columns are named as in the header only.
func (p Point) AppendWritten(dst []byte) []byte {
	return p.appendObject(dst, Value.appendWritten, headerOnly)
}

// keyChoice selects the keys of a column that has two.
type keyChoice uint8

const (
	bothNames keyChoice = iota
	headerOnly
	aliasOnly
)

func (p Point) appendObject(dst []byte, appendValue func(Value, []byte) []byte, keys keyChoice) []byte {
	dst = append(dst, '{')
	start := len(dst)
	member := func(name string, v Value) {
		if len(dst) > start {
			dst = append(dst, ',')
		}
		dst = appendValue(v, append(appendJSONString(dst, name), ':'))
	}
	for i, v := range p.values {
		if !v.Present() {
			continue
		}
		two := p.names.headers != nil && p.names.headers[i].aliasIsKey
		if !two || keys != aliasOnly {
			member(p.names.written(i), v)
		}
		if two && keys != headerOnly {
			member(p.names.list[i], v)
		}
	}
	return append(dst, '}')
}

// MarshalJSON implements json.Marshaler.
func (p Point) MarshalJSON() ([]byte, error) { return p.AppendJSON(nil), nil }

// String is the JSON of the point.
func (p Point) String() string { return string(p.AppendJSON(nil)) }
