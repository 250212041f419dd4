// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"os"
	"slices"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func throughSecret(t *testing.T, export string, env ...string) []string {
	packed, err := PackSubmitterEnv(t.Context(), env, export)
	if err == nil {
		env, err = UnpackSubmitterEnv(packed)
	}
	if err != nil {
		t.Fatal(err)
	}
	return env
}

func wantVariables(t *testing.T, env []string, want string) {
	t.Helper()
	for variable := range strings.SplitSeq(want, " ") {
		if name, value, _ := strings.Cut(variable, "="); valueOf(env, name) != value {
			t.Errorf("%s is %q, want %q", name, valueOf(env, name), value)
		}
	}
}

func TestTaskEnv(t *testing.T) {
	t.Parallel()
	submitter := throughSecret(t, "", "BASH_FUNC_module%%=(){\n\xff}", "LR=mine", "CUDA=mine", "VOLLEY_TOKEN=t", "SLURM_MEM_PER_NODE=9", "SLURM_MPI_TYPE=pmix", "CUDA_VISIBLE_DEVICES=3")
	worker := append(MarkInherited(strings.Fields("LR=other KEY=other CUDA=setup SLURM_CONF=c SLURM_JWT=j")),
		strings.Fields("VOLLEY_TASK_ENV=CUDA SCRATCH=site SLURM_JOB_ID=7 SLURM_NTASKS=8 SLURM_STEP_ID=0")...)
	spec := &volleyv1.JobSpec{Sbatch: &volleyv1.Sbatch{OwnAllocation: true, RanksPerNode: 2}, Resources: &volleyv1.Resources{CpuMilli: 6000}}
	wantVariables(t, TaskEnv(spec, submitter, worker, false), "BASH_FUNC_module%%=(){\n\xff} LR=mine CUDA=setup SCRATCH=site SLURM_CONF=c SLURM_JOB_ID=7 SLURM_NTASKS=8 "+
		"SLURM_MPI_TYPE=pmix OMP_NUM_THREADS=3 KEY= SLURM_JWT= VOLLEY_TOKEN= SLURM_MEM_PER_NODE= CUDA_VISIBLE_DEVICES= SLURM_STEP_ID= SLURM_OVERLAP=")
	wantVariables(t, TaskEnv(spec, nil, worker, true), "LR=other KEY=other")
	wantVariables(t, TaskEnv(spec, nil, []string{"KEY=unmarked"}, false), "KEY=")

	spec.Sbatch = &volleyv1.Sbatch{RanksPerNode: 2, OwnJobIds: true, Env: []string{"LR=script"}}
	wantVariables(t, TaskEnv(spec, submitter, worker, false), "LR=script SLURM_JOB_ID= SLURM_NTASKS=2 SLURM_CPUS_PER_TASK=3 SLURM_OVERLAP=1")
}

// It runs the profile of this machine.
//
//test:system
func TestExportOfSomeVariables(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	if err := os.WriteFile(home+"/.profile", []byte("printf Welcome; export SITE=login"), 0o600); err != nil {
		t.Fatal(err)
	}
	wantVariables(t, throughSecret(t, "A,C=3", "HOME="+home, "A=1", "B=2"), "SITE=login A=1 B=")
	wantVariables(t, throughSecret(t, "all,C=3", "HOME="+home, "A=1", "B=2"), "SITE= A=1 B=2")
}

func TestScriptHasTheVariablesOfItsOwnAllocation(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{Sbatch: &volleyv1.Sbatch{OwnAllocation: true, RanksPerNode: 2}, BatchScript: &volleyv1.BatchScript{}}
	got := TaskEnv(spec, []string{"LR=1"}, []string{"SLURM_NTASKS=2", "CUDA_VISIBLE_DEVICES=2,3", "VOLLEY_TOKEN=a"}, false)
	if want := []string{"LR=1", "SLURM_NTASKS=2", "CUDA_VISIBLE_DEVICES=2,3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
