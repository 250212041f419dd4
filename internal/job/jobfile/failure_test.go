// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"slices"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFailureHint(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{
		SubmitDir: tree(t, map[string]string{"train.py": "", "out1.csv": ""}), Run: "python3 trian.py out2.csv",
		Env: []*volleyv1.EnvVar{{Name: "GIVEN"}}, Secrets: []*volleyv1.Secret{{Name: "GIVEN_KEY"}},
	}
	exported := []string{"SCALE", "DEBUG", "API_KEY", "GIVEN", "GIVEN_KEY", "PYTHONPATH", "LD_LIBRARY_PATH", "PERL5LIB"}
	for _, tt := range []struct{ output, want string }{
		{"KeyError: 'SCALE'", "write `passEnv: [SCALE]`, or `--env SCALE`"},
		{"KeyError: 'API_KEY'", "write `secrets: [API_KEY]`, or `--secret API_KEY`"},
		{"Error: pass api_key, or set the API_KEY environment variable", "secrets: [API_KEY]"},
		{"run.sh: line 3: SCALE: unbound variable", "passEnv: [SCALE]"},
		{"/bin/sh: 1: SCALE: parameter not set", "passEnv: [SCALE]"},
		{"/bin/sh: 1: SCALE: say how large", "passEnv: [SCALE]"},
		{"ModuleNotFoundError: No module named 'u'", "passEnv: [PYTHONPATH]"},
		{"./sim: error while loading shared libraries: libq.so: cannot open shared object file: No such file or directory", "passEnv: [LD_LIBRARY_PATH]"},
		{"Can't locate U.pm in @INC (you may need to install the U module)", "passEnv: [PERL5LIB]"},
		{"Error: Cannot find module 'x'", ""},
		{"KeyError: 'NOWHERE'", ""},
		{"KeyError: 'GIVEN'\nKeyError: 'GIVEN_KEY'", ""},
		{"DEBUG epoch 3\nZeroDivisionError", ""},

		{"/bin/sh: 1: source: not found", "`source` needs bash, but /bin/sh ran it: write `#!/bin/bash` as the first line of `run`"},
		{"/bin/sh: 2: [[: not found", "`[[` needs bash"},
		{"/bin/sh: 1: set: Illegal option -o pipefail", "this script needs bash"},
		{"./a.sh: 4: Bad substitution", "begin the script with `#!/bin/bash`"},
		{"ValueError: invalid literal for int() with base 10: 'GPU-c8e8f737-d038'", "write `gpu: {count: 1, byNumber: true}`"},
		{"ValueError: invalid literal for int() with base 10: 'x'", ""},
		{"/bin/sh: 1: julia: not found", ""},

		{"python3: can't open file '/w/6/0.1/trian.py': [Errno 2] No such file or directory", "trian.py: no such file in " + spec.SubmitDir + ": did you mean train.py?"},
		{"ValueError: out2.csv is too short", ""},
	} {
		got := FailureHint(spec, tt.output, func(name string) bool { return slices.Contains(exported, name) })
		if tt.want == "" && got != "" || !strings.Contains(got, tt.want) {
			t.Errorf("%q\ngot  %q\nwant %q", tt.output, got, tt.want)
		}
	}
}

func TestNotStartedHint(t *testing.T) {
	t.Parallel()
	for program, want := range map[string]string{
		"echo a | wc -l":    "`-- sh -c 'echo a | wc -l'`",
		"./a|./b":           "`-- sh -c './a|./b'`",
		"python3 train.py":  "`-- sh -c 'python3 train.py'`",
		"FOO=1":             "`--env FOO=VALUE`",
		"julia":             "",
		"/opt/my tools/sim": "",
	} {
		got := NotStartedHint(&volleyv1.JobSpec{Command: []string{program, "x"}})
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%q\ngot  %q\nwant %q", program, got, want)
		}
	}
}
