// SPDX-License-Identifier: Apache-2.0

package export

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/render"
	"github.com/volley-batch/volley/internal/rows"
	"github.com/volley-batch/volley/internal/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxColumns bounds the header if tasks keep reporting new names.
const maxColumns = 10_000

// kind is the type of a column.
type kind uint8

const (
	kindNone kind = iota // no value seen
	kindInt
	kindFloat
	kindBool
	kindText
	kindTime
)

// column is one column of the result.
type column struct {
	name string
	kind kind
	// wide is set when an integer was seen that a float cannot hold.
	wide bool
	// literals has the numbers of a parameter as the job file writes them, at most maxLiterals.
	literals map[float64]string
	// ambiguous: two literals are the same number, such as 3.1 and 3.10. Then all are text.
	ambiguous bool
}

const maxLiterals = 1000

// literal is a number with a zero at its end, as the job file writes it: 3.10 may be a version.
type literal string

func (l literal) float() float64 {
	f, _ := strconv.ParseFloat(string(l), 64) // validated by parseNumber
	return f
}

// literalsAsFloats is for what tasks report: these are measurements, not versions.
func literalsAsFloats(emit func(string, value)) func(string, value) {
	return func(name string, v value) {
		if l, ok := v.(literal); ok {
			v = l.float()
		}
		emit(name, v)
	}
}

// value is a cell: nil, int64, float64, literal, bool, string, or time.Time. Until it is
// converted to the type of its column it may be a json.Number that fits no
// 64-bit number, or a []any or empty render.Object of what was reported.
type value any

// fixedBefore and fixedAfter are the columns that every job has.
var (
	fixedBefore = []*column{{name: "index", kind: kindInt}}
	fixedAfter  = []*column{
		{name: "state", kind: kindText},
		{name: "exitCode", kind: kindInt},
		{name: "attempts", kind: kindInt},
		{name: "durationMs", kind: kindFloat},
		{name: "peakMemory", kind: kindInt},
		{name: "startedAt", kind: kindTime},
		{name: "node", kind: kindText},
		{name: "reason", kind: kindText},
		{name: "reusedFrom", kind: kindText},
	}
)

// gpuColumns are added for jobs whose tasks have GPUs.
var gpuColumns = []*column{
	{name: "gpus", kind: kindText},
	{name: "gpuUtilization", kind: kindFloat},
	{name: "gpuSmActive", kind: kindFloat},
	{name: "gpuTensor", kind: kindFloat},
	{name: "gpuDram", kind: kindFloat},
	{name: "gpuMemoryBusy", kind: kindFloat},
	{name: "gpuPeakMemory", kind: kindInt},
	{name: "gpuMs", kind: kindInt},
	{name: "gpuEnergyJ", kind: kindFloat},
}

// schema is all columns. It grows in the first pass and is fixed afterwards.
type schema struct {
	params, outputs []*column
	byParam, byOut  map[string]int
	// gpu is set if some row had GPUs.
	gpu bool
	// rows and dirs are those of Options.
	rows RowKind
	dirs bool
	// ownKeys are the keys of rows that, in some row, do not repeat a field of the record.
	ownKeys map[string]bool
	// members and fields are buffers.
	members, fields []rows.Member
}

func newSchema() *schema {
	return &schema{byParam: map[string]int{}, byOut: map[string]int{}, ownKeys: map[string]bool{}}
}

// observe adds the columns and types of a row.
func (s *schema) observe(c *volleyv1.Child) error {
	see := func(list *[]*column, by map[string]int, take func(*column, value)) func(string, value) {
		return func(name string, v value) {
			i, ok := by[name]
			if !ok {
				if len(s.params)+len(s.outputs) >= maxColumns {
					return
				}
				i = len(*list)
				name = strings.Clone(name) // or it keeps its whole row
				by[name] = i
				*list = append(*list, &column{name: name})
			}
			take((*list)[i], v)
		}
	}
	s.gpu = s.gpu || lastGPU(c) != nil
	if s.rows != Tasks {
		s.noteOwnKeys(c)
	}
	s.flatten(c.Params, see(&s.params, s.byParam, (*column).widenParam))
	s.flatten(c.Output, literalsAsFloats(see(&s.outputs, s.byOut, (*column).widen)))
	if len(s.params)+len(s.outputs) >= maxColumns {
		return fmt.Errorf("the tasks report more than %d different names, too many for a table; `volley show JOB:INDEX` prints what one task reported", maxColumns)
	}
	return nil
}

