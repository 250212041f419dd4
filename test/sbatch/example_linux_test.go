// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"flag"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"github.com/volley-batch/volley/internal/testing/hoststest"
)

var examplePattern = flag.String("examples", "*", "which files of testdata to run, as a pattern without .txtar")

var (
	endsLine    = regexp.MustCompile(`(?m)^# ends: (.*)$`)
	commentLine = regexp.MustCompile(`(?m)^# .*\n`)
	singleCall  = regexp.MustCompile(`^sbatch (\w\S*\.sbatch.*)\n$`)
)

// example is a file of testdata.
type example struct {
	name     string
	commands string
	files    []txtar.File
	// endStates are sorted, and each is there once.
	endStates []string
}

func readExamples(t *testing.T) []example {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("testdata", *examplePattern+".txtar"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no examples match %q: %v", *examplePattern, err)
	}
	var examples []example
	for _, path := range paths {
		archive, err := txtar.ParseFile(path)
		if err != nil {
			t.Fatal(err)
		}
		e := example{
			name:      strings.TrimSuffix(filepath.Base(path), ".txtar"),
			commands:  commentLine.ReplaceAllString(string(archive.Comment), ""),
			files:     archive.Files,
			endStates: []string{"COMPLETED"},
		}
		if match := endsLine.FindSubmatch(archive.Comment); match != nil {
			e.endStates = strings.Fields(string(match[1]))
		}
		examples = append(examples, e)
	}
	return examples
}

// folder is the same on all hosts, so that paths need no replacing.
func (e example) folder() string { return hoststest.Home + "/" + e.name }

func (e example) needsTwoNodes() bool { return strings.HasPrefix(e.name, "two-nodes-") }

// withVolleyRun returns the example with `volley run` in place of sbatch, if it is a single call without options.
func (e example) withVolleyRun() (_ example, ok bool) {
	match := singleCall.FindStringSubmatch(e.commands)
	if match == nil {
		return example{}, false
	}
	e.commands = "volley run --dir ~/.local/state/volley/slurm/.volley " + match[1]
	if len(e.endStates) > 1 || e.endStates[0] != "COMPLETED" {
		e.commands = "! " + e.commands
	}
	return e, true
}
