// SPDX-License-Identifier: Apache-2.0

package console

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxFields     = 100
	maxFieldBytes = 200
	maxExactBytes = 2000
	// maxFieldColumns is how many parameters a table shows, and how many values.
	maxFieldColumns = 10
	// maxResultBytes bounds the results that are read for one page.
	maxResultBytes = 16 << 20
)

// readResults returns up to most rows, and fewer if they are large.
func readResults(r *request, req *volleyv1.ListResultsRequest, most int) (results []*volleyv1.Child, hasMore bool, _ error) {
	size := 0
	for c, err := range r.client.Results(r.Context(), req) {
		if err != nil || len(results) == most || size > maxResultBytes {
			return results, true, err
		}
		results, size = append(results, c), size+len(c.GetOutput())+len(c.GetParams())
	}
	return results, false, nil
}

// A resultField is a parameter or a reported value. Number is NaN unless it is one.
type resultField struct {
	Name, Text string
	Number     float64
	// Exact is Text with all digits, and with more of a long text.
	Exact string
	// literal is how a filter writes the value. Empty: it cannot.
	literal string
}

func newNumberField(name string, v float64) resultField {
	return resultField{Name: name, Text: formatNumber(v), Number: v, Exact: formatExact(v)}
}

// Value is a number with all its digits, or else Text.
func (f resultField) Value() string {
	if math.IsNaN(f.Number) {
		return f.Text
	}
	return f.Exact
}

// countFields counts the values that parseFields would return without its bound on their number.
func countFields(object string) int {
	var value any
	_ = json.Unmarshal([]byte(object), &value) // anything else counts as one
	return countLeaves(value)
}

func countLeaves(value any) (n int) {
	members, _ := value.(map[string]any)
	for _, member := range members {
		n += countLeaves(member)
	}
	return max(n, 1)
}

// parseFields returns the members of a JSON object, shortened for display. Those of inner objects are named as
// `volley results` does: eval.loss.
func parseFields(object string) []resultField { return appendFields(nil, "", object) }

func appendFields(fields []resultField, prefix, object string) []resultField {
	members, _ := rows.AppendMembers(nil, object) // anything else has none
	members = firstRows(members, maxFields)
	for i, m := range members {
		name, value := text.Clip(prefix+rows.Unquote(m.Key), maxFieldBytes), rows.Unquote(m.Value)
		// An object must leave room for the members after it. The length of its name bounds the depth.
		if room := maxFields - (len(members) - 1 - i); strings.HasPrefix(m.Value, "{") && len(fields) < room && len(name) < maxFieldBytes/2 {
			if all := appendFields(fields, name+".", m.Value); len(all) > len(fields) {
				fields = firstRows(all, room)
				continue
			}
		}
		f := resultField{Name: name, Number: math.NaN(), Exact: text.Clip(value, maxExactBytes), literal: toLiteral(m.Value)}
		if v, err := strconv.ParseFloat(m.Value, 64); err == nil {
			f.Number = v
			if !isAmount(v) {
				value = render.Short(json.Number(m.Value))
			}
		}
		f.Text = text.Clip(value, maxFieldBytes)
		fields = append(fields, f)
	}
	return fields
}

// toLiteral takes a value as JSON.
func toLiteral(value string) string {
	switch {
	case len(value) > maxFieldBytes, value == "null", strings.IndexAny(value, "[{") == 0:
		return ""
	case strings.HasPrefix(value, `"`):
		return strconv.Quote(rows.Unquote(value))
	}
	return value
}

// scoreStepFields returns the step that `score: best` has chosen and the other metrics there, named as `volley results` does.
func scoreStepFields(task *volleyv1.Child) (fields []resultField) {
	values := query.StepValuesOf(task)
	if len(values) == 0 {
		return nil
	}
	own := append(parseFields(task.GetParams()), parseFields(task.GetOutput())...)
	for _, v := range values {
		name := v.Name
		if slices.ContainsFunc(own, func(f resultField) bool { return strings.TrimPrefix(f.Name, "metrics.") == v.Name }) {
			name = export.ScoreStepPrefix + name
		}
		fields = append(fields, newNumberField(name, v.Value))
	}
	return fields
}

func findField(fields []resultField, name string) resultField {
	if i := slices.IndexFunc(fields, func(f resultField) bool { return f.Name == name }); i >= 0 {
		return fields[i]
	}
	return resultField{Number: math.NaN()}
}

// fieldNames are the columns of a table, in the order of their first appearance.
type fieldNames []string

func (n fieldNames) withNamesOf(fields []resultField, most int) fieldNames {
	for _, f := range fields {
		if len(n) < most && !slices.Contains(n, f.Name) {
			n = append(n, f.Name)
		}
	}
	return n
}

// Cells returns a text for each column.
func (n fieldNames) Cells(fields []resultField) (cells []string) {
	for _, name := range n {
		cells = append(cells, findField(fields, name).Text)
	}
	return cells
}

// FieldsOf returns a field for each column.
func (n fieldNames) FieldsOf(fields []resultField) (cells []resultField) {
	for _, name := range n {
		cells = append(cells, findField(fields, name))
	}
	return cells
}
