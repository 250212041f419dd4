// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxFileRows bounds the rows of the file list in a table.
const maxFileRows = 20

// fileRow is a file of a job, or several of one directory that are included for the same reason.
type fileRow struct {
	name, reason string
	count        int
	size         int64
}

// impliedDirectories returns a test for directories that are sent only for their mode, because
// files in them are sent too. Tables show only the files.
func impliedDirectories(inputs []*volleyv1.Input) func(*volleyv1.Input) bool {
	filled := map[string]bool{}
	for _, in := range inputs {
		for dir := path.Dir(in.Path); !filled[dir]; dir = path.Dir(dir) {
			filled[dir] = true
		}
	}
	return func(in *volleyv1.Input) bool { return in.Directory && filled[in.Path] }
}

// fileRows groups a job's files by directory, at the greatest depth at which they fit in
// maxFileRows.
func fileRows(l *jobfile.Loaded) []fileRow {
	var rows []fileRow
	implied := impliedDirectories(l.Spec.Inputs)
	for depth := 16; depth > 0; depth-- {
		rows = rows[:0]
		at := map[[2]string]int{}
		for i, in := range l.Spec.Inputs {
			if implied(in) {
				continue
			}
			name, why := in.Path, l.Inputs[i].Why
			if parts := strings.Split(name, "/"); len(parts) > depth {
				name = path.Join(parts[:depth]...) + "/"
			}
			if in.Directory || in.Archive {
				name = in.Path + "/"
			}
			if sharding.IsOutside(in) {
				name = "/" + name
			}
			key := [2]string{name, why}
			n, ok := at[key]
			if !ok {
				n = len(rows)
				at[key] = n
				rows = append(rows, fileRow{name: name, reason: why})
			}
			rows[n].count++
			rows[n].size += in.Size
		}
		if len(rows) <= maxFileRows {
			break
		}
	}
	return rows
}

// printColumns names the columns that were found in the table of a map.
func printColumns(w io.Writer, spec *volleyv1.JobSpec) {
	const most = 20
	m := spec.GetSpace().GetMap()
	columns := m.GetData().GetColumns()
	if len(columns) == 0 || m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES {
		return
	}
	var names []string
	for _, name := range columns[:min(len(columns), most)] {
		names = append(names, fmt.Sprintf("%.60q", name))
	}
	if len(columns) > most {
		names = append(names, "…")
	}
	fmt.Fprintf(w, "%s: %s\n", render.Plural(len(columns), "column"), strings.Join(names, ", "))
}

// printFiles lists the files that are sent with the job.
func printFiles(w io.Writer, style render.Style, l *jobfile.Loaded) error {
	if len(l.Spec.Inputs) == 0 {
		return nil
	}
	rows := fileRows(l)
	var total int64
	count := 0
	for _, row := range rows {
		total += row.size
		count += row.count
	}
	where := ""
	if start := sharding.StartDir(l.Spec); start != l.Spec.GetSubmitDir() {
		where = "; tasks start in a copy of " + render.Clean(start)
	}
	fmt.Fprintf(w, "\n%s, %s%s:\n", render.Plural(count, "file"), render.Bytes(total), where)
	t := render.Table{Header: []string{"FILE", "SIZE", "WHY"}, Right: []bool{false, true, false}, Style: style}
	for _, row := range rows[:min(len(rows), maxFileRows)] {
		name := row.name
		if row.count > 1 {
			name += " (" + render.Plural(row.count, "file") + ")"
		}
		t.Add(name, render.Bytes(row.size), row.reason)
	}
	if err := t.Write(w); err != nil {
		return err
	}
	if more := len(rows) - maxFileRows; more > 0 {
		fmt.Fprintf(w, "and %d more: -o json lists all\n", more)
	}
	if len(l.LeftOut) > 0 {
		fmt.Fprintf(w, "left out by .gitignore and .volleyignore: %s; to include one, name it in `inputs`\n", render.FirstNames(l.LeftOut))
	}
	return nil
}

// fileObjects is the complete list, for -o json.
func fileObjects(l *jobfile.Loaded) []any {
	out := make([]any, 0, len(l.Spec.Inputs))
	for i, in := range l.Spec.Inputs {
		o := render.Object{{Name: "path", Value: in.Path}, {Name: "size", Value: in.Size}, {Name: "why", Value: l.Inputs[i].Why}}
		if in.Link != "" {
			o = append(o, render.Field{Name: "link", Value: in.Link})
		}
		if in.External != "" {
			o = append(o, render.Field{Name: "external", Value: in.External})
		}
		out = append(out, o)
	}
	return out
}

// withFilesOfSteps returns a job that has each file of a flow's steps once. Any other job is returned as it is.
func withFilesOfSteps(l *jobfile.Loaded) *jobfile.Loaded {
	if l.Steps == nil {
		return l
	}
	all, seen := &jobfile.Loaded{Spec: &volleyv1.JobSpec{}}, map[string]bool{}
	for _, step := range l.Steps {
		for i, in := range step.Inputs {
			if !seen[in.Path] {
				in.Why = step.Spec.GetName() + ": " + in.Why
				all.Inputs, all.Spec.Inputs = append(all.Inputs, in), append(all.Spec.Inputs, step.Spec.GetInputs()[i])
			}
			seen[in.Path] = true
		}
	}
	return all
}
