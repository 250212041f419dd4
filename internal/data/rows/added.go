// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// AddKey is the member of a row that lists new records, in a map that grows.
const AddKey = "add"

// MaxAddedRecord is the largest size of one such record in bytes.
const MaxAddedRecord = 8 << 10

// AddedRecords returns the records that a row adds to a table with these columns, as JSON objects. It returns
// nil only if the row has no AddKey. An error completes the words "its row".
func AddedRecords(row []byte, columns []string) ([]string, error) {
	members, _ := AppendMembers(nil, string(row)) // a record may be done without a row
	var list string
	for _, m := range members {
		if Unquote(m.Key) == AddKey {
			list = m.Value
		}
	}
	switch {
	case list == "":
		return nil, nil
	case list != "null" && list[0] != '[', !utf8.ValidString(list), !json.Valid([]byte(list)):
		return nil, fmt.Errorf("has %q: %.60s, which is not a list of records", AddKey, list)
	}
	records := AppendElements([]string{}, list)
	start := startOfBareRecord(columns)
	for n, element := range records {
		records[n] = asRecord(element, start)
		isPlainText := start != "" && element[0] == '"' && element != `""`
		if isPlainText && len(records[n]) <= MaxAddedRecord { // as nearly each link is
			continue
		}
		if err := checkAddedRecord(records[n], columns); err != nil {
			return nil, fmt.Errorf("adds %.60s, which %w", element, err)
		}
	}
	return records, nil
}

// startOfBareRecord returns what precedes the value in a record with one column; empty: there are several.
func startOfBareRecord(columns []string) string {
	if len(columns) != 1 {
		return ""
	}
	key, _ := json.Marshal(columns[0]) // a text cannot fail
	return "{" + string(key) + ":"
}

// asRecord turns a bare value into a record. start is the result of startOfBareRecord.
func asRecord(element, start string) string {
	if start == "" || element[0] == '{' || element[0] == '[' {
		return element
	}
	return start + element + "}"
}

// DropLongRecords returns a row without the added records that are larger than MaxAddedRecord; nil: it has none.
// Their size is up to the page that a crawler has read, so they are no mistake of the program.
func DropLongRecords(row []byte, columns []string) []byte {
	if len(row) < MaxAddedRecord/2 || !json.Valid(row) {
		return nil
	}
	members, _ := AppendMembers(nil, string(row))
	texts, dropped := make([]string, len(members)), 0
	for n, m := range members {
		if Unquote(m.Key) == AddKey && m.Value[0] == '[' {
			all := AppendElements(nil, m.Value)
			start := startOfBareRecord(columns)
			short := slices.DeleteFunc(all, func(element string) bool { return len(asRecord(element, start)) > MaxAddedRecord })
			dropped += len(all) - len(short)
			m.Value = "[" + strings.Join(short, ",") + "]"
		}
		texts[n] = m.Key + ":" + m.Value
	}
	if dropped == 0 {
		return nil
	}
	return []byte("{" + strings.Join(texts, ",") + "}")
}

func checkAddedRecord(record string, columns []string) error {
	if len(record) > MaxAddedRecord {
		return fmt.Errorf("is larger than %d KiB", MaxAddedRecord>>10)
	}
	fields, isObject := AppendMembers(nil, record)
	if !isObject {
		return fmt.Errorf("is not an object with fields of map.over (%.200s)", strings.Join(columns, ", "))
	}
	var names []string
	for _, f := range fields {
		name := Unquote(f.Key)
		if name == ReuseKey && !slices.Contains(columns, name) {
			return fmt.Errorf("has the field %q, but that belongs beside %q, in the row of the record that is to be fetched again", ReuseKey, AddKey)
		}
		if !slices.Contains(columns, name) {
			return fmt.Errorf("has the field %.60q, but map.over has only: %.200s", name, strings.Join(columns, ", "))
		}
		if slices.Contains(names, name) {
			return fmt.Errorf("has the field %.60q twice", name)
		}
		names = append(names, name)
	}
	if !slices.ContainsFunc(fields, hasValue) {
		return errors.New("has no value")
	}
	return nil
}

func hasValue(field Member) bool { return field.Value != "null" && field.Value != `""` }

// Identity tells the records of a growing map apart. It is stored only in the Filter of a live job.
type Identity [16]byte

// IdentityOf returns the identity of a record, a JSON object. The order of fields, spaces and escapes do not count.
// Cells of CSV are text, so "7" is the same as 7, and an empty field the same as none.
func IdentityOf(record string) Identity {
	fields, _ := AppendMembers(nil, record)
	fields = slices.DeleteFunc(fields, func(f Member) bool { return !hasValue(f) })
	for n, f := range fields {
		fields[n] = Member{Unquote(f.Key), canonicalText(f.Value)}
	}
	slices.SortFunc(fields, func(a, b Member) int { return strings.Compare(a.Key, b.Key) })
	hashed := make([]byte, 0, len(record))
	for _, f := range fields {
		for _, text := range [...]string{f.Key, f.Value} {
			hashed = append(binary.AppendUvarint(hashed, uint64(len(text))), text...)
		}
	}
	sum := sha256.Sum256(hashed)
	return Identity(sum[:])
}

// canonicalText returns a JSON value without quotes; a list or an object with sorted keys and without spaces.
func canonicalText(value string) string {
	if value[0] != '{' && value[0] != '[' {
		return Unquote(value)
	}
	var nested any
	decoder := json.NewDecoder(strings.NewReader(value))
	decoder.UseNumber()
	if decoder.Decode(&nested) != nil {
		return value
	}
	text, _ := json.Marshal(nested) // it came from JSON
	return string(text)
}
