// SPDX-License-Identifier: Apache-2.0

package export

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"

	"github.com/volley-batch/volley/internal/data/columntype"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxDepth is how deep objects and lists are looked into. What is deeper is one value.
const maxDepth = 32

// metricsKey is the output under which a task's metrics from its socket are.
const metricsKey = "metrics"

// schema is what the first pass has seen of all rows.
type schema struct {
	format Format
	rows   RowKind

	// params and outputs have the documents of the rows as their objects.
	params, outputs column
	// scoreSteps has the ScoreStepColumns of the rows as its objects.
	scoreSteps column
	// reported has the members of all three, in the order of their slots.
	reported []*column
	// gpu is set if some row had GPUs.
	gpu bool
	// ownKeys are the keys of rows that, in some row, do not repeat a field of the record.
	ownKeys map[string]bool
	// occurrences is the last number that was given to column.firstLeaf or firstObject.
	occurrences uint64
	// state is that of the last row, whose name is costly to find.
	state     volleyv1.JobState
	stateName string
	// paramTypes are those of the last Child.param_types, which was paramTypesText. The columns have yet to get new ones.
	paramTypes       map[string]*columntype.Type
	paramTypesText   string
	hasNewParamTypes bool
	// isUndeclared: the cell that is being observed has no type.
	isUndeclared bool
	// These are buffers.
	members, fields []rows.Member
	cells           []cell
	walker          walker
}

// cell is a value of a row that is not laid out yet.
type cell struct {
	slot  int
	value value
}

// observe adds the columns and types of a row, and returns its cells, which are valid until the next call.
func (s *schema) observe(c *volleyv1.Child) []cell {
	s.gpu = s.gpu || lastGPU(c) != nil
	if s.stateName == "" || c.State != s.state {
		s.state, s.stateName = c.State, render.Enum(c.State)
	}
	state := s.stateName
	if c.Stopped != nil {
		state = render.TaskState(c)
	}
	recordError := c.StatusReason
	if s.format == Table {
		recordError = why.RecordSummary(recordError)
	}
	s.cells = appendFixedCells(s.cells[:0], c, state, recordError, s.rows)
	s.readParamTypes(c)
	s.fields = s.addDocument(&s.params, c.Params, s.paramTypes, s.fields)
	s.members = s.addDocument(&s.outputs, c.Output, nil, s.members)
	if s.rows != Tasks {
		s.noteOwnKeys()
		s.addUnpickled(&s.params, s.fields, ItemKey)
		s.addUnpickled(&s.outputs, s.members, ValueKey)
	}
	s.members = s.addDocument(&s.scoreSteps, ScoreStepColumns(c), nil, s.members)
	return s.cells
}

func (s *schema) readParamTypes(c *volleyv1.Child) {
	s.hasNewParamTypes = s.format == Parquet && c.ParamTypes != nil && c.GetParamTypes() != s.paramTypesText
	if !s.hasNewParamTypes {
		return
	}
	s.paramTypes, s.paramTypesText = nil, c.GetParamTypes()
	var record columntype.Type
	if err := json.Unmarshal([]byte(s.paramTypesText), &record); err == nil { // else the values tell the types
		s.paramTypes = record.Members
	}
}

// addUnpickled adds a cell for the value that the members have as a pickle, if they do.
func (s *schema) addUnpickled(group *column, members []rows.Member, key string) {
	doc, t, ok := unpickleMember(members, key)
	if !ok || s.format == XLSX && len(doc) > excelize.TotalCellChars { // its pickle may still fit
		return
	}
	c := s.addCell(group, key, s.cellValue(doc), t != nil)
	if s.format == Parquet && t != nil {
		c.declare(t)
	}
	if group == &s.outputs {
		s.ownKeys[key] = true
	}
}

// addDocument adds a cell for each member of a JSON object, and returns the members in buf. Any other
// document is added whole, under the empty name.
func (s *schema) addDocument(group *column, doc string, types map[string]*columntype.Type, buf []rows.Member) []rows.Member {
	if group.members.next = 0; doc == "" {
		return buf[:0]
	}
	group.objects++
	doc = text.Valid(doc)
	members, isObject := rows.AppendMembers(buf[:0], doc)
	if !isObject {
		s.addCell(group, "", checkedValue(doc), false).isStored = true
		return members[:0]
	}
	for _, m := range members {
		name := rows.Unquote(m.Key)
		t := types[name]
		c := s.addCell(group, name, s.cellValue(m.Value), t != nil)
		c.isStored = true
		if t != nil && s.hasNewParamTypes {
			c.declare(t)
		}
		if t != nil && t.Arrow == c.arrowType {
			c.arrowRows++
		}
	}
	return members
}

func (s *schema) cellValue(member string) value {
	if s.format == Parquet {
		if vector, ok := parseVector(member); ok {
			return vector
		}
	}
	return compactValue(member)
}

func (s *schema) addCell(group *column, name string, v value, isDeclared bool) *column {
	s.isUndeclared = !isDeclared
	c := group.members.lookUpOrAdd(name)
	if c.slot == 0 {
		c.slot, s.reported = fixedSlots+len(s.reported), append(s.reported, c)
	}
	depth := 0
	if s.format == JSONL && name != metricsKey { // which only copies them
		depth = maxDepth
	}
	s.observeValue(c, v, depth, group == &s.params)
	s.cells = append(s.cells, cell{c.slot, v})
	return c
}

// observeValue notes a value in its column, and what it holds in those below.
func (s *schema) observeValue(c *column, v value, depth int, isParam bool) {
	c.hasUndeclared = c.hasUndeclared || s.isUndeclared && v.kind != kindNone
	if v.kind == kindObject && v.text != "{}" {
		if c.objects++; c.firstObject == 0 {
			c.firstObject = s.nextOccurrence()
		}
		if depth == maxDepth {
			c.forgetKeys()
			return
		}
		c.members.next = 0
		for _, m := range s.walker.members(v.text, depth) {
			s.observeValue(c.member(rows.Unquote(m.Key)), parseValue(m.Value), depth+1, isParam)
		}
		return
	}
	if c.leaves++; c.firstLeaf == 0 {
		c.firstLeaf = s.nextOccurrence()
	}
	switch v.kind {
	case kindObject:
		c.objects++
	case kindVector:
		c.lists++
		c.listElement().addVector(v)
		c.element.hasUndeclared = c.element.hasUndeclared || s.isUndeclared
	case kindList:
		if c.lists++; s.format == Parquet && depth < maxDepth { // the only format with types for elements
			for _, element := range s.walker.elements(v.text, depth) {
				s.observeValue(c.listElement(), parseValue(element), depth+1, false)
			}
		}
	default:
		if isParam {
			c.noteLiteral(v)
		}
		c.widen(v)
	}
}

func (s *schema) nextOccurrence() uint64 {
	s.occurrences++
	return s.occurrences
}

// noteOwnKeys adds the keys of a record's row that say more than its fields.
func (s *schema) noteOwnKeys() {
	next := 0 // a program that repeats fields mostly keeps their order
	for _, m := range s.members {
		key := rows.Unquote(m.Key)
		repeats := func(f rows.Member) bool { return rows.Unquote(f.Key) == key && rows.SameValue(f.Value, m.Value) }
		if s.ownKeys[key] {
			continue
		}
		if at := slices.IndexFunc(s.fields[next:], repeats); at >= 0 {
			next += at + 1
		} else if !slices.ContainsFunc(s.fields[:next], repeats) {
			s.ownKeys[strings.Clone(key)] = true
		}
	}
}
