// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"fmt"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPlan(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		script, options string
		change          func(*Job)
		want            string // CPUs and GPUs of a task, the options for its pool, and what is unusual
	}{
		{"-p long --time=5:00:00 -c4 -J x -a 1-9", "", nil, "4 0 [--cpus-per-task=4 --partition=long --time=5:00:00]"},
		{"-plong # -c 4\r\n##SBATCH -c 3\r\n\r\n#SBATCH\t-C 'a|b' --comment=\"a b\"\r\necho\n#SBATCH -c 2", "", nil, "0 0 [--comment=a b --partition=long -Ca|b]"},
		{"--part=long -t 9 --mem=1G --gres=gpu:a100:2", "-p short --time-min=5 --mem-per-cpu=9 -G 1", nil, "0 1 []"},
		{"-t 9", "", func(j *Job) { j.Pool.MaxRuntimeMs = 600_000 }, "0 0 []"},
		{"-t 0:30 -o %j.out --mail-type=END", "", nil, "0 0 [--time=2] ignores[--output --mail-type]"},
		{"-c 2 --mem=1G --gres=gpu:a100:1", "", nil, "2 1 [--cpus-per-task=2 --gres=gpu:a100:1 --mem=1G]"},
		{"-c 2 --mem=1G", "-c 8", nil, "2 0 [--mem-per-cpu=512]"},
		{"--mem=1G", "", nil, "0 0 [--mem-per-cpu=1024]"},
		{"-c 4", "-c 2", nil, "2 0 []"},
		{"-c 2 --mem=1G", "", func(j *Job) { j.Resources = &volleyv1.Resources{CpuMilli: 3000, MemoryBytes: 2 << 30} }, "3 0 []"},
		{"-n 1", "", func(j *Job) { j.Resources = &volleyv1.Resources{CpuMilli: 3000} }, "3 0 [--cpus-per-task=3 --ntasks=1]"},
		{"--mem=1G", "", func(j *Job) { j.HasManyTasks = false }, "0 0 [--cpus-per-task=1 --mem=1G] own"},
		{"-N 2 --ntasks-per-node=2 -c 3", "", nil, "6 0 [--cpus-per-task=3 --nodes=2 --ntasks-per-node=2] own"},
		{"-c 1\nmkdir $SLURM_JOB_ID", "", nil, "1 0 [--cpus-per-task=1] own"},
		{"-c 1\nmkdir $SLURM_JOB_ID", "-c 8", nil, "1 0 [] numbered"},
		{"-c 1\nsrun mkdir $SLURM_JOBID", "-c 8", nil, "8 0 [] own"},
		{"-c 1\nsrun mkdir $SLURM_JOBID", "", func(j *Job) { j.OwnsPool = false }, "1 0 [] same-id"},
		{"-n 2 -p long", "", func(j *Job) { j.OwnsPool = false }, "2 0 [] ignores[--partition]"},
	} {
		j := Job{Text: "\ufeff#!/bin/bash\n#SBATCH " + tt.script, HasManyTasks: true, OwnsPool: true}
		j.Pool = &volleyv1.Provider{Kind: &volleyv1.Provider_Slurm{Slurm: &volleyv1.PilotProvider{Options: strings.Fields(tt.options)}}}
		var err error
		if j.Directives, err = ParseDirectives(j.Text); err != nil {
			t.Fatal(err)
		}
		if tt.change != nil {
			tt.change(&j)
		}
		p := NewPlan(j)
		got := fmt.Sprint(p.Resources.GetCpuMilli()/1000, p.Resources.GetGpu(), p.PoolOptions)
		for word, holds := range map[string]bool{
			" own": p.Sbatch.GetOwnAllocation(), " numbered": p.Sbatch.GetOwnJobIds(), " same-id": p.SharesJobID, fmt.Sprint(" ignores", p.Ignored): len(p.Ignored) > 0,
		} {
			if holds {
				got += word
			}
		}
		if got != tt.want {
			t.Errorf("%q with %q: %s, want %s", tt.script, tt.options, got, tt.want)
		}
	}
}
