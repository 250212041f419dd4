// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

// selection has the position of each name in Map.columns. nil selects all columns.
type selection map[string]int

func newSelection(names []string) selection {
	if len(names) == 0 {
		return nil
	}
	s := selection{}
	for i, name := range names {
		s[name] = i
	}
	return s
}

func (s selection) has(name string) bool {
	_, ok := s[name]
	return ok || s == nil
}

// keepFields removes the other fields, and puts the rest in the order of the selection.
func (s selection) keepFields(fields []table.Field) []table.Field {
	if s == nil {
		return fields
	}
	fields = slices.DeleteFunc(fields, func(f table.Field) bool { return !s.has(f.Name) })
	slices.SortStableFunc(fields, func(a, b table.Field) int { return s[a.Name] - s[b.Name] })
	return fields
}

// keepMembers removes the other members from the JSON object that is text[start:].
func (s selection) keepMembers(text []byte, start int) []byte {
	if s == nil {
		return text
	}
	members, _ := rows.AppendMembers(nil, string(text[start:])) // Build has checked the record
	text = append(text[:start], '{')
	for _, m := range members {
		if !s.has(rows.Unquote(m.Key)) {
			continue
		}
		if len(text) > start+1 {
			text = append(text, ',')
		}
		text = append(append(append(text, m.Key...), ':'), m.Value...)
	}
	return append(text, '}')
}

// checkSelected returns an error if one of the names in Map.columns is no column.
func checkSelected(names, columns []string) error {
	return checkColumnNames("map.columns", "the data", names, columns)
}

// checkColumnNames returns an error about the key at path if one of its names is none of the columns of whose.
func checkColumnNames(path, whose string, names, columns []string) error {
	const maxShown = 100
	for _, name := range names {
		if slices.Contains(columns, name) {
			continue
		}
		list := strings.Join(columns[:min(len(columns), maxShown)], ", ")
		if len(columns) > maxShown {
			list += " …"
		}
		return &sharding.Error{Path: path, Msg: fmt.Sprintf("%s has no column %.200q; its columns are %.4000s", whose, name, list), Offset: -1}
	}
	return nil
}
