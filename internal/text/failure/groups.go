// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// varyingPart matches what may differ between the lines of one group: paths and URLs, names of files, ids,
// and numbers with their unit of size.
var varyingPart = lazyregexp.New(`[^\s'"()\[\],=]*/[^\s'"()\[\],:]+|[\w.-]+\.[a-z][a-z0-9]{1,6}['"]|\b0x[0-9a-fA-F]+|\b[0-9a-f]{8,}(-[0-9a-f]{4,})*\b` +
	`|(\B-)?\d+([.,]\d+)*([eE][+-]?\d+)?( ?([KMGT]i?B|bytes)\b)?`)

// varies stands for a part that differs within a group.
const varies = "*"

// LastLines groups failed tasks by how they failed and by the last line of their output. Lines that differ
// only in numbers or paths count as the same, but for whole numbers with few values, such as status codes.
// The zero value is empty.
type LastLines struct {
	// RankErrors, from OrderRankErrors, take the place of added tasks in a multi-node job.
	RankErrors []*RankError

	// patterns has a group for each different line. Those of one element have the same fixed parts.
	patterns [][]*Group
	// byPattern has indexes of patterns.
	byPattern map[lineKey]int
	byLine    map[lineKey]*Group
	// added counts the tasks of each Kind.
	added map[string]uint64
}

// lineKey has a Kind, and a line or its fixed parts.
type lineKey struct{ kind, text string }

// Group is one row of the table of failures.
type Group struct {
	// Tasks has the count, the tasks that were added as its examples, and the reasons of the first.
	Tasks *volleyv1.FailureGroup
	// Kind says how they failed.
	Kind string
	// parts are the pieces of the line, fixed and varying ones in turn.
	parts []string
	// Unread is set for tasks whose output was not read, beside some of their kind whose output was.
	Unread bool
}

// Add counts a failed task that has an attempt. line is its LastLine.
func (l *LastLines) Add(task *volleyv1.Child, line string) {
	last := task.GetAttempts()[len(task.GetAttempts())-1]
	g := &volleyv1.FailureGroup{Count: 1, StatusReason: last.GetStatusReason(), Reason: last.GetReason(), ExitCode: last.ExitCode, Examples: []uint64{task.GetIndex()}}
	l.addGroup(g, Kind(g), line)
}

func (l *LastLines) addGroup(tasks *volleyv1.FailureGroup, kind, line string) {
	if l.byLine == nil {
		l.byPattern, l.byLine, l.added = map[lineKey]int{}, map[lineKey]*Group{}, map[string]uint64{}
	}
	l.added[kind] += tasks.GetCount()
	if g := l.byLine[lineKey{kind, line}]; g != nil {
		g.Tasks.Count += tasks.GetCount()
		g.Tasks.Examples = append(g.Tasks.Examples, tasks.GetExamples()...)
		return
	}
	parts, fixed := SplitVarying(render.Clean(line))
	at, seen := l.byPattern[lineKey{kind, fixed}]
	if !seen {
		at = len(l.patterns)
		l.byPattern[lineKey{kind, fixed}], l.patterns = at, append(l.patterns, nil)
	}
	g := &Group{Kind: kind, parts: parts, Tasks: proto.CloneOf(tasks)}
	l.byLine[lineKey{kind, line}], l.patterns[at] = g, append(l.patterns[at], g)
}

// Len is the number of lines that differ in more than numbers and paths.
func (l *LastLines) Len() int { return len(l.patterns) + len(l.RankErrors) }

// mergedGroups returns the rows for all lines.
func (l *LastLines) mergedGroups() (rows []*Group) {
	for _, lines := range l.patterns {
		rows = append(rows, mergeLines(lines, codeParts(lines))...)
	}
	return rows
}

// codeParts returns the indexes of the parts that keep lines of one pattern apart: whole numbers, those with
// the fewest values first, as long as they make few rows.
func codeParts(lines []*Group) (codes []int) {
	// Up to fewRows are always shown, and up to mostRows if the values repeat: two rows for three tasks.
	const fewRows, mostRows = 2, 6
	var tasks uint64
	for _, g := range lines {
		tasks += g.Tasks.GetCount()
	}
	limit := int(min(max(tasks*2/3, fewRows), mostRows))
	countRows := func(parts ...int) int {
		seen := map[string]bool{}
		for i := 0; i < len(lines) && len(seen) <= limit; i++ {
			seen[lines[i].joinParts(parts)] = true
		}
		return len(seen)
	}
	var numbers []int
	values := map[int]int{}
	for i := 1; i < len(lines[0].parts); i += 2 {
		if !slices.ContainsFunc(lines, func(g *Group) bool { return strings.Trim(g.parts[i], "-0123456789") != "" }) {
			numbers, values[i] = append(numbers, i), countRows(i)
		}
	}
	slices.SortStableFunc(numbers, func(a, b int) int { return values[a] - values[b] })
	for _, i := range numbers {
		if more := append(slices.Clip(codes), i); values[i] > 1 && countRows(more...) <= limit {
			codes = more
		}
	}
	return codes
}

