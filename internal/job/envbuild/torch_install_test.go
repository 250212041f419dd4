// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/testing/wheeltest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	gpuJob     = "run: python3 t.py\nresources: {gpu: 1}"
	showBuilds = "torch; torchvision"
)

// publishTorch writes stand-ins for one build. cuda is as in torch/version.py. "NAME" in dir stands for the package.
func publishTorch(m *machines, dir, tag, cuda string) {
	var requires []string
	if cuda != "None" {
		requires = []string{"scorer"} // for CUDA's libraries
	}
	name, wheel := wheeltest.WheelWith(files{"torch/version.py": "cuda: str = " + cuda}, "torch", "2.9.0"+tag, requires...)
	m.write(m.home, files{strings.ReplaceAll(dir, "NAME", "torch") + "/" + name: wheel})
	name, wheel = wheeltest.Wheel("torchvision", "0.24.0"+tag, "torch==2.9.0"+tag)
	m.write(m.home, files{strings.ReplaceAll(dir, "NAME", "torchvision") + "/" + name: wheel})
}

// newLaptopWithTorch has the build for the CPU in its environment, and in its folder of wheels.
func newLaptopWithTorch(t *testing.T) *machines {
	m := newMachines(t)
	site := m.makeVenv()
	m.write(site, wheeltest.Files("", "torch", "2.9.0+cpu"))
	m.write(site, wheeltest.Files("", "torchvision", "0.24.0+cpu"))
	publishTorch(m, "wheels", "+cpu", "None")
	return m
}

func provideForDriver(m *machines, job string, cuda gpulib.CUDA) *Environment {
	m.Helper()
	r := m.request(job)
	r.Driver.CUDA = cuda
	r.OnUnfitTorch = func(err error) { m.Log(err) }
	return m.provide(r)
}

//test:system
func TestTorchFitsTheDriver(t *testing.T) {
	m := newLaptopWithTorch(t)
	m.giveNodeUv()
	publishTorch(m, "wheels", "+cu126", "'12.6'")
	publishTorch(m, "wheels", "+cu130", "'13.0'")
	m.wantOutput(provideForDriver(m, gpuJob, 12080), showBuilds, "2.9.0+cu126 0.24.0+cu126")
	m.wantOutput(provideForDriver(m, "run: .venv/bin/python t.py\nresources: {gpu: 1}", 12080), "torch", "2.9.0+cu126")
	m.wantOutput(provideForDriver(m, "run: python3 t.py", 12080), "torch", "2.9.0+cpu")

	m.write(m.node, files{"bin/nvidia-smi": "#!/bin/sh\necho '| KMD Version: 610.43   CUDA UMD Version: 13.3 |'"})
	r := m.request(gpuJob)
	r.Env = append(r.Env, "PATH="+m.node+"/bin:"+systemPath)
	m.wantOutput(m.provide(r), showBuilds, "2.9.0+cu130 0.24.0+cu130")
}

//test:system
func TestTorchFitsWithPip(t *testing.T) {
	m := newLaptopWithTorch(t)
	publishTorch(m, "wheels", "+cu126", "'12.6'")
	m.wantOutput(provideForDriver(m, gpuJob, 12060), showBuilds, "2.9.0+cu126 0.24.0+cu126")
}

//test:system
func TestTorchOfRequirementsFromMirror(t *testing.T) {
	m := newMachines(t)
	m.giveNodeUv()
	publishTorch(m, "whl/cpu/NAME", "+cpu", "None")
	publishTorch(m, "whl/cu126/NAME", "+cu126", "'12.6'")
	name, wheel := wheeltest.Wheel("scorer", "2")
	mirror := httptest.NewServer(http.FileServer(http.Dir(m.home)))
	defer mirror.Close()
	m.write(m.home, files{
		"simple/scorer/" + name: wheel, "project/any.txt": "torchvision", "project/pinned.txt": "torch==2.9.0+cpu",
		".config/pip/pip.conf": "[global]\nindex-url = " + mirror.URL + "/simple\nextra-index-url = " + mirror.URL + "/whl/cpu",
	})
	m.wantOutput(provideForDriver(m, gpuJob+"\nenvironment: any.txt", 12080), showBuilds+"; scorer", "2.9.0+cu126 0.24.0+cu126 2")
	m.wantOutput(provideForDriver(m, gpuJob+"\nenvironment: pinned.txt", 12080), "torch", "2.9.0+cpu")

	mirror.Close()
	r := m.request(gpuJob + "\nenvironment: any.txt")
	r.Env = append(r.Env, "UV_HTTP_RETRIES=0")
	r.Driver.CUDA = 13000
	var failure error
	r.OnUnfitTorch = func(err error) { failure = err }
	m.wantOutput(m.provide(r), "torch", "2.9.0+cpu")
	if failure == nil || !unreachableRE.MatchString(failure.Error()) {
		t.Errorf("got %v, want an unreachable index", failure)
	}
}

