// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestGPUVariables(t *testing.T) {
	t.Parallel()
	const (
		numbers  = "resources: {gpu: {byNumber: true}}"
		replaces = "replaces the GPUs that each task is given"
		together = "cannot be set together with gpu.byNumber"
	)
	group := func(keys string) string { return "multiNode: {nodes: 2, groups: [{nodes: '1', " + keys + "}]}\n" }
	o := Options{Getenv: func(string) (string, bool) { return "2,3", true }}
	for job, want := range map[string]struct{ warning, err string }{
		"env: {CUDA_VISIBLE_DEVICES: 0}":                                        {warning: replaces},
		"env: {NVIDIA_VISIBLE_DEVICES: all}":                                    {warning: replaces},
		group("env: {CUDA_VISIBLE_DEVICES: 1}"):                                 {warning: replaces},
		"passEnv: [CUDA_VISIBLE_DEVICES]":                                       {warning: "CUDA_VISIBLE_DEVICES=2,3 is about the GPUs of this machine"},
		"env: {CUDA_VISIBLE_DEVICES: '', NVIDIA_VISIBLE_DEVICES: void}":         {},
		"env: {CUDA_DEVICE_ORDER: FASTEST_FIRST}":                               {},
		"env: {CUDA_DEVICE_ORDER: PCI_BUS_ID}\n" + numbers:                      {},
		"env: {CUDA_DEVICE_ORDER: FASTEST_FIRST}\n" + numbers:                   {err: together},
		"passEnv: [CUDA_VISIBLE_DEVICES]\n" + numbers:                           {err: together},
		group(numbers) + "env: {CUDA_VISIBLE_DEVICES: 0}":                       {err: together},
		group("env: {CUDA_VISIBLE_DEVICES: 0}") + numbers:                       {err: together},
		group("env: {CUDA_VISIBLE_DEVICES: ''}, resources: {cpu: 1}") + numbers: {},
	} {
		t.Run(job, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(tree(t, map[string]string{"job.yaml": "command: [/bin/true]\n" + job}), "job.yaml")
			if want.err != "" {
				loadErrors(t, path, o, want.err)
				return
			}
			l, err := Load(t.Context(), path, o)
			if err != nil {
				t.Fatal(err)
			}
			if len(l.Warnings) != min(1, len(want.warning)) || (want.warning != "" && !strings.Contains(l.Warnings[0].Text, want.warning)) {
				t.Errorf("warnings %v, want %q", l.Warnings, want.warning)
			}
			if got := l.Spec.GetResources().GetGpuRequest().GetByNumber(); got != strings.HasSuffix(job, numbers) {
				t.Errorf("by_number is %v", got)
			}
		})
	}
}

func TestMIGInstances(t *testing.T) {
	t.Parallel()
	for count, warnings := range map[string]int{"1": 0, "2": 1} {
		l := loadIn(t, t.TempDir(), "command: [/bin/true]\nresources: {gpu: {mig: 1g.24gb-me, count: "+count+"}}", Options{})
		if l.Spec.GetResources().GetGpuRequest().GetMigProfile() != "1g.24gb-me" || len(l.Warnings) != warnings {
			t.Errorf("%s: %v, warnings %v", count, l.Spec.GetResources(), l.Warnings)
		}
	}
}
