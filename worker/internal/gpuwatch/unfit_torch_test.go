// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"cmp"
	"os"
	"testing"

	"github.com/volley-batch/volley/internal/job/gpulib"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

func TestUnfitTorchIsTakenBack(t *testing.T) {
	t.Parallel()
	installTorch := func(cuda string) string {
		dir := t.TempDir() + "/torch"
		if err := cmp.Or(os.Mkdir(dir, 0o755), os.WriteFile(dir+"/version.py", []byte("cuda = '"+cuda+"'"), 0o644)); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	for name, c := range map[string]struct {
		happen func(*Job)
		stays  bool
	}{
		"a task imports it":       {func(j *Job) { j.addLibrary(gpulib.OfPackage(installTorch("13.0"))) }, true},
		"a task imports another":  {func(j *Job) { j.addLibrary(gpulib.OfPackage(installTorch("12.6"))) }, false},
		"a task has used its GPU": {func(j *Job) { j.noteActivity(gpu.Activity{Held: 1, Used: 1}) }, false},
	} {
		j := NewJob(1, &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 1}}, Node{})
		j.ExamineTorch(installTorch("13.0"), func() gpulib.CUDA { return 12040 })
		if j.UnfitTorch() == nil {
			t.Fatal("no warning before the first task")
		}
		c.happen(j)
		if stays := j.UnfitTorch() != nil; stays != c.stays {
			t.Errorf("%s: the warning stays: %v", name, stays)
		}
	}
}
