// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newTestScript(t *testing.T, options, ofPool string) Script {
	t.Helper()
	values, err := ParseValues(strings.Fields(options))
	if err != nil {
		t.Fatal(err)
	}
	provider := &volleyv1.Provider{Kind: &volleyv1.Provider_Slurm{Slurm: &volleyv1.PilotProvider{Options: strings.Fields(ofPool)}}}
	return Script{Options: values, Timeout: time.Duration(ParseTime(values["--time"])) * time.Second, Pool: &volleyv1.Pool{Provider: provider}}
}

func TestScriptPlan(t *testing.T) {
	t.Parallel()
	named := func(s *Script) { s.IsNamed = true }
	for _, tt := range []struct {
		name, options, ofPool string
		change                func(*Script)
		want                  string // CPUs, GPUs and timeout of a task, and the options for sbatch
	}{
		{"nothing is added", "", "", nil, "1 0 0s []"},
		{
			"the site's options pass", "-p gpu -A lab --constraint=a|b --gres=gpu:a100:2 --mem=4G --no-requeue -t 1:30:00", "", nil,
			"1 2 1h30m0s [--account=lab --constraint=a|b --gres=gpu:a100:2 --mem=4G --no-requeue --partition=gpu --time=1:30:00]",
		},
		{"ours do not", "-a 1-9 -J x -o %j.out --dependency=afterok:1 --hold --begin=noon --signal=USR1 --mail-type=END --export=NONE", "", nil, "1 0 0s []"},
		{"ranks", "-N 2 -n 3 -c 2", "", nil, "2 0 0s [--cpus-per-task=2 --nodes=2 --ntasks=3]"},
		{"GPUs of one rank", "-G 2", "", nil, "1 2 0s [--gpus=2]"},
		{"GPUs that may be spread", "-n 8 --gpus-per-task=1", "", nil, "8 0 0s [--gpus-per-task=1 --ntasks=8]"},
		{"--on wins", "-p long -t 60 --mem=1G", "-p short -t 5 --mem-per-cpu=9", nil, "1 0 5m0s [--mem-per-cpu=9 --partition=short --time=5]"},
		{"so do its flags", "-t 60", "", func(s *Script) { s.Pool.Provider.MaxRuntimeMs = 600_000 }, "1 0 10m0s [--time=10]"},
		{"another timeout", "-t 60", "", func(s *Script) { s.Timeout = 90 * time.Second }, "1 0 1m30s [--time=2]"},
		{
			"other resources", "-n 2 -c 1 --mem-per-cpu=1G", "", func(s *Script) { s.Resources = &volleyv1.Resources{CpuMilli: 8000, MemoryBytes: 1 << 30} },
			"8 0 0s [--cpus-per-task=4 --mem=1024 --ntasks=2]",
		},
		{"a named pool has defaults", "-p long", "-p short -A lab -t 10 -c 8 -N 2", named, "1 0 10m0s [--account=lab --partition=long --time=10]"},
		{"and no limit", "-t 60", "-t 10", named, "1 0 1h0m0s [--time=60]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := newTestScript(t, tt.options, tt.ofPool)
			if tt.change != nil {
				tt.change(&s)
			}
			p := NewScriptPlan(s)
			got := fmt.Sprint(p.Resources.GetCpuMilli()/1000, p.Resources.GetGpu(), p.Timeout, p.Pool.GetProvider().GetSlurm().GetOptions())
			if got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

func TestOnlyTheUserBoundsThePoolOfAScript(t *testing.T) {
	t.Parallel()
	s := newTestScript(t, "--array=1-500", "")
	if got := NewScriptPlan(s).Pool.GetScaling().GetMaxMachines(); got < 500 {
		t.Errorf("without --max, the maximum is %d", got)
	}
	s.Pool.Scaling = &volleyv1.Scaling{MinMachines: 1, MaxMachines: new(uint32(3))}
	if got := NewScriptPlan(s).Pool.GetScaling(); got.GetMaxMachines() != 3 || got.GetMinMachines() != 0 {
		t.Errorf("with --min 1 --max 3: %v", got)
	}
}
