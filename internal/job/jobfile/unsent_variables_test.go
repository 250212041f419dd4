// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func optionsWithShell(variables string) Options {
	environ := strings.Fields(variables)
	return Options{environ: environ, Getenv: func(name string) (string, bool) {
		for _, v := range environ {
			if value, ok := strings.CutPrefix(v, name+"="); ok {
				return value, true
			}
		}
		return "", false
	}}
}

// checkProgramWarnings loads a job beside train.py. Its warnings must contain want, or be none if that is empty.
func checkProgramWarnings(t *testing.T, job, program, want string, o Options) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "train.py"), []byte(program), 0o644); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, w := range loadIn(t, dir, job, o).Warnings {
		fmt.Fprintf(&got, "%s; %s\n", w.Text, w.Remedy)
	}
	if !strings.Contains(got.String(), want) || want == "" && got.Len() > 0 || strings.Contains(got.String(), "hidden") {
		t.Errorf("%s with %q: got %q, want %q", job, program, got.String(), want)
	}
}

func TestUnsentVariablesAreNamed(t *testing.T) {
	t.Parallel()
	o := optionsWithShell("SPLIT=hidden HF_HOME=hidden HF_TOKEN=hidden WANDB_MODE=hidden PYTORCH_VERSION=2 TF_VAR_region=hidden TERM=dumb")
	o.Set = []string{"shellEnv=false"}
	const python, split = "command: [python3, train.py]", "`passEnv: [SPLIT]`"
	for _, tt := range []struct{ job, program, want string }{
		{python, "import tensorflow", ""},
		{python, `os.environ.get("SPLIT", "debug")`, "SPLIT (read by train.py)"},
		{python + "\nworkdir: .", "os.getenv(\r\n  'SPLIT')", split},
		{python, "NAME = 'SPLIT'\nprint(os.environ[NAME])", split},
		{python, "SPLIT=os.getenv('SPLIT')", split},
		{python, "if 'SPLIT' not in os.environ:\n  os.environ['SPLIT'] = 'a'", split},
		{python, "os.environ['SPLIT'] = 'a'\nos.getenv('SPLIT')", ""},
		{python, "# os.getenv('SPLIT')\nSPLIT = os.getenv('SPLIT_2'), os.getenv('TERM')", ""},
		{python + "\npassEnv: [SP*]", "os.getenv('SPLIT')", ""},
		{python, "import os, datasets", "`passEnv: [HF_HOME]` and `secrets: [HF_TOKEN]`"},
		{python, "from transformers import Trainer", "[HF_HOME, WANDB_MODE]"},
		{python, "from lightning.pytorch.loggers import WandbLogger", "[WANDB_MODE]"},
		{python, "from torchvision import datasets", ""},
		{"run: WANDB_MODE=offline python3 train.py", "import wandb", ""},
		{"run: python3 -m timm.train", "", "[HF_HOME]"},
		{"command: [python3, train.py, 'data=${oc.env:SPLIT}']", "", split},
		{"run: SPLIT=${SPLIT:-debug}; echo $SPLIT", "", split},
		{"run: SPLIT=a; echo $SPLIT", "", ""},
		{"run: python3 train.py .volley-function/", "import wandb\nos.getenv('SPLIT')", "`passEnv: [SPLIT, WANDB_MODE]`"},
		{"run: python3 train.py .volley-function/", "import wandb\nos.getenv('WANDB_MODE')", "WANDB_MODE (read by train.py)"},
		{"run: echo SPLIT datasets", "import wandb", ""},
	} {
		checkProgramWarnings(t, tt.job, tt.program, tt.want, o)
	}
}

// TestPatternsKeepReleasedIdentities: 0.5.0 did not take A_PW for a secret, so its value counts for reuse.
func TestPatternsKeepReleasedIdentities(t *testing.T) {
	t.Parallel()
	spec := loadIn(t, t.TempDir(), "run: a\npassEnv: [A_*]", optionsWithShell("A_PW=1 A_PASS=2")).Spec
	if env := spec.GetEnv(); len(env) != 1 || env[0].GetName() != "A_PW" || len(spec.GetSecrets()) != 1 {
		t.Errorf("the job has the variables %v and the secrets %v", env, spec.GetSecrets())
	}
}

func TestPassEnvPatterns(t *testing.T) {
	t.Parallel()
	o := optionsWithShell("A_Z={z} A_MAX_TOKENS=9 A_API_KEY=k A_URI=db://u:p@h A_SET=no A_SORT_KEY=s A_OWN=o A_VISIBLE_DEVICES=1 B=b")
	const job = "run: a\nshellEnv: false\nenv: {A_SET: x}\nsecrets: [A_OWN]\npassEnv: [A_SORT_KEY, A_*, '*_Z', NONE_*]"
	check := func(spec *volleyv1.JobSpec) {
		t.Helper()
		var got []string
		for _, v := range spec.GetEnv() {
			got = append(got, v.Name+"="+v.Value)
		}
		for _, s := range spec.GetSecrets() {
			got = append(got, s.Name+":"+s.Value)
		}
		const want = "A_SET=x A_SORT_KEY=s A_MAX_TOKENS=9 A_Z={{z}} A_OWN:o A_API_KEY:k A_URI:db://u:p@h"
		if strings.Join(got, " ") != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
	check(loadIn(t, t.TempDir(), job, o).Spec)
	checkProgramWarnings(t, job, "", "`secrets: [A_API_KEY, A_URI]`", o)

	defined, err := LoadDefinition(t.Context(), loadIn(t, t.TempDir(), job, Options{Register: true}).Definition, nil, o)
	if err != nil {
		t.Fatal(err)
	}
	check(defined.Spec)

	if _, err := parse("job.yaml", []byte("run: a\npassEnv: ['*']"), o); !strings.Contains(fmt.Sprint(err), "must be a part of a name") {
		t.Errorf("all variables: %v", err)
	}
}

func TestDroppedFalseIsNamed(t *testing.T) {
	t.Parallel()
	const both, offer = "{params: {use-amp: [true, false]}}", "{args:negatable} passes --no-use-amp"
	for _, tt := range []struct{ placeholder, sweep, program, want string }{
		{"args", both, `p.add_argument("--use-amp", action=BooleanOptionalAction)`, ""},
		{"args", both, `p.add_argument('--use-amp', action='store_true')`, ""},
		{"args", both, `p.add_argument("--use-amp", action="store_true", default=True)`, offer},
		{"args", "{sampler: list, points: [{n: 1, use-amp: false}]}", "", offer},
		{"args", "{params: {use-amp: [true, null]}}", "", ""},
		{"use-amp:argparse", both, "", "{use-amp:explicit} passes --use-amp=False"},
		{"args:negatable", both, "", ""},
		{"args:hydra", both, "", ""},
	} {
		checkProgramWarnings(t, fmt.Sprintf("run: python3 train.py {%s}\nsweep: %s", tt.placeholder, tt.sweep), tt.program, tt.want, optionsWithShell("A=b"))
	}
}
