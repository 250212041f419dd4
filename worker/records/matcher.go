// SPDX-License-Identifier: Apache-2.0

package records

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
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
}

// matcher finds the records of the rows in one file or on one socket, in time linear in both.
type matcher struct {
	count uint64
	files bool // the records are files
	// visit calls a function for each record of the process.
	visit func(func(record *object)) error

	answered    bitSet
	numAnswered uint64
	next        uint64 // the position after that of the last row
	usedOrder   bool
	err         error // the records cannot be read

	columns map[string]struct{} // nil: not read yet
	indexes map[string]*keyIndex
	shared  [][]byte // buffer for the keys of a row that are columns
	name    []byte   // buffer for the name of an index
}

func newMatcher(count uint64, files bool, visit func(func(*object)) error) *matcher {
	return &matcher{count: count, files: files, visit: visit, answered: newBitSet(count), indexes: make(map[string]*keyIndex)}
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
	m.usedOrder = m.usedOrder || found.kind == byOrder
	return found, nil
}

// isBroken reports whether the records cannot be read, so that no row can be matched.
func (m *matcher) isBroken() bool { return m.err != nil }

func (m *matcher) find(row *object) (match, error) {
	if err := m.readColumns(); err != nil {
		return match{}, err
	}
	if _, isColumn := m.columns[numberKey]; !isColumn {
		if number := row.find(numberKey); number != nil {
			if n, err := strconv.ParseInt(string(number.value), 10, 64); err == nil {
				if n < 0 || uint64(n) >= m.count {
					return match{}, fmt.Errorf(`has "record": %d, but its process has the records 0 to %d`, n, m.count-1)
				}
				return match{kind: byNumber, position: uint64(n)}, nil
			}
		}
	}
	lookup := m.lookupColumns
	if m.files {
		lookup = m.lookupFile
	}
	position, ok, err := lookup(row)
	// A program that changes the values may hit those of an earlier record by chance.
	if err != nil || ok && (!m.usedOrder || !m.answered.has(position)) {
		return match{kind: byKeys, position: position}, err
	}
	if m.numAnswered == m.count {
		return match{kind: unmatched}, nil
	}
	return match{kind: byOrder, position: m.answered.nextAbsent(m.next, m.count)}, nil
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
func (m *matcher) lookupColumns(row *object) (position uint64, ok bool, err error) {
	m.shared = m.shared[:0]
	for i := range row.members {
		if _, ok := m.columns[string(row.members[i].key)]; ok && row.members[i].isScalar() && len(m.shared) < maxKeys {
			m.shared = append(m.shared, row.members[i].key)
		}
	}
	if len(m.shared) == 0 {
		return 0, false, nil
	}
	slices.SortFunc(m.shared, slices.Compare)
	m.name = m.name[:0]
	for _, key := range m.shared {
		m.name = append(append(m.name, key...), 0)
	}
	x, err := m.index(m.name, false)
	if x == nil {
		return 0, false, err
	}
	x.hashMembers(row)
	position, ok = x.lookup(m.answered)
	return position, ok, nil
}

// lookupFile finds a file by the path or name in the row, whichever of the two keys the program gave it.
func (m *matcher) lookupFile(row *object) (position uint64, ok bool, err error) {
	name := row.find("path")
	if name == nil || name.value[0] != '"' {
		if name = row.find("file"); name == nil || name.value[0] != '"' {
			return 0, false, nil
		}
	}
	for i, key := range [...]string{"path\x00", "file\x00", "path\x00"} {
		m.name = append(m.name[:0], key...)
		x, err := m.index(m.name, i == 2)
		if x == nil {
			return 0, false, err
		}
		x.setValue(0, name.value)
		if position, ok = x.lookup(m.answered); ok {
			break
		}
	}
	return position, ok, nil
}

// index returns the index of some keys, each followed by a zero byte; nil: there are too many indexes.
func (m *matcher) index(keys []byte, baseName bool) (*keyIndex, error) {
	name := keys
	if baseName {
		name = append(name, '/')
	}
	if x, ok := m.indexes[string(name)]; ok || len(m.indexes) == maxIndexes {
		return x, nil
	}
	list := strings.SplitN(string(keys[:len(keys)-1]), "\x00", maxKeys)
	x := newKeyIndex(list, baseName, m.count)
	if m.err = m.visit(x.add); m.err != nil {
		return nil, m.err
	}
	m.indexes[string(name)] = x
	return x, nil
}