// mergeLines makes one row of those lines of a pattern that agree in the parts with the indexes codes.
func mergeLines(lines []*Group, codes []int) (rows []*Group) {
	byCodes := map[string]*Group{}
	for _, g := range lines {
		key := g.joinParts(codes)
		row := byCodes[key]
		if row == nil {
			row = &Group{Kind: g.Kind, parts: slices.Clone(g.parts), Tasks: proto.CloneOf(g.Tasks)}
			byCodes[key], rows = row, append(rows, row)
			continue
		}
		for i, part := range g.parts {
			if row.parts[i] != part {
				row.parts[i] = varies
			}
		}
		row.Tasks.Count += g.Tasks.GetCount()
		row.Tasks.Examples = append(row.Tasks.Examples, g.Tasks.GetExamples()...)
	}
	return rows
}

func (g *Group) joinParts(indexes []int) string {
	var b strings.Builder
	for _, i := range indexes {
		b.WriteString(g.parts[i] + "\n")
	}
	return b.String()
}

// SplitVarying cuts a line into fixed and varying parts in turn. Lines with the same key have the same fixed ones.
func SplitVarying(line string) (parts []string, key string) {
	var fixed strings.Builder
	at := 0
	for _, m := range varyingPart.FindAllStringIndex(line, -1) {
		if last := line[m[1]-1]; last == '\'' || last == '"' {
			m[1]-- // the quote after a file's name
		}
		parts = append(parts, line[at:m[0]], line[m[0]:m[1]])
		fixed.WriteString(line[at:m[0]] + "\n")
		at = m[1]
	}
	return append(parts, line[at:]), fixed.String() + line[at:]
}

// Groups divides the failures of a job by the lines of their tasks, the most telling first.
func (l *LastLines) Groups(job *volleyv1.Job, failures []*volleyv1.FailureGroup) []*Group {
	if len(l.RankErrors) > 0 {
		return rankRows(l.RankErrors, MergeKinds(failures))
	}
	groups := l.split(MergeKinds(failures))
	sortFailureRows(job, groups)
	return groups
}

// split divides groups, of which no two have the same Kind, by the lines of their tasks. Shards of a
// map, whose reasons name their records, are merged by the error of the first.
func (l *LastLines) split(groups []*volleyv1.FailureGroup) (rows []*Group) {
	byKind := map[string][]*Group{}
	for _, g := range l.mergedGroups() {
		byKind[g.Kind] = append(byKind[g.Kind], g)
	}
	var shards LastLines
	for _, g := range groups {
		if line, ok := FirstRecordError(g.GetReason()); ok {
			ending, words := SplitEnding(line)
			shards.addGroup(g, cmp.Or(ending, "error of a record"), words)
			continue
		}
		kind := Kind(g)
		read := byKind[kind]
		hasEndedWell := g.ExitCode != nil && g.GetExitCode() == 0 // then its last line is no error
		if hasEndedWell || !slices.ContainsFunc(read, func(g *Group) bool { return g.Line() != "" }) {
			rows = append(rows, &Group{Tasks: g, Kind: kind})
			continue
		}
		rows = append(rows, read...)
		if added := l.added[kind]; added < g.GetCount() {
			rest := &volleyv1.FailureGroup{Count: g.GetCount() - added, StatusReason: g.GetStatusReason()}
			rows = append(rows, &Group{Tasks: rest, Kind: kind, Unread: true})
		}
	}
	for _, g := range shards.mergedGroups() {
		if g.Tasks.GetCount() == 1 { // then there is room to name its records
			g = &Group{Tasks: g.Tasks, Kind: Kind(g.Tasks)}
		}
		rows = append(rows, g)
	}
	return rows
}

// Line returns the line that the tasks have in common. One that is too long for the table loses the
// directories of its paths, and then its end.
func (g *Group) Line() string {
	const most = 100 // cells
	line := strings.Join(g.parts, "")
	if render.Width(line) <= most {
		return line
	}
	var short strings.Builder
	for i, part := range g.parts {
		if slash := strings.LastIndexByte(part, '/'); i%2 == 1 && strings.Count(part, "/") > 1 {
			part = "…" + part[slash:]
		}
		short.WriteString(part)
	}
	return render.Truncate(short.String(), most)
}
