// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestIsScript(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, text string
		want       bool
	}{
		{"job.sbatch", "#!/bin/bash\n#SBATCH -N 1\necho\n", true},
		{"job", "#PBS -l walltime=1:00:00\r\n./x\r\n", true},
		{"train.py", "#!/usr/bin/env python3\n#SBATCH -t 5\nprint(1)\n", true},
		{"plain.sh", "echo\n", true},
		{"plain", "\ufeff#!/bin/bash\necho\n", true},
		{"config.sh", "#!/bin/bash\n#SBATCH -t 5\ncat > c.yaml <<E\nname: x\ncommand: y\nE\n", true},
		{"train.py", "print(1)\n", false},
		{"job.sh", "#!/bin/bash\n#SBATCH -t 5\ncommand: [echo]\n", false},
		{"job.sbatch", "run: |\n  #SBATCH -t 5\n  echo\n", false},
		{"flow.sh", "steps:\n  a: {run: echo}\n", false},
		{"broken.yaml", "#SBATCH -t 5\necho\n", false},
	} {
		dir := tree(t, map[string]string{tt.name: tt.text})
		if got := IsScript(filepath.Join(dir, tt.name)); got != tt.want {
			t.Errorf("%s with %q: %t, want %t", tt.name, tt.text, got, tt.want)
		}
	}
}

func TestReadScript(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"\ufeff#!/bin/sh\r\necho\r\n":    "#!/bin/sh\necho\n",
		"#!/bin/sh\nprintf 'a\r\n'\n":    "printf 'a\r\n'",
		"\xff\xfel\x00s\x00":             "ls",
		"#\x00!\x00":                     "UTF-16",
		"\x7fELF\x00":                    "a program",
		" \n":                            "empty",
		strings.Repeat("echo\n", 300000): "1 MiB",
	} {
		var s Script
		err := s.ReadScript(strings.NewReader(text))
		if got := fmt.Sprint(s.Text, err); !strings.Contains(got, want) {
			t.Errorf("%.30q: %.100q, want %q", text, got, want)
		}
	}
}

// describeScriptJob has a word for each part of a job that a script decides.
func describeScriptJob(l *Loaded) string {
	spec := l.Spec
	r := spec.GetResources()
	words := []string{
		"name=" + spec.GetName(), "queue=" + spec.GetQueue(), fmt.Sprint("size=", l.Size), fmt.Sprint("inPlace=", spec.GetWorkdir() != ""),
		fmt.Sprint("cpu=", r.GetCpuMilli()/1000), fmt.Sprint("MiB=", r.GetMemoryBytes()>>20), fmt.Sprint("gpu=", r.GetGpu()),
		"model=" + r.GetGpuRequest().GetModel(), fmt.Sprint("minutes=", spec.GetTimeoutMs()/60_000),
		fmt.Sprint("nodes=", spec.GetMultiNode().GetNodes()), fmt.Sprint("atOnce=", spec.GetConcurrency()), fmt.Sprint("held=", spec.GetHeld()),
	}
	for _, d := range spec.GetDependsOn() {
		words = append(words, "after="+d.GetJobId())
	}
	for _, secret := range spec.GetSecrets() {
		words = append(words, "secret="+secret.GetName())
	}
	for _, w := range finding.ApplyRules(spec.GetWarningRules(), l.Warnings) {
		words = append(words, "["+w.GetKind()+"]")
	}
	if len(l.UnheededDirectives) > 0 {
		words = append(words, "[unheeded]")
	}
	return " " + strings.Join(append(words, spec.GetBatchScript().GetOptions()...), " ") + " "
}

func TestLoadScript(t *testing.T) {
	t.Parallel()
	laptop := Options{FindMachineSize: func(context.Context, *volleyv1.Resources) *volleyv1.Resources {
		return &volleyv1.Resources{CpuMilli: 4000, MemoryBytes: 8 << 30}
	}}
	hosts := Options{Remote: true, StateDir: "/state"}
	cluster := Options{Remote: true, ListQueues: func(context.Context) []string { return []string{"default", "gpu"} }}
	withOverride := laptop
	withOverride.Set = []string{"resources.cpu=1"}
	for _, tt := range []struct {
		name, directives string
		options          Options
		want, unwanted   string
	}{
		{"defaults", "-J a/b.c", laptop, "name=a-b.c size=1 inPlace=true cpu=1 MiB=0 gpu=0 minutes=0 --job-name=a/b.c", "[unheeded]"},
		{"fits", "-c 4 --mem=8G -t 10", laptop, "cpu=4 MiB=8192 minutes=10", "[script-cut-to-fit]"},
		{"CPUs are cut", "-c 16 -t 10", laptop, "cpu=4 minutes=0 --cpus-per-task=4 --time=10 [script-cut-to-fit]", ""},
		{"memory is cut", "-c 2 --mem-per-cpu=32G -t 10", laptop, "cpu=2 MiB=8192 minutes=0 --mem=8192", "--mem-per-cpu=32G"},
		{"ranks stay", "-n 8 -c 2", laptop, "cpu=4 --ntasks=8 --cpus-per-task=1", ""},
		{"GPUs stay", "-N 2 --gres=gpu:a100:4", laptop, "nodes=0 cpu=2 gpu=8 model= [unheeded]", ""},
		{"override", "-c 16 -t 10", withOverride, "cpu=1 minutes=10 --cpus-per-task=1", "[script-cut-to-fit]"},
		{"site", "-p gpu -A lab", laptop, "queue= [unheeded]", ""},
		{"hosts", "-N 2 --ntasks-per-node=2 -c 16 --gres=gpu:a100:2", hosts, "inPlace=false nodes=2 cpu=32 gpu=2 model=a100", "[script-cut-to-fit]"},
		{"array of two nodes", "-N 2 -a 1-5:2", hosts, "nodes=2 size=3", "[parameter-unused]"},
		{"queue", "-p big,gpu", cluster, "queue=gpu", "[unheeded]"},
		{"no such queue", "-p big", cluster, "queue= [unheeded]", ""},
		{"array", "-a 5,10-30:10%2 --hold", laptop, "size=4 atOnce=2 held=true", ""},
		{"a quoted token", `'--export=HF_TOKEN=x,ALL,HF_TOKEN="a,hf_abcdefgh"'`, laptop, "--export=ALL secret=HF_TOKEN", "hf_abcdefgh"},
		{"a token is a secret", "--export=ALL,SEED=1,HF_TOKEN=hf_abcdefgh", laptop, "--export=ALL,SEED=1 secret=HF_TOKEN", "hf_abcdefgh"},
		{"dependencies", "-d afterok:3:4_7,afterany:10045510", laptop, "after=3 after=4:7 after=5:2", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			o := tt.options
			o.DryRun = true
			o.Script = &Script{Name: "job", Text: "#!/bin/sh\n#SBATCH " + tt.directives + "\necho {index}\n", Options: batchscript.Options{}}
			l, err := LoadScript(t.Context(), o)
			if err != nil {
				t.Fatal(err)
			}
			got := describeScriptJob(l)
			for word := range strings.FieldsSeq(tt.want) {
				if !strings.Contains(got, " "+word+" ") {
					t.Errorf("no %s in%s", word, got)
				}
			}
			if tt.unwanted != "" && strings.Contains(got, tt.unwanted) {
				t.Errorf("%s in%s", tt.unwanted, got)
			}
		})
	}
}
