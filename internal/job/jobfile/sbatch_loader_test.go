// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestScriptOnSlurm(t *testing.T) {
	t.Parallel()
	const script = "command: [bash, job.sbatch]\n"
	shell := map[string]string{"LR": "0.5", "HF_TOKEN": "hidden", "UNREAD": "1", "LOADEDMODULES": "gcc/13"}
	for _, tt := range []struct {
		job, line string
		pool      *SlurmPool
		want      string // workdir, shell option, secrets, variables
		unheeded  string
	}{
		{script, "", &SlurmPool{IsNew: true}, "DIR -l 1 [LOADEDMODULES]", ""},
		{script, "LR=${LR:-1}; echo $HF_TOKEN", &SlurmPool{}, "DIR -l 1 [LOADEDMODULES LR]", ""},
		{script, "#SBATCH -D sub -a 1-2", &SlurmPool{}, "DIR/sub -l 1 [LOADEDMODULES]", "--array"},
		{script + "outputs: [model]", "#SBATCH -D sub", &SlurmPool{}, " -l 1 [LOADEDMODULES]", "--chdir"},
		{script, "python3 sub/train.py", &SlurmPool{}, " -l 1 [LOADEDMODULES]", ""},
		{script, "#SBATCH hetjob", &SlurmPool{IsElsewhere: true}, " -l 0 []", "hetjob"},
		{script + "sbatch: false", "srun a", &SlurmPool{}, "  0 []", ""},
		{script, "srun a", nil, "  0 []", ""},
		{"run: srun a", "", &SlurmPool{}, "DIR  1 [LOADEDMODULES]", ""},
		{"run: srun a\nsbatch: true", "", &SlurmPool{}, "DIR  1 [LOADEDMODULES]", ""},
	} {
		dir := tree(t, map[string]string{"job.yaml": tt.job, "job.sbatch": "#!/bin/bash -l\n#SBATCH -c 2\n" + tt.line + "\n", "sub/train.py": "open('results.json', 'w')"})
		o := Options{
			FindSlurmPool: func(context.Context, string) *SlurmPool { return tt.pool },
			Getenv:        func(name string) (string, bool) { return shell[name], shell[name] != "" },
		}
		for name, value := range shell {
			o.environ = append(o.environ, name+"="+value)
		}
		l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), o)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, v := range l.Spec.GetEnv() {
			names = append(names, strings.TrimPrefix(v.GetName(), "SUBMITTED_"))
		}
		got := fmt.Sprintf("%s %s %d %s", l.Spec.GetWorkdir(), l.Spec.GetSbatch().GetShellOption(), len(l.Spec.GetSecrets()), names)
		unheeded := strings.Join(l.UnheededDirectives, " ")
		if strings.ReplaceAll(got, dir, "DIR") != tt.want || !strings.Contains(unheeded, tt.unheeded) {
			t.Errorf("%q, %q: %q without %s, want %q without %q", tt.job, tt.line, got, unheeded, tt.want, tt.unheeded)
		}
	}
}

func TestIndexesOfAScriptAreNotHeldBackByItsPool(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		keys, script string
		isLifted     bool
	}{
		{"", "-c 1", false},
		{"array: 12", "-c 1", true},
		{"array: 12", "--gres=gpu:1", true},
		{"array: 12", "-n 2", true},
		{"array: 12", "-t 10", false},
	} {
		dir := tree(t, map[string]string{"job.yaml": "command: [bash, job.sbatch]\n" + tt.keys, "job.sbatch": "#SBATCH " + tt.script + "\n"})
		pool := &SlurmPool{Provider: &volleyv1.Provider{}, IsNew: true}
		l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{FindSlurmPool: func(context.Context, string) *SlurmPool { return pool }})
		if err != nil {
			t.Fatal(err)
		}
		if (l.SbatchMachines > 0) != tt.isLifted {
			t.Errorf("%q, %q: at most %d allocations", tt.keys, tt.script, l.SbatchMachines)
		}
	}
}

func TestUnusedArrayIsNamed(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]int{"": 1, "workdir: .": 1, "array: 4": 0, "env: {SLURM_ARRAY_TASK_ID: '2'}": 0} {
		dir := tree(t, map[string]string{"job.yaml": "command: [bash, job.sbatch]\n" + keys, "job.sbatch": "#SBATCH --array=0-3\necho\n"})
		l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if len(l.UnheededDirectives) != want {
			t.Errorf("%q: %v have no effect, want %d", keys, l.UnheededDirectives, want)
		}
	}
}
