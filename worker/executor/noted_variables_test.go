// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/sbatch"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/taskdir"
	"github.com/volley-batch/volley/worker/runner"
)

func TestNotesHaveNoValuesOfALogin(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{LoginEnv: true, Env: []*volleyv1.EnvVar{{Name: "SORT_KEY", Value: "age"}}, Secrets: []*volleyv1.Secret{{Name: "DECLARED"}}}
	worker := &workerEnv{
		base:  []string{"HOME=/home/ann", "CONDA_PREFIX=/conda", "DB_PASS=canary", "GH_PAT=canary", "DB=pg://ann:canary@host"},
		login: []string{"HOME=/home/ann", "CONDA_PREFIX=/conda", "PLAIN=canary", "SORT_KEY=canary", "TWICE=canary-1"},
	}
	p := Prepared{sbatchEnv: sbatch.TaskEnv(spec, []string{"PATH=/venv/bin", "TWICE=canary-2"}, []string{"SLURM_JOB_ID=7"}, false)}
	job := &Job{Spec: spec}
	if err := p.buildBaseEnv(job, spec, worker); err != nil {
		t.Fatal(err)
	}
	env := runner.NewEnvBuilder(append(p.baseEnv, "DECLARED=canary")).Env()
	note := withoutPrivateValues(taskdir.Note{Env: env}, job, p.loginValues)
	if strings.Contains(fmt.Sprint(note), "canary") {
		t.Errorf("the note is %+v", note)
	}

	warnings := note.AddLoginValues([]string{"PLAIN=today", "OTHER=1"})
	for want := range strings.FieldsSeq("PLAIN=today HOME=/home/ann CONDA_PREFIX=/conda PATH=/venv/bin SORT_KEY=age SLURM_JOB_ID=7") {
		if !slices.Contains(note.Env, want) {
			t.Errorf("a shell lacks %s", want)
		}
	}
	if slices.Contains(note.Env, "OTHER=1") || !strings.HasSuffix(warnings.GetText(), ": TWICE") {
		t.Errorf("a shell has %v, and the warnings %q", note.Env, warnings.GetText())
	}
}
