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

func TestListTorchBuilds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		driver        Driver
		version, want string
	}{
		{Driver{12040, 80}, "2.9.0", "[12.6 12.8 12.9]"},
		{Driver{12040, 80}, "2.5.1", "[12.4 12.1 11.8]"},
		{Driver{12080, 61}, "2.8.0", "[12.6]"},
		{Driver{13000, 70}, "2.10.0", "[12.8 12.6]"},
		{Driver{13000, 70}, "2.11.0", "[12.6]"},
		{Driver{12080, 120}, "2.13.0", "[12.9]"},
		{Driver{12080, 80}, "2.15.0", "[]"},
		{Driver{13000, 80}, "2.16.0", "[13.0 13.2]"},
		{Driver{12060, 70}, "2.99.0", "[12.6 12.4 12.1 11.8 11.7 12.8 12.9]"},
		{Driver{13010, 120}, "2.16.0.dev1", "[13.1 13.0 12.9 12.8 13.2]"},
		{Driver{10020, 0}, "2.9.0", "[]"},
	} {
		if got := fmt.Sprint(ListTorchBuilds(c.driver, ParseTorchRelease(c.version))); got != c.want {
			t.Errorf("%v: got %s", c, got)
		}
	}
}

func TestListPossibleTorchBuilds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		driver        Driver
		version, want string
	}{
		{Driver{12040, 80}, "2.16.0", "[12.4 12.1 11.8 11.7 12.6 12.8 12.9]"},
		{Driver{13000, 70}, "2.11.0", "[12.6 12.4 12.1 11.8 11.7]"}, // its cu128 and cu129 lack Volta
		{Driver{10020, 0}, "2.9.0", "[]"},
	} {
		if got := fmt.Sprint(ListPossibleTorchBuilds(c.driver, ParseTorchRelease(c.version))); got != c.want {
			t.Errorf("%v: got %s", c, got)
		}
	}
}

func TestTorchObstacleNamesWhatFits(t *testing.T) {
	t.Parallel()
	const orDriver13 = ", or a driver for CUDA 13 (580 or later)"
	for _, c := range []struct {
		driver              Driver
		version, cuda, want string
	}{
		{Driver{12040, 80}, "2.16.0+cu132", "'13.2'", "install `torch<2.15` in the build cu126" + orDriver13},
		{Driver{12040, 80}, "2.16.0+cpu", "None", "install `torch<2.15` in the build cu126" + orDriver13},
		{Driver{13000, 70}, "2.16.0+cu132", "'13.2'", "install `torch<2.15` in the build cu126"},
		{Driver{12020, 70}, "2.15.0+cu130", "'13.0'", "install `torch<2.15` in the build cu126"},
		{Driver{12080, 120}, "2.14.0+cu130", "'13.0'", "install `torch<2.12` in the build cu128" + orDriver13},
		{Driver{12080, 120}, "2.5.1+cu124", "'12.4'", "install `torch>=2.7,<2.12` in the build cu128"},
		{Driver{13000, 100}, "2.5.1+cu124", "'12.4'", "install `torch>=2.7`"},
		{Driver{11040, 80}, "2.9.0+cu128", "'12.8'", "install `torch<2.8` in the build cu118, or a driver for CUDA 12 (525 or later)"},
		{Driver{10020, 30}, "2.9.0+cu128", "'12.8'", "use another node"},
		{Driver{12080, 61}, "2.8.0+cu128", "'12.8'", "install the build cu126"},
		{Driver{12080, 70}, "2.11.0+cu128", "'12.8'", "install the build cu126"},
		{Driver{12080, 70}, "2.10.0+cu128", "'12.8'", ""},
		{Driver{12080, 61}, "2.8.0", "'12.8'", ""}, // of conda
		{Driver{12080, 61}, "2.99.0+cu128", "'12.8'", ""},
		{Driver{12080, 80}, "2.99.0+cu134", "'13.4'", "install `torch<2.15` in the build cu126" + orDriver13},
	} {
		dir := t.TempDir() + "/torch"
		text := "__version__ = '" + c.version + "'\ncuda: Optional[str] = " + c.cuda
		if err := cmp.Or(os.Mkdir(dir, 0o755), os.WriteFile(dir+"/version.py", []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
		got := FindObstacle(OfPackage(dir), c.driver)
		if _, remedy, _ := strings.Cut(got.Text, ", so "); remedy != c.want || got.IsCertain != (c.want != "") {
			t.Errorf("%v: got %v", c, got)
		}
	}
}

func TestFindCUDAInSMI(t *testing.T) {
	t.Parallel()
	for overview, want := range map[string]CUDA{
		"| Driver Version: 550.54   CUDA Version: 12.4 |": 12040, "| KMD Version: 610.43   CUDA UMD Version: 13.3 |": 13030,
		"| Driver Version: 550.54   CUDA Version: N/A |": 0, "": 0,
	} {
		if got := FindCUDAInSMI(overview); got != want {
			t.Errorf("%q: got %s", overview, got)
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
