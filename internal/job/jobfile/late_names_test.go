// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/binding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// loadLastStep loads a flow whose second step has these keys.
func loadLastStep(t *testing.T, keys string, o Options) (step *Loaded, diagnostics string) {
	t.Helper()
	dir := tree(t, map[string]string{
		"job.yaml":    "steps:\n  search: {run: 'true'}\n  final: {after: search, " + keys + "}\n",
		"conf/a.yaml": "", "day.sh": "echo $VOLLEY_DAY", "2027-01-03.csv": "day,first name\nmon,ann\n",
	})
	l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), o)
	if err != nil {
		return nil, err.Error()
	}
	t.Cleanup(l.Close)
	for _, w := range l.Warnings {
		diagnostics += w.Text + "; " + w.Remedy
	}
	return l.Steps[1], diagnostics
}

func TestLateNamesAreChecked(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]string{
		`run: "echo {day} {day:%Y} {search.rate:.3f} {args.rate} {{day}}"`:                                    "",
		`run: "true", array: 2, outputs: {files: [a], to: "o/{day}/{index}"}, results: {to: "r/{search.id}"}`: "",
		`run: "cat {records} {day}", map: {over: "in/{day}/*", shard: {rows: 5}}`:                             "",
		`run: "true", array: 2, outputs: {files: [a], to: "o/{day}"}`:                                         "would both write",
		`run: "echo {serach.rate}"`:                         "did you mean {search.rate}?",
		`run: "echo {day-1}"`:                               datesHint,
		`run: "echo {day-1:%Y%m%d}"`:                        datesHint,
		`run: "echo {day-1m}"`:                              datesHint,
		`run: "echo {day - 1d}"`:                            datesHint,
		`run: "echo {day.monthend:%d}"`:                     datesHint,
		`run: "echo {yesterday}"`:                           datesHint,
		`run: "echo {yesterday:%F}"`:                        datesHint,
		`run: "echo {{ ds }}"`:                              datesHint,
		`run: "echo {day-1d} {day.time:%H} {day:.d}"`:       "",
		`run: "echo {day:%H}"`:                              "job.yaml:3:",
		`run: "echo {search.rate:x3}"`:                      "cannot have the format",
		`run: "#!/usr/bin/python3\nprint({search.rate})"`:   "give it to a variable",
		`run: "echo {city}", map: {over: "2027-01-03.csv"}`: "{city} is not defined",
	} {
		if _, got := loadLastStep(t, keys, Options{}); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %s; want %q", keys, got, want)
		}
	}
}

func TestValuesFromOutsideAreNoLateNames(t *testing.T) {
	t.Parallel()
	const text = "{day} {day:%Y} {search.rate}"
	step, diagnostics := loadLastStep(t, `run: "echo Ref::p", passEnv: [V]`, Options{
		Params: []string{"p=" + text}, Env: []string{"E=" + text}, Getenv: func(string) (string, bool) { return text, true },
	})
	if step == nil {
		t.Fatal(diagnostics)
	}
	if names := binding.Names(step.Spec, "search"); len(names) > 0 || len(step.Spec.GetEnv()) != 2 {
		t.Errorf("%v uses %v", step.Spec, names)
	}
}

func TestStepGetsFilesThatAValueMayName(t *testing.T) {
	t.Parallel()
	step, _ := loadLastStep(t, `run: "cat conf/{search.model}.yaml"`, Options{})
	if !slices.Contains(names(step), "conf/a.yaml") {
		t.Errorf("the inputs are %v", names(step))
	}
}

func TestDayCountsForAStepThatReadsIt(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]bool{
		`run: "true"`: false, `run: "echo $VOLLEY_DAY"`: true, `run: "sh day.sh"`: true, `run: "sh day.sh", map: {over: "conf/*"}`: false,
	} {
		if step, _ := loadLastStep(t, keys, Options{}); step.Spec.GetProvenance().GetDayCounts() != want {
			t.Errorf("%s: want %v", keys, want)
		}
	}
}

func TestColumnsThatComeLateWinButNotInValues(t *testing.T) {
	t.Parallel()
	step, _ := loadLastStep(t, `command: [echo, "{day}", "{first name}", "{search.x}"], map: {over: "{day}.csv"}`, Options{})
	values := binding.DayValues("2027-01-03")
	values["search.x"] = &volleyv1.Value{Kind: &volleyv1.Value_StringValue{StringValue: "{first name}"}}
	spec, err := binding.Bind(step.Spec, values, "search", "final")
	if err != nil {
		t.Fatal(err)
	}
	onWorker := &Loaded{Spec: spec}
	defer onWorker.Close()
	_, err = ReadRecords(t.Context(), onWorker, "")
	if want := []string{"echo", "{day}", "{first_name}", "{first name}"}; err != nil || !slices.Equal(spec.GetCommand(), want) {
		t.Errorf("%q, %v; want %q", spec.GetCommand(), err, want)
	}
}

func TestScheduledMapNoticesAFileThatComesLater(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]bool{"cat model.pt": true, "sh label.sh": true, "python3 label.py": true, "echo model": false} {
		dir := tree(t, map[string]string{
			"job.yaml": "schedule: '0 2 * * *'\nworkdir: .\nsteps:\n  label: {map: {over: '*.txt'}, run: '" + command + " {path}'}\n",
			"a.txt":    "a", "label.sh": "cat model.pt", "label.py": "open('model.pt').read()",
		})
		l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(l.Close)
		watched := l.Steps[0].Spec.GetProvenance().GetWatched()
		if slices.ContainsFunc(watched, func(w *volleyv1.WatchedPath) bool { return strings.HasPrefix(w.GetPath(), "model") }) != want {
			t.Errorf("%s watches %v; want the model: %v", command, watched, want)
		}
	}
}
