// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
)

const nightlyJob = "command: [echo, '{day}']\nschedule: {at: '02:00', zone: UTC}\n"

// loadJobText loads a job file in a new folder, beside a file table.csv.
func loadJobText(t *testing.T, text string, o Options) (*Job, error) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string]string{"job.yaml": text, "table.csv": "a\n1\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o.File = filepath.Join(dir, "job.yaml")
	job, err := new(Loader).Load(t.Context(), o)
	if err == nil {
		t.Cleanup(func() { job.Close() })
	}
	return job, err
}

func mustLoadJob(t *testing.T, text string, o Options) *Job {
	t.Helper()
	job, err := loadJobText(t, text, o)
	if err != nil {
		t.Fatal(err)
	}
	return job
}

func TestLoadRefusesOptionsThatDoNotFit(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		text, want string
		options    Options
	}{
		{"run: echo", "for a job file with `steps`", Options{Steps: client.StepChoice{Only: []string{"a"}}}},
		{"run: echo", "--day is for", Options{Options: jobfile.Options{Day: "2026-03-02"}}},
		{nightlyJob, "--day", Options{Options: jobfile.Options{Day: "2026-02-30"}}},
	} {
		if _, err := loadJobText(t, tt.text, tt.options); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q: got %v, want %q", tt.text, err, tt.want)
		}
	}
}

func TestLoadBindsDayUnlessStored(t *testing.T) {
	t.Parallel()
	for want, o := range map[string]Options{"2026-03-02": {Options: jobfile.Options{Day: "2026-03-02"}}, "{day}": {Stored: true}} {
		if got := mustLoadJob(t, nightlyJob, o).Spec.GetCommand()[1]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLoadDecidesOnReuse(t *testing.T) {
	t.Parallel()
	for i, tt := range []struct {
		keys    string
		options Options
		want    bool
	}{
		{"", Options{}, false},
		{"", Options{Reuse: true}, true},
		{"reuse: false", Options{Reuse: true}, false},
		{"reuse: false", Options{Reuse: true, KeepDone: true}, true},
	} {
		if got := mustLoadJob(t, "run: echo\narray: 2\n"+tt.keys, tt.options).Reuses(); got != tt.want {
			t.Errorf("case %d: reuses: %t", i, got)
		}
	}
}

func TestStaleOutputWarnings(t *testing.T) {
	t.Parallel()
	job := mustLoadJob(t, `run: echo
steps:
  write: {outputs: {files: [table.csv], to: .}}
  check: {after: write}
  read: {after: check, inputs: [table.csv]}
  apart: {inputs: [table.csv]}
`, Options{})
	job.Findings = nil
	warnOfStaleOutputs(job)
	got := findingtest.WantKind(t, finding.StaleOutputRead, job.Findings...)
	if len(job.Findings) != 1 || got.GetStep() != "read" || got.GetText() != "it gets table.csv from before this run, not from write" {
		t.Errorf("got %v", job.Findings)
	}
	findingtest.WantKind(t, finding.StaleOutputRead, job.Spec.GetFlow().GetSteps()[2].GetSpec().GetFindings()...)
}

// Otherwise each of 10,000 job files would list their folder and hash their program again.
func TestJobFilesOfOneFolderShareReads(t *testing.T) {
	t.Parallel()
	write := func(path, text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, sharesReads := range []bool{false, true} {
		loader, folder, otherFolder := Loader{SharesReads: sharesReads}, t.TempDir(), t.TempDir()
		// loadInputs writes a job file, and returns the names of its inputs.
		loadInputs := func(file, argument string) string {
			t.Helper()
			write(file, "command: [sh, main.sh, "+argument+"]\n")
			job, err := loader.Load(t.Context(), Options{File: file})
			if err != nil {
				t.Fatal(err)
			}
			defer job.Close()
			var inputs []string
			for _, input := range job.Spec.GetInputs() {
				inputs = append(inputs, fmt.Sprintf("%s (%d)", input.GetPath(), input.GetSize()))
			}
			return strings.Join(inputs, ", ")
		}
		for _, name := range []string{"main.sh", "a.txt", "b.txt"} {
			write(filepath.Join(folder, name), "x")
			write(filepath.Join(otherFolder, name), "xyz")
		}
		got := []string{loadInputs(filepath.Join(folder, "a.yaml"), "a.txt")}
		write(filepath.Join(folder, "main.sh"), "xy")
		got = append(got, loadInputs(filepath.Join(folder, "b.yaml"), "b.txt"), loadInputs(filepath.Join(otherFolder, "a.yaml"), "a.txt"))

		want := []string{"a.txt (1), main.sh (1)", "b.txt (1), main.sh (2)", "a.txt (3), main.sh (3)"}
		if sharesReads {
			want[1] = "b.txt (1), main.sh (1)"
		}
		if !slices.Equal(got, want) {
			t.Errorf("SharesReads %v: got %q, want %q", sharesReads, got, want)
		}
	}
}