// noteOwnKeys adds the keys of a record's row that say more than its fields.
func (s *schema) noteOwnKeys(c *volleyv1.Child) {
	s.fields, _ = rows.AppendMembers(s.fields[:0], c.Params)
	s.members, _ = rows.AppendMembers(s.members[:0], c.Output)
	for _, m := range s.members {
		key := rows.Text(m.Key)
		repeats := func(f rows.Member) bool { return rows.Text(f.Key) == key && rows.SameValue(f.Value, m.Value) }
		if !s.ownKeys[key] && !slices.ContainsFunc(s.fields, repeats) {
			s.ownKeys[strings.Clone(key)] = true
		}
	}
}

// dropRepeatedOutputs removes the outputs that repeat a field in every row. One that differs in some row stays
// in all: an empty cell would hide that the program has confirmed the field.
func (s *schema) dropRepeatedOutputs() {
	s.outputs = slices.DeleteFunc(s.outputs, func(c *column) bool {
		for name := c.name; !s.ownKeys[name]; { // a nested value has its key before a dot
			dot := strings.LastIndexByte(name, '.')
			if dot < 0 {
				return true
			}
			name = name[:dot]
		}
		return false
	})
	clear(s.byOut)
	for i, c := range s.outputs {
		s.byOut[c.name] = i
	}
}

// fixedName is the name of a column that every task may have, and empty for a parameter or an output,
// which has that name if the table lacks the other.
func (c *column) fixedName() string {
	if slices.Contains(fixedAfter, c) || slices.Contains(gpuColumns, c) {
		return c.name
	}
	return ""
}

// widen widens the type so that it holds the value.
func (c *column) widen(v value) {
	var k kind
	switch v := v.(type) {
	case nil:
		return
	case int64:
		k = kindInt
		const exact = 1 << 53
		c.wide = c.wide || v > exact || v < -exact
	case float64, literal:
		k = kindFloat
	case bool:
		k = kindBool
	default:
		k = kindText
	}
	switch {
	case c.kind == kindNone || c.kind == k:
		c.kind = k
	case c.kind == kindInt && k == kindFloat, c.kind == kindFloat && k == kindInt:
		c.kind = kindFloat
	default:
		c.kind = kindText
	}
}

// widenParam is widen for a parameter, and finds numbers that differ only in their text.
func (c *column) widenParam(v value) {
	c.widen(v)
	var f float64
	switch v := v.(type) {
	case int64:
		f = float64(v)
	case float64:
		f = v
	case literal:
		f = v.float()
	default:
		return
	}
	if c.literals == nil {
		c.literals = map[float64]string{}
	}
	if had, ok := c.literals[f]; ok {
		c.ambiguous = c.ambiguous || had != cellText(v)
	} else if len(c.literals) < maxLiterals {
		c.literals[f] = cellText(v)
	}
}

// finish fixes types and names, and returns all columns in order.
func (s *schema) finish() []*column {
	if s.rows != Tasks {
		s.dropRepeatedOutputs()
	}
	taken := map[string]bool{}
	for _, c := range fixedBefore {
		taken[c.name] = true
	}
	after := fixedAfter
	if s.gpu {
		after = append(append([]*column{}, fixedAfter...), gpuColumns...)
	}
	if s.rows == Records {
		after = fixedAfter[:1]
	}
	if s.rows != Tasks {
		after = append(slices.Clip(after), &column{name: "error", kind: kindText})
	}
	if s.dirs {
		after = append(slices.Clip(after), &column{name: "dir", kind: kindText})
	}
	for _, c := range after {
		taken[c.name] = true
	}
	settle := func(list []*column, prefix string) {
		for _, c := range list {
			// A float column would round the large integers: text keeps them.
			if c.kind == kindNone || c.kind == kindFloat && (c.wide || c.ambiguous) {
				c.kind = kindText
			}
			if taken[c.name] || c.name == "" {
				c.name = prefix + c.name
			}
			for taken[c.name] {
				c.name += "_"
			}
			taken[c.name] = true
		}
	}
	settle(s.params, "param.")
	settle(s.outputs, "output.")
	all := append([]*column{}, fixedBefore...)
	all = append(all, s.params...)
	all = append(all, s.outputs...)
	return append(all, after...)
}

