// SPDX-License-Identifier: Apache-2.0

package gpulib

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// CUDA is a version as NVML counts it: 12040 is 12.4. 0 stands for none.
type CUDA int

// ParseCUDA reads "12.4" or "12.4.127". It returns 0 for other texts.
func ParseCUDA(text string) CUDA {
	parts := append(strings.Split(text, "."), "")
	major, majorErr := strconv.ParseUint(parts[0], 10, 6)
	minor, minorErr := strconv.ParseUint(parts[1], 10, 6)
	if majorErr != nil || minorErr != nil {
		return 0
	}
	return CUDA(1000*major + 10*minor)
}

// smiCUDARE matches both labels: from series 610 on, the first is gone.
var smiCUDARE = lazyregexp.New(`CUDA (?:UMD )?Version *: *(\d[\d.]*)`)

// FindCUDAInSMI returns the driver's version from what nvidia-smi prints without arguments; 0: it names none.
func FindCUDAInSMI(overview string) CUDA {
	if m := smiCUDARE.FindStringSubmatch(overview); m != nil {
		return ParseCUDA(m[1])
	}
	return 0
}

// Major is 12 for 12.4.
func (v CUDA) Major() int { return int(v) / 1000 }

func (v CUDA) String() string { return fmt.Sprintf("%d.%d", v.Major(), int(v)%1000/10) }

// TorchTag is the name of PyTorch's build for this version, such as "cu124".
func (v CUDA) TorchTag() string { return "cu" + strings.ReplaceAll(v.String(), ".", "") }

// Driver describes what a node's GPUs can run. Fields that are not known are 0.
type Driver struct {
	// CUDA is the newest version that the driver supports.
	CUDA CUDA
	// Capability is the compute capability of the GPUs times ten.
	Capability int
}

// The capabilities at which support changes.
const (
	kepler    = 37
	maxwell   = 50
	volta     = 70
	turing    = 75
	hopper    = 90
	blackwell = 100
)

// firstDrivers has the first series of NVIDIA's drivers for each major version of CUDA.
var firstDrivers = map[int]int{11: 450, 12: 525, 13: 580}

// isOlderThan compares major versions, because a driver runs all minor versions of its own.
func (d Driver) isOlderThan(build CUDA) bool { return d.CUDA > 0 && build.Major() > d.CUDA.Major() }

func (d Driver) isBefore(capability int) bool { return d.Capability > 0 && d.Capability < capability }

// supports reports whether that version of CUDA works with the driver, and can compile for the GPUs.
func (d Driver) supports(build CUDA) bool {
	switch {
	case build == 0, d.isOlderThan(build):
		return false
	case d.isBefore(turing):
		return build < 13000
	case d.Capability >= blackwell:
		return build >= 12080
	}
	return d.Capability < hopper || build >= 11080
}
