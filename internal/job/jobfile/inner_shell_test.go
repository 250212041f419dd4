// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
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
			if (tt.reader == "" && err != nil) || (tt.reader != "" && !isRefused) {
				t.Errorf("%s with %q and %s: %v, want a refusal by %q", tt.program, tt.value, space, err, tt.reader)
			}
		}
	}
}
