// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/sharding"
)

func TestPlaceholdersThatMakeWords(t *testing.T) {
	t.Parallel()
	const sweep = "\nsweep: {params: {a.b: [1, null]}}"
	const oneValue = "\nsweep: {params: {a.b: [1]}}"             // with several, a command that gets none is refused
	for _, tt := range []struct{ file, run, diagnostic string }{ // run is empty if the file is refused
		{file: "run: echo {args}; echo {args:hydra} {a.b:words}" + sweep, run: "echo {args!:argparse}; echo {args!:hydra} {a_b!:words}"},
		{file: "run: echo {args}\nsweep: {sampler: file, file: d.jsonl}", run: "echo {args!:argparse}"},
		{file: "run: echo {x:argparse}\nmap: {over: d.jsonl}", run: "echo {x!:argparse}"},
		{file: "run: echo {args}\nsweep: {params: {args: [a b]}}", run: "echo {args}"},
		{file: "run: echo {{args}} ${args} {a.b}" + sweep, run: "echo {{args}} ${args} {a_b}"},
		{file: `run: "#!/usr/bin/env python3\nf'{args}' # VOLLEY_PARAMS"` + sweep, run: "#!/usr/bin/env python3\nf'{args}' # VOLLEY_PARAMS"},
		{file: "run: echo d={a.b:words}" + oneValue, run: "echo d={a.b:words}", diagnostic: "must stand alone"},
		{file: "run: echo {args:hidra}" + oneValue, run: "echo {args:hidra}", diagnostic: "argparse, hydra and words"},
		{file: "run: echo {amp:argparse}" + oneValue, run: "echo {amp:argparse}", diagnostic: "no placeholder {amp}"},
		{file: `run: echo " {args} "` + sweep, diagnostic: "must stand alone"},
		{file: "run: echo x{args}" + sweep, diagnostic: "must stand alone"},
		{file: "command: [sh, -c, 'echo {args}']" + sweep, diagnostic: "must stand alone"},
		{file: "run: echo\nenv: {A: '{args}'}" + sweep, diagnostic: "must stand alone"},
		{file: "run: echo {args}\narray: 2", diagnostic: "in a job with `sweep`"},
		{file: "run: echo {args}\nsweep: {params: {x: [[-v]]}}", diagnostic: "would take for an option"},
	} {
		l, err := loadText(t, tt.file, Options{})
		if got := firstDiagnostic(l, err); !strings.Contains(got, tt.diagnostic) || (err != nil) != (tt.run == "") {
			t.Errorf("%s: %s, want %q", tt.file, got, tt.diagnostic)
		} else if err == nil && l.Spec.GetRun() != tt.run {
			t.Errorf("%s: runs %s, want %s", tt.file, l.Spec.GetRun(), tt.run)
		}
	}
}

func TestNullAsValue(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		`{params: {x: [null, "null"]}}`:                             `{"x":null}{"x":"null"}`,
		`{params: {x: [null, 1]}, exclude: x == null}`:              `{"x":1}`,
		`{params: {x: [null, a]}, exclude: x != "a"}`:               `{"x":"a"}`,
		`{params: {x: [null, 1, 3]}, exclude: x > 2}`:               `{"x":null}{"x":1}`,
		`{params: {x: [null, 1]}, exclude: "(x ?? 9) > 2"}`:         `{"x":1}`,
		`{sampler: list, points: [{x: 1}, {x: null}]}`:              `{"x":1}{}`,
		`{sampler: list, points: [{x: 1}, {x: null}]} # {x:hydra}`:  `{"x":1}{"x":null}`,
		`{sampler: list, points: [{x: 1, y: null}]} # {args:hydra}`: `{"x":1,"y":null}`,
	} {
		_, words, _ := strings.Cut(file, "#")
		l, err := loadText(t, "run: echo {x}"+words+"\nsweep: "+file, Options{})
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		space, _ := sharding.NewSpace(l.Spec.GetSpace().GetSweep())
		got := ""
		for _, point := range space.Points(0) {
			got += point.String()
		}
		if got != want {
			t.Errorf("%s: %s, want %s", file, got, want)
		}
	}
}
