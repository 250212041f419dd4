// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

// maxTriedColumns bounds the columns that are tried as a remedy.
const maxTriedColumns = 8

// Ambiguity says that the kept columns do not tell two different records apart, so rows cannot be joined to records.
type Ambiguity struct {
	Kept    []string
	Records [2]uint64
	// Values describes what both have in the kept columns, for a message.
	Values string
	// Remedy are further columns with which all records can be told apart; nil: none were found.
	Remedy []string
}

// errFound ends the reading of a file.
var errFound = errors.New("found")

// ambiguityFinder compares some records of a data set that is being built, by reading a few of their columns again.
type ambiguityFinder struct {
	newReader func(table.View) *fieldReader
	index     *index
	// runs are the records to compare, and identities has theirs, one after the other.
	runs       []sharding.Run
	identities []uint64
}

// findAmbiguity returns nil if the kept columns will do.
func (f *ambiguityFinder) findAmbiguity(kept []string) (*Ambiguity, error) {
	pair, err := f.findEqualPair(kept)
	if pair == nil {
		return nil, err
	}
	values := f.newReader(table.View{Columns: kept, NoBulk: true})
	defer values.close()
	found := &Ambiguity{Kept: kept, Records: *pair, Values: values.describeValues(pair[0], values.listPresent(pair[0], kept))}
	for _, more := range f.listRemedies(*pair, kept) {
		other, err := f.findEqualPair(slices.Concat(kept, more))
		if err == nil && other == nil {
			found.Remedy = more
			break
		}
	}
	return found, nil
}

// listRemedies returns what may be added to the kept columns to tell a pair apart, the most likely first.
func (f *ambiguityFinder) listRemedies(pair [2]uint64, kept []string) (remedies [][]string) {
	isKept := func(name string) bool { return slices.Contains(kept, name) }
	switch {
	case len(f.index.tables) == 0:
		return [][]string{defaultFileKey}
	case f.index.dialects[0].Format == table.WebDataset:
		return [][]string{slices.DeleteFunc([]string{table.KeyColumn}, isKept), slices.DeleteFunc([]string{table.KeyColumn, table.URLColumn}, isKept)}
	}
	values := f.newReader(table.View{NoBulk: true})
	defer values.close()
	first := map[string]string{}
	fields, _ := values.read(pair[0]) // without them there is no remedy
	for _, field := range fields {
		first[field.Name] = string(field.Value)
	}
	fields, _ = values.read(pair[1])
	fields = slices.DeleteFunc(fields, func(field table.Field) bool {
		return first[field.Name] == string(field.Value) || !mayNameRecord(field)
	})
	slices.SortStableFunc(fields, func(a, b table.Field) int { return cmp.Compare(rankAsName(a), rankAsName(b)) })
	for _, field := range fields[:min(len(fields), maxTriedColumns)] {
		remedies = append(remedies, []string{field.Name})
	}
	return remedies
}

// mayNameRecord is false for lists and for measurements, which nobody joins by.
func mayNameRecord(f table.Field) bool {
	_, err := strconv.ParseFloat(string(f.Value), 64)
	isFraction := err == nil && bytes.IndexByte(keyText(f), '.') >= 0
	return f.Kind != table.Nested && !isFraction
}

// rankAsName puts columns such as id first, and then those with short values.
func rankAsName(f table.Field) int {
	if codeColumn.MatchString(f.Name) {
		return 0
	}
	return 1 + len(f.Value)
}

// findEqualPair returns two different records that are equal in some columns; nil if there are none.
func (f *ambiguityFinder) findEqualPair(columns []string) (pair *[2]uint64, err error) {
	type seen struct{ record, position uint32 }
	firstWith := map[uint64]seen{}
	position := uint32(0)
	compare := func(record, hash uint64) error {
		earlier, isRepeat := firstWith[hash]
		if isRepeat && f.identities[earlier.position] != f.identities[position] {
			pair = &[2]uint64{uint64(earlier.record), record}
			return errFound
		}
		firstWith[hash] = seen{uint32(record), position}
		position++
		return nil
	}
	values := f.newReader(table.View{Columns: append([]string{}, columns...)}) // nil would be all
	defer values.close()
	for _, run := range f.runs {
		if err := values.hashColumns(run, compare); err != nil {
			if pair != nil {
				return pair, nil
			}
			return nil, err
		}
	}
	return nil, nil
}
