// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestInnerShellsGetNoCode(t *testing.T) {
	t.Parallel()
	const code = "Q&A > notes.txt"
	for _, tt := range []struct {
		program, value string
		// reader is the shell that the refusal names; empty: the job runs.
		reader string
	}{
		{`command: [sh, -c, 'cat {x}']`, code, "sh -c"},
		{`command: [timeout, '5', /bin/bash, -o, pipefail, -lc, --, 'cat {x}']`, "a b", "bash -c"},
		{`command: [xargs, sh, -c, 'cat "{x}"', _]`, "$(date)", "sh -c"},
		{`command: [ssh, -p, '22', host, cat, '{x}']`, code, "ssh"},
		{`command: [flock, lock, -c, 'cat {x}']`, code, "flock"},
		{`run: bash -c 'cat {x}'`, code, "bash -c"},
		{`run: bash -c "cat '{x}'"`, "it's", "bash -c"},
		{`run: bash -c cat\ {x}`, "*", "bash -c"},
		{`run: a=$($SHELL -c "cat {x:>4}")`, "b", "sh -c"},
		{`run: eval cat {x}`, code, "eval"},
		{`run: eval train {args}`, "a b", "eval"},
		{`run: sudo ssh host -t "cat {x}"`, "~a", "ssh"},
		{`run: sh -c "bash -c 'cat {x}'"`, code, "bash -c"},
		{`run: echo cat {x} | sh`, code, "sh"},
		{"run: |\n  ssh host <<'END'\n  cat {x}\n  END", code, "ssh"},
		{`run: bash -s a <<< "cat {x}"`, code, "bash"},
		{`run: f={x}; g=in/$f; bash -c "cat ${g%.txt}"`, code, "bash -c"},
		{`run: for f in a {x}; do eval "cat $f"; done`, code, "eval"},
		{`run: echo {x} | xargs -I@ sh -c 'cat @'`, code, "sh -c"},
		{`run: echo {x} | xargs -I @ sh -c 'cat @'`, code, "sh -c"},
		{`run: awk 'BEGIN{ system("cat {x}") }'`, code, "the shell of awk"},
		{`run: python3 -u -c 'import os; os.system("cat {x}")'`, code, "the shell of python3"},
		{`command: [python3, -c, 'subprocess.run("cat {x}", shell=True)']`, code, "the shell of python3"},
		{"run: perl -le 'print `cat {x}`'", code, "the shell of perl"},
		{`run: python3 -c "print('{x}')"`, "it's", "python3"},

		{`run: f={x}; bash -c 'cat "$1"' _ "$f"; eval 'cat "$f"'`, code, ""},
		{`run: f={x}; f=a; eval "cat $f"`, code, ""},
		{`run: f={x}; bash -c "cat ${f@Q} '$f'"`, code, ""},
		{`run: echo {x} | xargs -I@ sh -c 'cat "$1"' _ @`, code, ""},
		{`run: python3 -c 'print("{x}"); subprocess.run(["cat", "{x}"])'`, "it's a > b", ""},
		{`run: perl -e 'system("cat", "{x}")'`, code, ""},
		{`command: [sh, -c, 'cat {x} {index}']`, "in/größe_1.txt", ""},
		{`command: [sh, -c, "cat '{x}'"]`, code, ""},
		{`command: [sh, -c, 'cat "$1"', _, '{x}']`, code, ""},
		{`command: [sh, -c, '{x}']`, code, ""},
		{`command: [sh, -c, 'cat {{x}}']`, code, ""},
		{`command: [bash, a.sh, -c, 'a {x}']`, code, ""},
		{`command: [python, a.py, eval, a, '{x}']`, code, ""},
		{`run: ssh -i {x} host date`, code, ""},
		{`run: ssh host "cat $(printf %q {x})"`, code, ""},
		{`run: eval train {x:words}`, "--depth 2", ""},
		{`run: echo sh -c 'cat {x}'`, code, ""},
	} {
		for _, space := range []string{"sweep: {params: {x: [a1b2, " + strconv.Quote(tt.value) + "]}}", "map: {over: d.tsv}"} {
			if strings.Contains(tt.program, "{args}") && strings.HasPrefix(space, "map") {
				continue
			}
			dir := tree(t, files{"job.yaml": tt.program + "\n" + space, "d.tsv": "x\ty\na1b2\t1\n" + tt.value + "\t2\n"})
			l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{})
			if err == nil {
				l.Close()
			}
			isRefused := err != nil && strings.Contains(err.Error(), ": "+tt.reader+" would run the value of")
			isFalselyRefused := tt.reader == "" && err != nil
			if isFalselyRefused || (tt.reader != "" && !isRefused) {
				t.Errorf("%s with %q and %s: %v, want a refusal by %q", tt.program, tt.value, space, err, tt.reader)
			}
		}
	}
}

func TestFilesOfInnerShellsAreSent(t *testing.T) {
	t.Parallel()
	for _, program := range []string{
		`run: bash -c 'python3 ok.py {k}'`,
		`run: timeout 9 bash -lc 'python3 ok.py $1' _ {k}`,
		`run: bash -euo pipefail -c "sh -c 'python3 ok.py {k}'"`,
		`run: eval 'python3 ok.py {k}'`,
		`run: eval python3 ok.py {k}`,
		`command: [sh, -c, 'python3 ok.py {k}']`,
	} {
		dir := tree(t, files{"job.yaml": program + "\nsweep: {params: {k: [1]}}", "ok.py": "import helper", "helper.py": ""})
		var sent []string
		for _, input := range loadJobIn(t, dir, Options{}).Spec.GetInputs() {
			sent = append(sent, input.GetPath())
		}
		if !slices.Contains(sent, "ok.py") || !slices.Contains(sent, "helper.py") {
			t.Errorf("%s: sent %q", program, sent)
		}
	}
}