// row fills the cells of a task, converted to the types of the columns; with own set, values in a
// text column keep their original types.
func (s *schema) row(cells []value, c *volleyv1.Child, own bool) {
	clear(cells)
	cells[0] = int64(c.Index)
	fill := func(cells []value, list []*column, by map[string]int) func(string, value) {
		return func(name string, v value) {
			if i, ok := by[name]; ok {
				cells[i] = list[i].convert(v, own)
			}
		}
	}
	at := 1
	s.flatten(c.Params, fill(cells[at:], s.params, s.byParam))
	at += len(s.params)
	s.flatten(c.Output, literalsAsFloats(fill(cells[at:], s.outputs, s.byOut)))
	at += len(s.outputs)
	f := cells[at:]
	f[0] = render.Enum(c.State)
	if s.rows != Tasks {
		f[len(f)-1] = textOrNull(c.StatusReason)
	}
	if s.rows == Records {
		return
	}
	f[2] = int64(0)
	if n := len(c.Attempts); n > 0 {
		a := c.Attempts[n-1]
		// The task of a skipped record succeeds, so its 0 is not the exit code of the record's process.
		skipped := s.rows == RecordTasks && c.State == volleyv1.JobState_JOB_STATE_FAILED && a.GetExitCode() == 0
		if a.ExitCode != nil && !skipped {
			f[1] = int64(*a.ExitCode)
		}
		f[2] = int64(a.Attempt)
		if !isRunning(c) {
			f[3] = float64(a.DurationUs) / 1000
		}
		if a.PeakMemoryBytes > 0 {
			f[4] = a.PeakMemoryBytes
		}
		if a.StartedAt > 0 {
			f[5] = time.UnixMilli(a.StartedAt).UTC()
		}
		f[6] = textOrNull(a.Node)
	}
	f[7] = failureReason(c)
	f[8] = textOrNull(c.ReusedFrom)
	if s.gpu {
		gpuCells(f[len(fixedAfter):], lastGPU(c), !isRunning(c))
	}
	if s.dirs {
		f[len(f)-1] = textOrNull(c.Workdir)
	}
}

// isRunning reports whether the last attempt has not ended, so that its measurements are unknown
// rather than 0.
func isRunning(c *volleyv1.Child) bool {
	return c.State == volleyv1.JobState_JOB_STATE_RUNNING || c.State == volleyv1.JobState_JOB_STATE_STARTING
}

// lastGPU returns the GPU usage of the last attempt, or nil if it had no GPUs.
func lastGPU(c *volleyv1.Child) *volleyv1.GpuUsage {
	if n := len(c.Attempts); n > 0 {
		return c.Attempts[n-1].Gpu
	}
	return nil
}

func gpuCells(cells []value, g *volleyv1.GpuUsage, ended bool) {
	if g == nil {
		return
	}
	cells[0] = textOrNull(strings.Join(g.Devices, " "))
	if !ended {
		return
	}
	if g.SmActiveMilli > 0 { // 0: not measured
		cells[2] = float64(g.SmActiveMilli) / 1000
	}
	for i, v := range []*uint32{g.TensorMilli, g.DramMilli, g.MemoryBusyMilli} {
		if v != nil {
			cells[3+i] = float64(*v) / 1000
		}
	}
	if !g.Unmeasured {
		cells[1], cells[6] = float64(g.UtilizationMilli)/1000, g.PeakMemoryBytes
	}
	cells[7], cells[8] = g.GpuMs, float64(g.EnergyMj)/1000
}

