// SPDX-License-Identifier: Apache-2.0

package gpulib

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	torchCUDARE     = lazyregexp.New(`(?m)^cuda\b[^=\n]*= *(?:None|['"]([\d.]+)['"])`)
	otherVendorRE   = lazyregexp.New(`(?m)^(hip|xpu)\b[^=\n]*= *['"]\d`)
	tensorFlowCPURE = lazyregexp.New(`is_cuda_build['"][,:] *False`)
	tensorFlowAMDRE = lazyregexp.New(`is_rocm_build['"][,:] *True`)
)

// Obstacle is why an installed library cannot use a GPU.
type Obstacle struct {
	// Text has the cause and the remedy; empty: none was found.
	Text string
	// IsCertain is false if the node may have what the installation lacks.
	IsCertain bool
}

// FindObstacle examines an installed library.
func FindObstacle(lib Library, driver Driver) Obstacle {
	site := filepath.Dir(lib.Dir)
	switch filepath.Base(lib.Dir) {
	case "torch":
		return findTorchObstacle(site, driver)
	case "jax":
		return findJAXObstacle(site, driver)
	case "tensorflow":
		return findTensorFlowObstacle(site)
	}
	return Obstacle{}
}

// ReadTorchCUDA returns the version for which the PyTorch in site was built, or 0 for the CPU. It reports false if there
// is no PyTorch, or one for the GPUs of another maker.
func ReadTorchCUDA(site string) (CUDA, bool) {
	text := readSmallFile(site + "/torch/version.py")
	m := torchCUDARE.FindStringSubmatch(text)
	if m == nil || otherVendorRE.MatchString(text) {
		return 0, false
	}
	return ParseCUDA(m[1]), true
}

func findTorchObstacle(site string, driver Driver) Obstacle {
	build, isKnown := ReadTorchCUDA(site)
	switch {
	case !isKnown, driver.CanRun(build):
		return Obstacle{}
	case build == 0:
		return Obstacle{"its PyTorch is a build for the CPU, so install one for CUDA", true}
	case driver.isOlderThan(build):
		return Obstacle{fmt.Sprintf("its PyTorch needs CUDA %s and the driver has %s, so install a build for CUDA %d", build, driver.CUDA, driver.CUDA.Major()), true}
	}
	return Obstacle{Text: fmt.Sprintf("its PyTorch is for CUDA %s, which does not support this model of GPU, so install another build", build)}
}

func findJAXObstacle(site string, driver Driver) Obstacle {
	major := cmp.Or(driver.CUDA.Major(), 12)
	if !fileExists(site+"/jaxlib") || fileExists(site+"/jaxlib/cuda") { // older releases have CUDA within jaxlib
		return Obstacle{}
	}
	for plugin := 11; plugin <= major; plugin++ {
		if fileExists(fmt.Sprintf("%s/jax_plugins/xla_cuda%d", site, plugin)) {
			return Obstacle{}
		}
	}
	return Obstacle{fmt.Sprintf("its JAX has no plugin for the driver's CUDA, so install `jax[cuda%d]`", major), driver.CUDA > 0}
}

func findTensorFlowObstacle(site string) Obstacle {
	switch info := readSmallFile(site + "/tensorflow/python/platform/build_info.py"); {
	case tensorFlowAMDRE.MatchString(info):
	case tensorFlowCPURE.MatchString(info):
		return Obstacle{"its TensorFlow is a build for the CPU, so install `tensorflow[and-cuda]`", true}
	case fileExists(site+"/tensorflow") && !fileExists(site+"/nvidia/cudnn"):
		return Obstacle{Text: "its TensorFlow came without CUDA's libraries, so install `tensorflow[and-cuda]`"}
	}
	return Obstacle{}
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// readSmallFile returns the beginning of a regular file, and nothing for anything else.
func readSmallFile(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, 16<<10))
	return string(text)
}
