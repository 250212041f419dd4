// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

// FuzzParse holds that no text makes Parse panic, that its answer is a file
// or an *Error, and that every place lies in the text.
func FuzzParse(f *testing.F) {
	for _, dir := range []string{"bad", "good"} {
		files, err := filepath.Glob(filepath.Join("testdata", dir, "*.yaml"))
		if err != nil {
			f.Fatal(err)
		}
		for _, file := range files {
			b, err := os.ReadFile(file)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(b)
		}
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		file, err := Parse("job.yaml", src)
		var ds []Diagnostic
		if err != nil {
			var e *Error
			if !errors.As(err, &e) || len(e.Diagnostics) == 0 {
				t.Fatalf("%T: %v", err, err)
			}
			ds = e.Diagnostics
		} else {
			for _, w := range file.Warnings {
				ds = append(ds, asDiagnostic(w))
			}
			if (len(file.Spec.Command) > 0) == (file.Spec.Run != "") && file.Spec.MultiNode == nil && !runsImageCommand(file.doc.root) {
				t.Errorf("command %q and run %q", file.Spec.Command, file.Spec.Run)
			}
			if sharding.TasksAreRanks(file.Spec) {
				checkRanks(t, file)
			}
			if sw := file.Spec.GetSpace().GetSweep(); sw != nil && file.doc.size > 0 {
				space, err := sharding.NewSpace(sw)
				if err != nil || space.Len() != file.doc.size {
					t.Errorf("size %d, space %v", file.doc.size, err)
				}
			}
		}
		lines := strings.Count(string(src), "\n") + strings.Count(string(src), "\r") + 1
		for _, d := range ds {
			if d.Message == "" || d.Line < 0 || d.Line > lines {
				t.Errorf("%+v in a text of %d lines", d, lines)
			}
			if n := utf8.RuneCountInString(d.Source); d.Line > 0 && (d.Column < 1 || d.Column > n+1 || d.Length < 1) {
				t.Errorf("%+v: column beyond the line", d)
			}
			if !utf8.ValidString(d.Format(false)) {
				t.Errorf("%q is not UTF-8", d.Format(false))
			}
		}
	})
}

// FuzzTable holds that no table makes the readers panic.
func FuzzTable(f *testing.F) {
	f.Add([]byte("lr,opt\n1,2\n"), false)
	f.Add([]byte("lr\n\"a\nb\"\n"), false)
	f.Add([]byte(`{"lr": 1, "opt": null}`), true)
	f.Add([]byte("{\"lr\": 1\n}"), true)
	f.Fuzz(func(t *testing.T, text []byte, jsonl bool) {
		name := "t.csv"
		if jsonl {
			name = "t.jsonl"
		}
		points, _, err := readPointsFile(t.Context(), table.Source{Name: name, Data: bytes.NewReader(text), Size: int64(len(text))}, table.Options{})
		if err != nil {
			if err.Error() == "" || !utf8.ValidString(err.Error()) {
				t.Errorf("%q", err)
			}
			return
		}
		if len(points.Cells)%max(len(points.Columns), 1) != 0 {
			t.Errorf("%d cells in rows of %d columns", len(points.Cells), len(points.Columns))
		}
	})
}

// checkRanks holds what the coordinator and the workers rely on.
func checkRanks(t *testing.T, f *File) {
	t.Helper()
	m := f.Spec.MultiNode
	if n := sharding.Ranks(m); n == 0 || n > sharding.MaxRanks || n != f.doc.size || f.Spec.Space != nil {
		t.Errorf("%d ranks, size %d, space %v", n, f.doc.size, f.Spec.Space)
	}
	if m.MainNode >= m.Nodes || m.MinNodes >= m.Nodes && m.MinNodes > 0 || m.MinNodes > 0 && m.MainNode >= m.MinNodes {
		t.Errorf("main node %d of %d to %d", m.MainNode, m.MinNodes, m.Nodes)
	}
	runs := false
	for i := range m.Nodes {
		command, run, only := sharding.RankCommand(f.Spec, i)
		if !only && (len(command) > 0) == (run != "") && !runsImageCommand(f.doc.root) {
			t.Errorf("node %d: command %q and run %q", i, command, run)
		}
		runs = runs || !only && (m.MinNodes == 0 || i < m.MinNodes)
	}
	if !runs {
		t.Error("no node runs anything")
	}
}
