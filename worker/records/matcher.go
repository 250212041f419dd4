// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// numberKey is the key with which a row numbers its record.
	numberKey = "record"
	// maxIndexes limits the combinations of keys by which the rows of a process are matched, since each
	// costs a pass over its records.
	maxIndexes = 16
	// maxColumns limits the keys of records that are remembered.
	maxColumns = 4096
)

// Source reads the records of a data set.
type Source interface {
	// AppendJSON appends a record as a JSON object.
	AppendJSON(dst []byte, record uint64) ([]byte, error)
}

// matchKind says how a row found its record.
type matchKind uint8

const (
	byNumber matchKind = iota
	byKeys
	byOrder
	unmatched // all records are answered
)

// match is the record of a row. A position counts among the records of the process.
type match struct {
	kind     matchKind
	position uint64
	repeated bool // an earlier row has answered it
	// doubtful: the row names the record, but perhaps by chance. That shows only when all rows are known.
	doubtful bool
	// narrowed: the row is matched by its order among the records that have its values.
	narrowed bool
}

// reading is how the rows of a process are understood. The zero value is the documented way.
type reading struct {
	ignoreKeys bool // the program changes the columns that its rows share with the records
	fromOne    bool // it numbers records from 1
	// renamed says which record a row is for; nil: the rows have no such field.
	renamed *renamedField
}

// matcher finds the records of the rows in one file or on one socket, in time linear in both.
type matcher struct {
	count uint64
	files bool // the records are files
	// visit calls a function for each record of the process.
	visit   func(func(record *object)) error
	reading reading

	answered    bitSet
	numAnswered uint64
	next        uint64 // the position after that of the last row
	usedOrder   bool
	err         error // the records cannot be read

	// What the rows have shown so far.
	hits, misses       uint64 // rows with columns whose values a record has, or none has
	reordered          bool   // a row has named another record than the next
	weakKey            string // the first such row had only this column, a number that the program may have computed
	sawNarrowed        bool   // a row had the values of several records
	sawZero, sawBeyond bool   // a row had the number 0, or that after the last record

	columns map[string]struct{} // nil: not read yet
	indexes map[string]*keyIndex
	shared  [][]byte // buffer for the keys of a row that are columns
	name    []byte   // buffer for the name of an index
}

func newMatcher(count uint64, files bool, r reading, visit func(func(*object)) error) *matcher {
	return &matcher{count: count, files: files, reading: r, visit: visit, answered: newBitSet(count), indexes: make(map[string]*keyIndex)}
}

// match finds the record of the next row, and notes that it is answered.
func (m *matcher) match(row *object) (match, error) {
	found, err := m.find(row)
	if err != nil || found.kind == unmatched {
		return found, err
	}
	if found.repeated = m.answered.has(found.position); !found.repeated {
		m.answered.add(found.position)
		m.numAnswered++
		m.next = found.position + 1
	}
	m.usedOrder = m.usedOrder || found.kind == byOrder && !found.narrowed
	return found, nil
}

// betterReading returns another reading if the rows speak against this one.
func (m *matcher) betterReading() (r reading, ok bool) {
	r.fromOne = m.sawBeyond && !m.sawZero
	r.ignoreKeys = m.reordered && !m.files && (m.weakKey != "" && m.misses > 0 || m.misses > m.hits)
	return r, r != reading{}
}

// isColumn reports whether the records have a key.
func (m *matcher) isColumn(key string) bool {
	_, ok := m.columns[key]
	return ok
}

// isBroken reports whether the records cannot be read, so that no row can be matched.
func (m *matcher) isBroken() bool { return m.err != nil }

func (m *matcher) find(row *object) (match, error) {
	if err := m.readColumns(); err != nil {
		return match{}, err
	}
	if number := row.find(numberKey); number != nil && !m.isColumn(numberKey) {
		if n, err := strconv.ParseInt(string(number.value), 10, 64); err == nil {
			return m.findNumber(n)
		}
	}
	if m.reading.renamed != nil {
		if found, ok, err := m.findRenamed(row); ok || err != nil {
			return found, err
		}
	} else if !m.reading.ignoreKeys {
		if found, ok, err := m.findKeys(row); ok || err != nil {
			return found, err
		}
	}
	if m.numAnswered == m.count {
		return match{kind: unmatched}, nil
	}
	return match{kind: byOrder, position: m.answered.nextAbsent(m.next, m.count)}, nil
}

