// SPDX-License-Identifier: Apache-2.0

package gpulib

import (
	"fmt"
	"strconv"
	"strings"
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

// The capabilities at which support changes: CUDA 13 needs Turing, and Blackwell needs CUDA 12.8.
const (
	turing    = 75
	blackwell = 100
)

// isOlderThan compares major versions, because a driver runs all minor versions of its own.
func (d Driver) isOlderThan(build CUDA) bool { return d.CUDA > 0 && build.Major() > d.CUDA.Major() }

func (d Driver) isBeforeTuring() bool { return d.Capability > 0 && d.Capability < turing }

// CanRun reports whether a build for that version can use the GPUs.
func (d Driver) CanRun(build CUDA) bool {
	switch {
	case build == 0, d.isOlderThan(build):
		return false
	case d.isBeforeTuring():
		return build < 13000
	}
	return d.Capability < blackwell || build >= 12080
}

// TorchBuilds returns the versions of CUDA for which to seek a build of PyTorch, best first: from the driver's own
// downwards, and then the newer ones that it can run.
func (d Driver) TorchBuilds() []CUDA {
	var all, supported, newer []CUDA
	for v := d.CUDA; v >= 13000; v -= 10 { // any of these may get a build
		if v%1000 < 100 {
			all = append(all, v)
		}
	}
	for _, v := range append(all, 12090, 12080, 12060, 12040, 12010, 11080, 11070) {
		mayLackKernels := d.isBeforeTuring() && v > 12060 // PyTorch drops old GPUs before CUDA does
		switch {
		case mayLackKernels, !d.CanRun(v):
		case v <= d.CUDA:
			supported = append(supported, v)
		default:
			newer = append([]CUDA{v}, newer...)
		}
	}
	return append(supported, newer...)
}
