// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
)

// loadRemedy returns the remedy of the job's warning of a kind, or "".
func loadRemedy(t *testing.T, kind *finding.Kind, job string, set ...string) string {
	t.Helper()
	dir := tree(t, files{"job.yaml": job, "lines.txt": "a\n", "a.wav": ""})
	l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{Set: set})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, w := range l.Warnings {
		if kind.Is(w) {
			return w.GetRemedy()
		}
	}
	return ""
}

func TestLoneValueThatSpellsSeveral(t *testing.T) {
	t.Parallel()
	const job = "run: echo {a}\nsweep:\n  params:\n    a: "
	for value, want := range map[string]string{
		"adam,sgd": "[adam, sgd]", "1, 2,3": "[1, 2, 3]", "0.1 0.01": "[0.1, 0.01]", "choice(a,b)": "[a, b]",
		"1..5": "{int: [1, 5]}", "1-5": "{int: [1, 5]}", "1:5": "{int: [1, 5]}", "int(1,5)": "{int: [1, 5]}",
		"range(1,5)": "{range: [1, 5]}", "range(5)": "{range: [0, 5]}", "log(1e-5,1e-1)": "{log: [1e-5, 1e-1], steps: 5}",
		"0.1..0.5": "{float: [0.1, 0.5], steps: 5}", "uniform(0, 1)": "{float: [0, 1], steps: 5}",
	} {
		if got := loadRemedy(t, finding.ValueNotSwept, job+value); !strings.HasPrefix(got, "write "+want+" to") {
			t.Errorf("%s: got %q, want %s", value, got, want)
		}
		for _, meant := range []string{want, `"` + value + `"`, "\n      - " + value} {
			if got := loadRemedy(t, finding.ValueNotSwept, job+meant); got != "" {
				t.Errorf("%s: got %q", meant, got)
			}
		}
	}
	for _, value := range []string{"adam", "2027-01-02", "2027-12", "01-05", "12:30", "16:9", "1e-5", "cuda:0", "../a", "1.2.3", "a cat, sitting"} {
		if got := loadRemedy(t, finding.ValueNotSwept, job+value); got != "" {
			t.Errorf("%s: got %q", value, got)
		}
	}
	const want = `write 'sweep.params.a=[b, c]' to sweep it, or 'sweep.params.a="b,c"' if it is one value`
	if got := loadRemedy(t, finding.ValueNotSwept, job+"1", "sweep.params.a=b,c"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEmptyBracesInAMap(t *testing.T) {
	t.Parallel()
	const overFiles = "map: {over: '*.wav'}\n"
	for job, want := range map[string]string{
		overFiles + `command: [cat, "{}"]`:                           "write {path}",
		overFiles + `run: cat "{}" | wc`:                             "write {path}",
		"map: {over: lines.txt}\nrun: echo {}":                       "write {line}",
		overFiles + `command: [find, "{path}", -exec, cat, "{}", +]`: "",
		overFiles + `run: cat {path} | xargs -I {} echo {}`:          "",
		overFiles + `run: echo '{}' > {stem}.json`:                   "",
		overFiles + `run: python3 -c 'a = {}; print(a)' {path}`:      "",
		"array: 2\nrun: echo {}":                                     "",
	} {
		if got := loadRemedy(t, finding.PlaceholderNotReplaced, job); got != want {
			t.Errorf("%s: got %q, want %q", job, got, want)
		}
	}
}
