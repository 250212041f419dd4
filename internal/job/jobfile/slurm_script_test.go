// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"path/filepath"
	"testing"
)

func TestOnlySlurmScriptsGetVariables(t *testing.T) {
	t.Parallel()
	for job, want := range map[string]string{
		"command: [bash, -e, job.sh]\narray: 3":             "true [SLURM_NTASKS=4 SLURM_ARRAY_TASK_MAX=2]",
		"run: date; bash job.sh\nenv: {SLURM_NTASKS: 2}":    "true [SLURM_NTASKS=2]",
		"run: \"#SBATCH -N 1\\necho\"":                      "true []",
		"command: [bash, job.sh]\narray: 3\ninputs: [a.py]": "true [SLURM_NTASKS=4 SLURM_ARRAY_TASK_MAX=2 SLURM_ARRAY_TASK_COUNT={size}]",
		"command: [sbatch, job.sh]":                         "false []",
		"command: [bash, plain.sh]":                         "false []",
		"command: [bash, job.sh]\nmultiNode: {nodes: 2}":    "false []",
	} {
		dir := tree(t, map[string]string{"job.yaml": job, "job.sh": "#SBATCH -n 4\necho $SLURM_NTASKS $SLURM_ARRAY_TASK_MAX\n", "plain.sh": "echo\n", "a.py": "SLURM_ARRAY_TASK_COUNT, SLURM_PROCID"})
		l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{})
		if err != nil {
			t.Fatal(err)
		}
		var env []string
		for _, v := range l.Spec.GetEnv() {
			env = append(env, v.GetName()+"="+v.GetValue())
		}
		if got := fmt.Sprint(l.Spec.GetSlurmEnv(), env); got != want {
			t.Errorf("%s: %s, want %s", job, got, want)
		}
	}
}
