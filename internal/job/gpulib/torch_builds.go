// SPDX-License-Identifier: Apache-2.0

package gpulib

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// TorchRelease is a release of PyTorch without its patch number: 214 is 2.14. 0 stands for one that is not known.
type TorchRelease int

// torchReleaseRE leaves out nightly builds and NVIDIA's, whose matrix is their own.
var torchReleaseRE = lazyregexp.New(`^(\d\d?)\.(\d\d?)(?:\.\d+)?(?:\+\w+)?$`)

// ParseTorchRelease reads "2.14.1" or "2.14.1+cu126". It returns 0 for other texts.
func ParseTorchRelease(version string) TorchRelease {
	m := torchReleaseRE.FindStringSubmatch(version)
	if m == nil {
		return 0
	}
	major, _ := strconv.Atoi(m[1])
	minor, _ := strconv.Atoi(m[2])
	return TorchRelease(100*major + minor)
}

func (r TorchRelease) String() string { return fmt.Sprintf("%d.%d", r/100, r%100) }

// The releases of which torchBuilds has all builds. Any other may have any build.
const (
	oldestListedTorch TorchRelease = 200
	newestListedTorch TorchRelease = 216
)

// IsListed reports whether it is known which builds the release has.
func (r TorchRelease) IsListed() bool { return r >= oldestListedTorch && r <= newestListedTorch }

// torchBuild is one that some releases have on download.pytorch.org.
type torchBuild struct {
	cuda        CUDA
	first, last TorchRelease
	// oldestGPU is the lowest capability for which it has kernels on linux/amd64.
	oldestGPU int
	// isUnsupported marks a build that is published outside PyTorch's matrix. It is tried, and never recommended.
	isUnsupported bool
}

// torchBuilds is ordered by CUDA. It follows "Release Compatibility Matrix" and "CUDA Support Matrix" in PyTorch's
// RELEASE.md, and its issues 157517, 172352, 178665 and 190385.
var torchBuilds = []torchBuild{
	{cuda: 11070, first: 200, last: 200, oldestGPU: kepler},
	{cuda: 11080, first: 200, last: 207, oldestGPU: kepler},
	{cuda: 12010, first: 201, last: 205, oldestGPU: maxwell},
	{cuda: 12040, first: 204, last: 206, oldestGPU: maxwell},
	{cuda: 12060, first: 206, last: 214, oldestGPU: maxwell},
	{cuda: 12080, first: 207, last: 207, oldestGPU: turing},
	{cuda: 12080, first: 208, last: 210, oldestGPU: volta},
	{cuda: 12080, first: 211, last: 211, oldestGPU: turing},
	{cuda: 12090, first: 208, last: 208, oldestGPU: volta},
	{cuda: 12090, first: 209, last: 213, oldestGPU: turing, isUnsupported: true},
	{cuda: 13000, first: 209, last: 216, oldestGPU: turing},
	{cuda: 13020, first: 212, last: 216, oldestGPU: turing},
}

func (b torchBuild) isOf(release TorchRelease) bool { return release >= b.first && release <= b.last }

func (b torchBuild) fits(d Driver) bool { return d.supports(b.cuda) && !d.isBefore(b.oldestGPU) }

// CanRunTorch reports whether a build of PyTorch can use the GPUs. One that is not listed is judged by its CUDA alone.
func CanRunTorch(d Driver, release TorchRelease, cuda CUDA) bool {
	for _, b := range torchBuilds {
		if b.cuda == cuda && b.isOf(release) {
			return b.fits(d)
		}
	}
	return d.supports(cuda)
}

// ListTorchBuilds returns the builds of a release that are worth seeking, best first: from the driver's own version of
// CUDA downwards, and then the newer ones that it can run.
func ListTorchBuilds(d Driver, release TorchRelease) []CUDA {
	var builds []CUDA
	for _, b := range torchBuilds {
		if b.fits(d) && (b.isOf(release) || !release.IsListed()) {
			builds = append(builds, b.cuda)
		}
	}
	for v := d.CUDA; v >= 13000 && !release.IsListed(); v -= 10 { // any of these may get a build
		if v%1000 < 100 && d.supports(v) {
			builds = append(builds, v)
		}
	}
	slices.Sort(builds)
	builds = slices.Compact(builds)
	newer, _ := slices.BinarySearch(builds, d.CUDA+1)
	slices.Reverse(builds[:newer])
	return builds
}

// ListPossibleTorchBuilds is [ListTorchBuilds] with the builds that PyTorch has not published for the release.
func ListPossibleTorchBuilds(d Driver, release TorchRelease) []CUDA {
	const anyRelease TorchRelease = 0
	return slices.DeleteFunc(ListTorchBuilds(d, anyRelease), func(cuda CUDA) bool { return !CanRunTorch(d, release, cuda) })
}

// AdviseOnTorch says what to install in place of a release that has no build for the GPUs: the nearest releases that
// have one, or a driver.
func AdviseOnTorch(d Driver, release TorchRelease) string {
	var ways []string
	if releases := describeFittingReleases(d, release); releases != "" {
		ways = append(ways, releases)
	}
	for _, b := range torchBuilds {
		newer := Driver{CUDA: b.cuda, Capability: d.Capability}
		if b.isOf(min(release, newestListedTorch)) && d.isOlderThan(b.cuda) && b.fits(newer) {
			ways = append(ways, fmt.Sprintf("a driver for CUDA %d (%d or later)", b.cuda.Major(), firstDrivers[b.cuda.Major()]))
			break
		}
	}
	if len(ways) == 0 {
		return "use another node"
	}
	return "install " + strings.Join(ways, ", or ")
}

// describeFittingReleases returns a requirement such as `torch<2.15`, and the build that its newest release needs.
func describeFittingReleases(d Driver, unfit TorchRelease) string {
	var newest torchBuild
	oldest := newestListedTorch
	for _, b := range torchBuilds {
		if b.isUnsupported || !b.fits(d) {
			continue
		}
		oldest = min(oldest, b.first)
		if b.last > newest.last {
			newest = b
		}
	}
	switch {
	case newest.last == 0:
		return ""
	case unfit >= oldest:
		return fmt.Sprintf("`torch<%s` in the build %s", newest.last+1, newest.cuda.TorchTag())
	case newest.last == newestListedTorch:
		return fmt.Sprintf("`torch>=%s`", oldest)
	}
	return fmt.Sprintf("`torch>=%s,<%s` in the build %s", oldest, newest.last+1, newest.cuda.TorchTag())
}