func (m *matcher) findNumber(n int64) (match, error) {
	position := n
	if m.reading.fromOne {
		position--
	}
	m.sawZero, m.sawBeyond = m.sawZero || n == 0, m.sawBeyond || uint64(n) == m.count
	if position < 0 || uint64(position) >= m.count {
		return match{}, fmt.Errorf(`has "record": %d, but its process has the records 0 to %d`, n, m.count-1)
	}
	return match{kind: byNumber, position: uint64(position), doubtful: !m.sawZero}, nil
}

func (m *matcher) findRenamed(row *object) (found match, ok bool, err error) {
	renamed := m.reading.renamed
	field := row.find(renamed.key)
	if field == nil || !field.isScalar() {
		return match{}, false, nil
	}
	m.name = append(append(m.name[:0], renamed.column...), 0)
	x, err := m.indexFor(m.name, renamed.compare)
	if x == nil {
		return match{}, false, err
	}
	x.setValue(0, field.value)
	position, how := x.lookup(m.answered)
	m.reordered = true // or it would not be read this way
	return m.matchByValues(position, how), how != fitsNone, nil
}

// matchByValues returns the match for the result of a lookup. Only their order tells records with equal values apart.
func (m *matcher) matchByValues(position uint64, how fit) match {
	if how == fitsSeveral {
		m.sawNarrowed = true
		return match{kind: byOrder, position: position, narrowed: true}
	}
	return match{kind: byKeys, position: position, doubtful: m.weakKey != ""}
}

func (m *matcher) findKeys(row *object) (found match, ok bool, err error) {
	lookup := m.lookupColumns
	if m.files {
		lookup = m.lookupFile
	}
	position, how, err := lookup(row)
	// A program that changes the values may hit those of an earlier record by chance.
	if err != nil || how == fitsNone || m.usedOrder && m.answered.has(position) {
		if len(m.shared) > 0 {
			m.misses++
		}
		return match{}, false, err
	}
	m.hits++
	if !m.reordered && !m.answered.has(position) && position != m.answered.nextAbsent(m.next, m.count) {
		m.reordered = true
		if len(m.shared) == 1 && !isStrongKey(row.find(string(m.shared[0]))) {
			m.weakKey = string(m.shared[0])
		}
	}
	return m.matchByValues(position, how), true, nil
}

// identifierName matches the names of columns that programs pass on, rather than compute.
var identifierName = lazyregexp.New(`(?i:(^|[^a-z])(id|uid|uuid|key|idx|index|seed|no|nr))$|[a-z]I[dD]$`)

// predictionName matches the names of columns that programs compute anew, so that a row often has the value of
// another record.
var predictionName = lazyregexp.New(`(?i)^(label|class|category|target|answer|prediction|score|rank|status|sentiment|lang|language)s?$`)

// isStrongKey reports whether a member of a row is unlikely to have the value of another record by chance.
func isStrongKey(m *member) bool {
	return identifierName.Match(m.key) || m.value[0] == '"' && !predictionName.Match(m.key)
}

func (m *matcher) readColumns() error {
	if m.columns != nil || m.files {
		return m.err
	}
	m.columns = make(map[string]struct{})
	m.err = m.visit(func(record *object) {
		for i := range record.members {
			if _, ok := m.columns[string(record.members[i].key)]; !ok && len(m.columns) < maxColumns {
				m.columns[string(record.members[i].key)] = struct{}{}
			}
		}
	})
	return m.err
}

// lookupColumns finds a record by those keys of the row that are columns.
func (m *matcher) lookupColumns(row *object) (position uint64, how fit, err error) {
	m.shared = m.shared[:0]
	for i := range row.members {
		if _, ok := m.columns[string(row.members[i].key)]; ok && row.members[i].isScalar() && len(m.shared) < maxKeys {
			m.shared = append(m.shared, row.members[i].key)
		}
	}
	if len(m.shared) == 1 && len(m.columns) > 1 && predictionName.Match(m.shared[0]) {
		m.shared = m.shared[:0]
	}
	if len(m.shared) == 0 {
		return 0, fitsNone, nil
	}
	slices.SortFunc(m.shared, slices.Compare)
	m.name = m.name[:0]
	for _, key := range m.shared {
		m.name = append(append(m.name, key...), 0)
	}
	x, err := m.indexFor(m.name, wholeValue)
	if x == nil {
		return 0, fitsNone, err
	}
	// A column of few values may well be computed, unless it is named like an identifier or the records have no other.
	if len(m.shared) < len(m.columns) && !x.isSelective() && !slices.ContainsFunc(m.shared, identifierName.Match) {
		m.shared = m.shared[:0]
		return 0, fitsNone, nil
	}
	if position, how, err = m.lookupRow(x, row); how != fitsNone || err != nil || len(m.shared) == 1 {
		return position, how, err
	}
	return m.lookupOneColumn(row)
}