// failureReason says why a row failed, most specific first.
func failureReason(c *volleyv1.Child) value {
	if c.State != volleyv1.JobState_JOB_STATE_FAILED {
		return nil
	}
	if n := len(c.Attempts); n > 0 {
		a := c.Attempts[n-1]
		if strings.HasPrefix(a.Reason, why.Revoked) { // the status reason has the cause
			return why.Full(nil, a.Reason, a.StatusReason)
		}
		if a.Reason != "" || a.StatusReason != "" {
			return why.Short(a.ExitCode, a.Reason, a.StatusReason)
		}
	}
	return textOrNull(why.Plain(c.StatusReason))
}

func textOrNull(s string) value {
	if s == "" {
		return nil
	}
	return s
}

func (c *column) convert(v value, own bool) value {
	if own && c.kind == kindText && !c.ambiguous {
		return v
	}
	switch v := v.(type) {
	case nil:
		return nil
	case int64:
		switch c.kind {
		case kindFloat:
			return float64(v)
		case kindText:
			return strconv.FormatInt(v, 10)
		}
	case float64:
		if c.kind == kindText {
			return formatFloat(v)
		}
	case literal:
		if c.kind == kindText {
			return string(v)
		}
	case bool:
		if c.kind == kindText {
			return strconv.FormatBool(v)
		}
	case json.Number:
		return v.String()
	case []any, render.Object:
		b, err := render.Object{{Value: v}}.Compact()
		if err != nil {
			return nil
		}
		return string(b[len(`{"":`) : len(b)-1])
	}
	return v
}

func formatFloat(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }

// flatten emits the scalars of a JSON object under dotted names. Any other document is emitted
// whole, under the empty name.
func (s *schema) flatten(doc string, emit func(string, value)) {
	if doc == "" {
		return
	}
	var isObject bool
	if s.members, isObject = rows.AppendMembers(s.members[:0], doc); !isObject || !json.Valid([]byte(doc)) {
		flattenDocument("", doc, emit)
		return
	}
	for _, m := range s.members { // most are strings and numbers, which need no decoder
		switch name, c := rows.Text(m.Key), m.Value[0]; {
		case c == '"':
			emit(name, strings.ToValidUTF8(rows.Text(m.Value), "\ufffd"))
		case c == '-' || c >= '0' && c <= '9':
			emit(name, parseNumber(json.Number(m.Value)))
		case c == 't' || c == 'f':
			emit(name, c == 't')
		default:
			flattenDocument(name, m.Value, emit)
		}
	}
}

func flattenDocument(name, doc string, emit func(string, value)) {
	v, err := render.ParseJSON([]byte(doc))
	if err != nil {
		emit(name, doc)
		return
	}
	flattenValue(name, v, emit)
}

func flattenValue(name string, v any, emit func(string, value)) {
	switch v := v.(type) {
	case render.Object:
		if len(v) == 0 && name != "" {
			emit(name, v)
		}
		for _, f := range v {
			n := f.Name
			if name != "" {
				n = name + "." + n
			}
			flattenValue(n, f.Value, emit)
		}
	case json.Number:
		emit(name, parseNumber(v))
	case string:
		emit(name, strings.ToValidUTF8(v, "\ufffd"))
	default:
		emit(name, v)
	}
}

// parseNumber keeps integers exact, and keeps the text of numbers that do not fit in 64 bits.
func parseNumber(n json.Number) value {
	s := n.String()
	if !strings.ContainsAny(s, ".eE") {
		if i, err := strconv.ParseInt(s, 10, 64); err == nil {
			return i
		}
		return n
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return n
	}
	// Keep the text that the task got: 3.10 and 2.0 would lose their last digit.
	if _, frac, _ := strings.Cut(s, "."); strings.HasSuffix(frac, "0") && !strings.ContainsAny(s, "eE") {
		return literal(s)
	}
	return f
}
