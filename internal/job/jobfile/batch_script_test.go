// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/shell"
)

// TestOfferedIndexes gives the flags that are offered for a script to a command, as a shell would.
func TestOfferedIndexes(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		"#SBATCH --array=1-3,7-8":                                 "[1 2 3 7 8]",
		"#SBATCH -a 5":                                            "[5]",
		"#SBATCH -N1 -a7,1-6:4,5%2 # -a 1-9":                      "[1 5 7]",
		"#SBATCH --array 1-2\r\n#SBATCH --array='3-9:3'\r":        "[3 6 9]",
		"#SBATCH -a 2-3\n##SBATCH -a 1-9\necho\n#SBATCH -a 1-100": "[2 3]",
		"#SBATCH --array=1-1000,2001-4000:2":                      "2000 from 1 to 3999",
		"#PBS -t 1,4-5":                                           "[1 4 5]",
		"echo\n#$ -cwd -t 2-6:2":                                  "[2 4 6]",
		`#BSUB -J "a b[1-2,9]%2"`:                                 "[1 2 9]",
		"#SBATCH --array=1-$N":                                    "none",
		"#SBATCH --array=9-1":                                     "none",
	} {
		_, hint := describeOtherFile("job", []byte(script+"\n"), nil, "")
		got := "none"
		if _, line, ok := strings.Cut(hint, "`volley run "); ok {
			line, _, _ = strings.Cut(line, "-- ")
			words, err := shell.Fields(line, nil)
			if err != nil {
				t.Fatal(err)
			}
			var o Options
			for i := 0; i < len(words); i += 2 {
				if words[i] == "--set" {
					o.Set = append(o.Set, words[i+1])
				}
			}
			l, err := LoadCommand(t.Context(), []string{"echo", "{i}"}, false, o)
			if err != nil {
				t.Fatal(err)
			}
			indexes := lastWords(t, l.Spec)
			if got = fmt.Sprint(indexes); len(indexes) > 100 {
				got = fmt.Sprint(len(indexes), " from ", indexes[0], " to ", indexes[len(indexes)-1])
			}
		}
		if got != want {
			t.Errorf("%q: %s, want %s: %s", script, got, want, hint)
		}
	}
}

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