// lookupRow finds a record in x, the index of m.name. If none fits, the program may have rounded a long number,
// as those do that have only floats.
func (m *matcher) lookupRow(x *keyIndex, row *object) (position uint64, how fit, err error) {
	x.hashMembers(row)
	if position, how = x.lookup(m.answered); how != fitsNone || !slices.ContainsFunc(x.keys, func(key string) bool {
		field := row.find(key)
		if field == nil {
			return false
		}
		_, isLong := parseLongNumber(bytes.Trim(field.value, `"`))
		return isLong
	}) {
		return position, how, nil
	}
	if x, err = m.indexFor(m.name, asFloat); x == nil {
		return 0, fitsNone, err
	}
	x.hashMembers(row)
	position, how = x.lookup(m.answered)
	return position, how, nil
}

// lookupOneColumn finds the record of a row that has changed some columns, by another one that
// tells records apart. It tries identifiers first.
func (m *matcher) lookupOneColumn(row *object) (position uint64, how fit, err error) {
	for _, identifiers := range [...]bool{true, false} {
		for _, key := range m.shared {
			if identifierName.Match(key) != identifiers || !isStrongKey(row.find(string(key))) {
				continue
			}
			m.name = append(append(m.name[:0], key...), 0)
			x, err := m.indexFor(m.name, wholeValue)
			if x == nil {
				return position, how, err
			}
			if !identifiers && !x.isSelective() {
				continue
			}
			p, f, err := m.lookupRow(x, row)
			if f == fitsOne || err != nil {
				return p, f, err
			}
			if f > how {
				position, how = p, f
			}
		}
	}
	return position, how, nil
}

// lookupFile finds a file by its path or name in the row, or else by its stem.
func (m *matcher) lookupFile(row *object) (position uint64, how fit, err error) {
	position, how, err = m.lookupFileName(row)
	stem := row.find("stem")
	if how != fitsNone || err != nil || stem == nil || !stem.isScalar() {
		return position, how, err
	}
	for _, compare := range [...]comparison{wholeValue, baseName} {
		m.name = append(m.name[:0], "stem\x00"...)
		x, err := m.indexFor(m.name, compare)
		if x == nil {
			return 0, fitsNone, err
		}
		x.setValue(0, stem.value)
		if position, how = x.lookup(m.answered); how != fitsNone {
			break
		}
	}
	return position, how, nil
}

// lookupFileName finds a file by the path or name in the row, whichever of the two keys the program gave it.
func (m *matcher) lookupFileName(row *object) (position uint64, how fit, err error) {
	for _, key := range [...]string{"path", "file"} {
		name := row.find(key)
		if name == nil || name.value[0] != '"' {
			continue
		}
		for _, by := range [...]struct {
			key     string
			compare comparison
		}{{"path\x00", wholeValue}, {"file\x00", wholeValue}, {"path\x00", baseName}} {
			m.name = append(m.name[:0], by.key...)
			x, err := m.indexFor(m.name, by.compare)
			if x == nil {
				return 0, fitsNone, err
			}
			x.setValue(0, name.value)
			p, f := x.lookup(m.answered)
			if f == fitsOne {
				return p, f, nil
			}
			if f > how {
				position, how = p, f
			}
		}
		if how == fitsNone {
			break // only a name that several files have needs the other key
		}
	}
	return position, how, nil
}

// indexFor returns the index of some keys, each followed by a zero byte; nil: there are too many indexes.
func (m *matcher) indexFor(keys []byte, compare comparison) (*keyIndex, error) {
	name := keys
	if compare != wholeValue {
		name = append(name, byte(compare))
	}
	if x, ok := m.indexes[string(name)]; ok || len(m.indexes) == maxIndexes {
		return x, nil
	}
	list := strings.SplitN(string(keys[:len(keys)-1]), "\x00", maxKeys)
	x := newKeyIndex(list, compare, m.count)
	if m.err = m.visit(x.add); m.err != nil {
		return nil, m.err
	}
	m.indexes[string(name)] = x
	return x, nil
}
