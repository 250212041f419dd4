// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

type imported []string

func (dirs imported) NewGPULibraries() []string { return dirs }

func newGPUJob() *Job {
	return NewJob(1, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1}}, Node{})
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func TestWhenRunningTasksAreNamed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		activity gpu.Activity
		mapped   string
		// In seconds. 0: never.
		loadsUntil, namedAt int
		want                string
	}{
		"at work":           {activity: gpu.Activity{Held: 1, Used: 1, HasComputed: true}},
		"not measured":      {},
		"unused":            {activity: gpu.Activity{Held: 1}, namedAt: 20, want: "not seen to load"},
		"after loading":     {activity: gpu.Activity{Held: 1}, mapped: "cupy", loadsUntil: 100, namedAt: 120, want: "loads CuPy"},
		"endless loading":   {activity: gpu.Activity{Held: 1}, loadsUntil: 999, namedAt: 300, want: "unused"},
		"build for the CPU": {activity: gpu.Activity{Held: 1}, mapped: "torch", loadsUntil: 999, namedAt: 10, want: "build for the CPU"},
		"one of four":       {activity: gpu.Activity{Held: 4, Used: 1, HasComputed: true}, namedAt: 60, want: "1 of its 4"},
		"only memory":       {activity: gpu.Activity{Held: 1, Used: 1}, namedAt: 120, want: "holds GPU memory"},
	} {
		proc := t.TempDir()
		writeFile(t, proc+"/7/stat", "7 (python) S"+strings.Repeat(" 1", 30))
		writeFile(t, proc+"/7/maps", "1-2 r-xp 0 08:01 5   /site-packages/"+c.mapped+"/a.so\n")
		writeFile(t, proc+"/7/root/site-packages/torch/version.py", "cuda = None")
		inspector := NewInspector(proc)
		task := Task{Job: newGPUJob(), PID: 7, Activity: c.activity, Imports: imported{}}
		var namedAt int
		var text string
		for second := 0; second < 400 && namedAt == 0; second += 10 {
			writeFile(t, proc+"/7/io", fmt.Sprintf("rchar: %d\nwchar: 0\n", min(second, c.loadsUntil)<<20))
			task.Activity.Age = time.Duration(second) * time.Second
			for _, w := range inspector.Inspect([]Task{task}, time.Unix(int64(second), 0)) {
				namedAt = second
				text = w.GetText()
			}
		}
		if namedAt != c.namedAt || !strings.Contains(text, c.want) {
			t.Errorf("%s: got %q after %d s, want %q after %d s", name, text, namedAt, c.want, c.namedAt)
		}
	}
}

func TestShortTasksCountTogether(t *testing.T) {
	t.Parallel()
	job := newGPUJob()
	unused := gpu.Activity{Age: 3 * time.Second, Held: 1}
	used := gpu.Activity{Age: time.Second, Held: 1, Used: 1, HasComputed: true}
	for i, step := range []struct {
		activity gpu.Activity
		isNamed  bool
	}{{unused, false}, {unused, true}, {used, false}, {unused, false}} {
		remark := job.EndTask(Task{Activity: step.activity, Imports: imported{}})
		warnings := NewInspector("").Inspect([]Task{{Job: job}, {Job: job}}, time.Time{})
		if finding.GPUUnused.Is(remark) != step.isNamed || (len(warnings) == 1) != step.isNamed {
			t.Errorf("task %d: got the remark %q and the warnings %v", i, remark, warnings)
		}
	}
}

func TestWhoIsToldOfHiddenGPUs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		spec *volleyv1.JobSpec
		want string
	}{
		{&volleyv1.JobSpec{Run: "python train.py --device cuda"}, "resources: {gpu: 1}"},
		{&volleyv1.JobSpec{Run: "python .volley-function/main.py"}, "pass gpu=1"},
		{&volleyv1.JobSpec{DeclinesGpus: true}, ""},
		{&volleyv1.JobSpec{Run: "CUDA_VISIBLE_DEVICES=0 python train.py"}, ""},
		{&volleyv1.JobSpec{Command: []string{"train", "--device", "cpu"}}, ""},
		{&volleyv1.JobSpec{Env: []*volleyv1.EnvVar{{Name: "JAX_PLATFORMS", Value: "cpu"}}}, ""},
	} {
		got := ""
		if job := NewJob(1, c.spec, Node{HidesGPUs: true}); job != nil {
			got = finding.Sentence(findingtest.WantKind(t, finding.GPUHidden, job.EndTask(Task{Imports: imported{"/site/jax"}})))
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%v: got %q, want %q", c.spec, got, c.want)
		}
		if NewJob(1, c.spec, Node{}) != nil {
			t.Errorf("%v is watched on a node that hides nothing", c.spec)
		}
	}
}

func TestUnmeasuredTasksAreJudgedByTheirLibraries(t *testing.T) {
	t.Parallel()
	for cuda, isNamed := range map[string]bool{"None": true, "'12.6'": false} {
		site := t.TempDir()
		writeFile(t, site+"/torch/version.py", "cuda = "+cuda)
		task := Task{Job: newGPUJob(), PID: 7, IsUnmeasured: true, Imports: imported{site + "/torch"}}
		inspector := NewInspector(t.TempDir())
		atStart := inspector.Inspect([]Task{task}, time.Unix(0, 0))
		later := inspector.Inspect([]Task{task}, time.Unix(0, 0).Add(importTime))
		if len(atStart) > 0 || (len(later) > 0) != isNamed {
			t.Errorf("%s: got %v, and later %v", cuda, atStart, later)
		}
		if remark := task.Job.EndTask(task); finding.GPUUnused.Is(remark) != isNamed {
			t.Errorf("%s: got the remark %q", cuda, remark)
		}
		task.Job.EndTask(Task{Activity: gpu.Activity{Held: 1, Used: 1, HasComputed: true}})
		if remark := task.Job.EndTask(task); remark != nil {
			t.Errorf("%s: got %q after another task has used its GPU", cuda, remark)
		}
	}
}
