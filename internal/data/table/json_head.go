// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/jsonscan"
)

// checkFirstObject looks at a JSON file that begins with an object at unread()[at]. It may be a whole table
// and not the first of its records. named is the format that the name or the user says.
func checkFirstObject(t *textReader, at int, named Format) error {
	end, next, err := t.in.findLineEnd(at, t.d.loneCR)
	if err != nil {
		return nil //nolint:nilerr // reading the record names it
	}
	_, _, err = t.peek(next)
	isOnlyLine := errors.Is(err, io.EOF)
	var fields []Field
	collect := func(key, value []byte) {
		if len(fields) < MaxColumns {
			fields = appendMember(fields, key, value)
		}
	}
	if line := (jsonscan.Scanner{Text: t.in.unread()[at:end]}); line.WholeObject(collect) {
		if isOnlyLine && named == JSON && isWholeTable(fields) {
			t.warn(finding.TableInOneObject.NewWithRemedy(t.in.src.Name,
				"this looks like a whole table in one object, but is read as one record",
				listHint(fields)+"; if it is one record, write `format: jsonl`"))
		}
		return nil
	}
	fields = nil
	all := jsonscan.Scanner{Text: t.in.unread()[at:]}
	isObject := all.Object(jsonscan.MaxDepth, collect)
	goesOn := all.At == len(all.Text) && t.in.err == nil // beyond the buffer
	switch {
	case isOnlyLine || !isObject && !goesOn:
		return nil // it is damaged
	case isObject && !all.AtEnd() && all.Peek() == '{':
		return t.errorAfter(nil, "the objects of this file have several lines each", "write one object in each line, as `jq -c .` does, or a list of objects")
	}
	return t.errorAfter(nil, "this is one JSON object of several lines, where a list of objects is needed", listHint(fields))
}

// isWholeTable reports whether the fields of an object are columns or rows, or include a list of records.
func isWholeTable(fields []Field) bool {
	isScalar := func(f Field) bool { return f.Kind != Nested }
	return len(fields) > 0 && !slices.ContainsFunc(fields, isScalar) || slices.ContainsFunc(fields, isListOfObjects)
}

func isListOfObjects(f Field) bool { return f.Kind == Nested && bytes.HasPrefix(f.Value, []byte("[{")) }

// listHint says how to make a list of records from an object with these fields.
func listHint(fields []Field) string {
	if i := slices.IndexFunc(fields, isListOfObjects); i >= 0 {
		return fmt.Sprintf("if the records are those under %s, write that list to a file of its own, as `jq` does", clip(fields[i].Name))
	}
	return `write a list with an object for each record, as pandas does with to_json(orient="records")`
}
