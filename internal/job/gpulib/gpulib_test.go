// SPDX-License-Identifier: Apache-2.0

package gpulib

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTorchBuilds(t *testing.T) {
	t.Parallel()
	for driver, want := range map[Driver]string{
		{12040, 80}:  "[12.4 12.1 11.8 11.7 12.6 12.8 12.9]",
		{13000, 70}:  "[12.6 12.4 12.1 11.8 11.7]",
		{13010, 120}: "[13.1 13.0 12.9 12.8]",
		{10020, 0}:   "[]",
	} {
		if got := fmt.Sprint(driver.TorchBuilds()); got != want {
			t.Errorf("%v: got %s, want %s", driver, got, want)
		}
	}
}

func TestFindObstacle(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ module, files, content, want string }{
		{"torch", "torch/version.py", "cuda: Optional[str] = None\nhip: Optional[str] = None", "build for the CPU"},
		{"torch", "torch/version.py", "cuda = '13.0'", "needs CUDA 13.0 and the driver has 12.4"},
		{"torch", "torch/version.py", "cuda = '12.8'", ""},
		{"torch", "torch/version.py", "cuda = None\nhip = '6.4'", ""},
		{"torch", "torch/version.py/folder", "", ""},
		{"jax", "jaxlib/a", "", "jax[cuda12]"},
		{"jax", "jaxlib/a jax_plugins/xla_cuda13/a", "", "jax[cuda12]"},
		{"jax", "jaxlib/a jax_plugins/xla_cuda12/a", "", ""},
		{"tensorflow", "tensorflow/python/platform/build_info.py", "[('is_cuda_build', False)]", "build for the CPU"},
		{"tensorflow", "tensorflow/python/platform/build_info.py", "[('is_cuda_build', False), ('is_rocm_build', True)]", ""},
		{"tensorflow", "tensorflow/a", "", "without CUDA's libraries"},
		{"tensorflow", "tensorflow/a nvidia/cudnn/a", "", ""},
		{"tensorflow", "", "", ""},
	} {
		site := t.TempDir()
		for name := range strings.FieldsSeq(c.files) {
			path := filepath.Join(site, name)
			if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(c.content), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		got := FindObstacle(OfPackage(site+"/"+c.module), Driver{CUDA: 12040}).Text
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%v: got %q", c, got)
		}
	}
}

func TestOfMappedFile(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"/v/site-packages/torch/lib/libc10.so": "PyTorch", "/v/dist-packages/jaxlib/_jax.so": "JAX", "/lib/libcublas.so.12": "CUDA",
		"/v/site-packages/nvidia/cublas/lib/libcublas.so.12": "", "/lib/libcuda.so.1": "", "/home/torch/a.so": "", "": "",
	} {
		if got := OfMappedFile(file).Name; got != want {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
}

func TestHookKnowsAllLibraries(t *testing.T) {
	t.Parallel()
	hook := readSmallFile("../../../worker/internal/taskreads/volley_reads_hook.py")
	for module := range names {
		if !strings.Contains(hook, `"`+module+`"`) {
			t.Errorf("GPU_LIBRARIES lacks %s", module)
		}
	}
}