//test:system
func TestTorchOfPyPIOnlyIfItFits(t *testing.T) {
	m := newLaptopWithTorch(t)
	m.giveNodeUv()
	publishTorch(m, "wheels", "", "'12.8'")
	m.wantOutput(provideForDriver(m, gpuJob, 12040), showBuilds, "2.9.0 0.24.0")

	// That build lacks Pascal, and the indexes have no other. No build of any release is sought for CUDA 10.
	for driver, want := range map[gpulib.Driver]int{{CUDA: 12040, Capability: 61}: 1, {CUDA: 10020}: 0} {
		searches := 0
		for range 2 {
			r := m.request(gpuJob)
			r.Driver = driver
			r.OnUnfitTorch = func(err error) {
				searches++
				if !errors.Is(err, errNoSuchBuild) {
					t.Error(err)
				}
			}
			m.wantOutput(m.provide(r), showBuilds, "2.9.0+cpu 0.24.0+cpu")
		}
		if searches != want {
			t.Errorf("%v: %d searches, want %d", driver, searches, want)
		}
	}
}

//test:system
func TestTorchBuildThatPyTorchHasNotPublished(t *testing.T) {
	m := newLaptopWithTorch(t)
	m.giveNodeUv()
	publishTorch(m, "wheels", "+cu118", "'11.8'")
	m.wantOutput(provideForDriver(m, gpuJob, 11080), showBuilds, "2.9.0+cu118 0.24.0+cu118")
}

func TestOnlyOwnIndexesAreAskedForUnpublishedBuilds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		line     string
		settings pyenv.Settings
		want     bool
	}{
		{line: "torch"},
		{line: "--find-links wheels", want: true},
		{line: "torch", settings: pyenv.Settings{"UV_INDEX": "https://index.invalid/simple"}, want: true},
	} {
		b := &builder{
			Request:  &Request{Driver: gpulib.Driver{CUDA: 12080}, HasOtherUser: true, torch: &torchRelease{number: 216}},
			lists:    &volleyv1.PackageLists{Requirements: []string{c.line}},
			settings: c.settings,
		}
		if got := listTorchBuildsToSeek(b); (len(got) > 0) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestIsTorchPinned(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		line, platform, project, tag, backend string
		want                                  bool
	}{
		{line: "torch==2.9.0"},
		{line: "torchmetrics==1+local"},
		{line: "torch==2.9.0+cpu", platform: "linux/amd64"},
		{line: "torch", backend: "auto"},
		{project: "project"},
		{line: "Torch == 2.9.0+cpu", want: true},
		{line: "torch===2.9.0", want: true},
		{line: "torch==2.9.0 --hash=sha256:00", want: true},
		{line: "--extra-index-url https://index.invalid/whl/cu130", want: true},
		{platform: "linux/amd64", backend: "cpu", want: true},
		{project: "project", tag: "cpu", want: true},
	} {
		recipe := &volleyv1.EnvironmentRecipe{Platform: c.platform, UvProject: c.project, Packages: &volleyv1.PackageLists{Requirements: []string{c.line}}}
		if isTorchPinned(&torchRelease{tag: c.tag}, recipe, pyenv.Settings{"UV_TORCH_BACKEND": c.backend}) != c.want {
			t.Errorf("wrong for %+v", c)
		}
	}
}

func TestListedTorch(t *testing.T) {
	t.Parallel()
	for lines, want := range map[string]string{
		"torch==2.9.0+cpu": "0.0", "torch==2.9.0+cu126": "12.6", "nvidia-cuda-runtime==13.0.96 torch==2.11.0": "13.0",
		"torch==2.9.0": "", "torch==2.9.0+rocm6.4": "", "torchvision==1+cpu": "",
	} {
		got := ""
		if release := listedTorch(&volleyv1.EnvironmentRecipe{Platform: "any", Packages: &volleyv1.PackageLists{Requirements: strings.Fields(lines)}}); release != nil {
			got = release.cuda.String()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}
