// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestDocuments does what the documents tell a newcomer to do, each in an empty
// folder, and compares what is printed with what they show. Only times differ.
//
// A block whose first line is "# NAME" is a file; of a table, that line is left
// out. In a console block, lines after "$ " are commands and the others their
// output; "&" at the end starts a server, and a line "^C" is an interrupt.
func TestDocuments(t *testing.T) {
	t.Parallel()
	tests := []struct {
		path            string
		files, commands int // at least
	}{
		{"README.md", 5, 2},
		{"docs/one-line.md", 1, 10},
		{"docs/tutorial.md", 11, 31},
		{"docs/search.md", 3, 5},
		{"docs/steering.md", 2, 4},
		{"docs/metric-files.md", 1, 2},
		{"docs/jobfile.md", 4, 6},
		{"docs/warnings.md", 2, 2},
		{"docs/edition.md", 1, 3},
		{"docs/batch-scripts.md", 1, 3},
		{"docs/maps.md", 4, 8},
		{"docs/results.md", 1, 4},
		{"docs/records.md", 2, 4},
		{"docs/outputs.md", 2, 7},
		{"docs/pipelines.md", 2, 3},
		{"docs/notifications.md", 2, 4},
		{"docs/calendars.md", 3, 2},
		{"docs/flows.md", 1, 3},
		{"docs/limits.md", 1, 9},
		{"docs/schedules.md", 1, 4},
		{"docs/repairs.md", 1, 4},
		{"docs/sharing.md", 0, 8},
		{"docs/tokens.md", 0, 4},
		{"docs/troubleshooting.md", 1, 7},
		{"docs/checkpoints.md", 1, 2},
		{"docs/projects.md", 4, 4},
		{"docs/reuse.md", 2, 6},
		{"docs/multi-node.md", 1, 1},
	}
	for _, tt := range tests {
		t.Run(tt.path, func(t *testing.T) {
			t.Parallel()
			r := newReader(t, tt.path)
			for _, b := range readBlocks(t, filepath.Join("../..", tt.path)) {
				r.block(b)
			}
			if tt.commands > 1 && tt.path != "docs/calendars.md" { // a dry run or a preview leaves no state
				r.checkState()
			}
			if r.files < tt.files || r.commands < tt.commands {
				t.Errorf("%s has %d files and %d commands: is it still read right?", tt.path, r.files, r.commands)
			}
		})
	}
}

// checkState wants what is in .volley to be in the listing of docs/storage.md.
func (r *reader) checkState() {
	r.t.Helper()
	var table string
	for _, b := range readBlocks(r.t, "../../docs/storage.md") {
		if b.text[0] == ".volley/" {
			table = strings.Join(b.text, "\n")
		}
	}
	state := os.DirFS(filepath.Join(r.dir, ".volley"))
	seen := 0
	for _, pattern := range []string{"*", "coordinator/*", "coordinator/journal/*", "worker/*"} {
		names, err := fs.Glob(state, pattern)
		if err != nil {
			r.t.Fatal(err)
		}
		for _, name := range names {
			seen++
			if !regexp.MustCompile(`(?m)^ *([A-Za-z]+, )?` + regexp.QuoteMeta(path.Base(name)) + `\b`).MatchString(table) {
				r.t.Errorf("docs/storage.md does not say what .volley/%s is", name)
			}
		}
	}
	if seen < 8 { // without a task there is no worker directory
		r.t.Errorf("%d files in .volley: is the state still there?", seen)
	}
}

var (
	testName = regexp.MustCompile("`((?:Test|Benchmark)[A-Z]\\w*)`")
	testFunc = regexp.MustCompile(`(?m)^func ((?:Test|Benchmark)[A-Z]\w*)\(`)
)

// TestNamedTests wants the tests and benchmarks that documents name to exist:
// a promise that nothing holds any more is worse than none.
//
//test:quick
func TestNamedTests(t *testing.T) {
	t.Parallel()
	have := map[string]bool{}
	err := filepath.WalkDir("../..", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, "_test.go") {
			return err
		}
		text, err := os.ReadFile(file)
		for _, m := range testFunc.FindAllSubmatch(text, -1) {
			have[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"docs/concepts.md", "ARCHITECTURE.md"} {
		text, err := os.ReadFile(filepath.Join("../..", name))
		if err != nil {
			t.Fatal(err)
		}
		named := testName.FindAllSubmatch(text, -1)
		if len(named) == 0 {
			t.Errorf("%s names no test", name)
		}
		for _, m := range named {
			if !have[string(m[1])] {
				t.Errorf("%s names %s, which does not exist", name, m[1])
			}
		}
	}
}
