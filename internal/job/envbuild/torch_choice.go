// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	// torchVersionRE matches a line for one of the packages whose builds must match: its name, version and build.
	torchVersionRE = lazyregexp.New(`^(torch(?:vision|audio)?)==([\w.]+)(?:\+([\w.]+))?$`)
	// torchPinRE matches a line that a user has written to get one build.
	torchPinRE    = lazyregexp.New(`(?i)^torch(vision|audio)?(\[.*\])? *(===|==[^;]*\+|==.*--hash)|^-.*/(cpu|cu\d+)(/\S*)?$`)
	cudaTagRE     = lazyregexp.New(`^cu(\d+)(\d)$`)
	cudaRuntimeRE = lazyregexp.New(`(?m)^nvidia-cuda-runtime(?:-cu\d+)?==([\d.]+)`)
)

// torchRelease is the PyTorch of an environment.
type torchRelease struct {
	// versions has torch and its companions without their builds, as in "torch==2.9.0".
	versions []string
	number   gpulib.TorchRelease
	// tag is the build of torch, such as "cpu". PyPI's has none.
	tag string
	// cuda is 0 in a build for the CPU.
	cuda gpulib.CUDA
}

func (r *torchRelease) fits(d gpulib.Driver) bool { return gpulib.CanRunTorch(d, r.number, r.cuda) }

// parseTorchRelease returns nil if the lines have no version of torch.
func parseTorchRelease(lines []string) *torchRelease {
	var release torchRelease
	hasTorch := false
	for _, line := range lines {
		m := torchVersionRE.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		release.versions = append(release.versions, m[1]+"=="+m[2])
		if m[1] == "torch" {
			hasTorch = true
			release.number = gpulib.ParseTorchRelease(m[2])
			release.tag = m[3]
		}
	}
	if !hasTorch {
		return nil
	}
	return &release
}

// listedTorch returns the PyTorch of the submitter's environment; nil: only a build would show what the node gets.
func listedTorch(recipe *volleyv1.EnvironmentRecipe) *torchRelease {
	lines := recipe.GetPackages().GetRequirements()
	release := parseTorchRelease(lines)
	if release == nil || recipe.GetPlatform() == "" {
		return nil
	}
	tag := cudaTagRE.FindStringSubmatch(release.tag)
	runtime := cudaRuntimeRE.FindStringSubmatch(strings.Join(lines, "\n"))
	switch {
	case release.tag == "cpu":
	case tag != nil:
		release.cuda = gpulib.ParseCUDA(tag[1] + "." + tag[2])
	case release.tag == "" && runtime != nil:
		release.cuda = gpulib.ParseCUDA(runtime[1])
	default:
		return nil
	}
	return release
}

// installedTorch returns the PyTorch of a built environment; nil: none has come from an index of pip.
func installedTorch(env string) *torchRelease {
	var lines []string
	var site string
	folders, _ := filepath.Glob(env + "/lib/python*/site-packages/torch*.dist-info")
	for _, folder := range folders {
		if _, err := os.Stat(folder + "/direct_url.json"); err != nil {
			site = filepath.Dir(folder)
			lines = append(lines, strings.Replace(strings.TrimSuffix(filepath.Base(folder), ".dist-info"), "-", "==", 1))
		}
	}
	release := parseTorchRelease(lines)
	ofConda, _ := filepath.Glob(env + "/conda-meta/pytorch-[0-9]*")
	if release == nil || len(ofConda) > 0 {
		return nil
	}
	cuda, isKnown := gpulib.ReadTorchCUDA(site)
	if !isKnown && release.tag != "cpu" {
		return nil
	}
	release.cuda = cuda
	return release
}

// isTorchPinned reports whether the user has asked for that build. What is merely installed on a laptop is no request.
func isTorchPinned(release *torchRelease, recipe *volleyv1.EnvironmentRecipe, settings pyenv.Settings) bool {
	isSent := func(file *volleyv1.EnvironmentFile) bool { return strings.HasPrefix(file.GetPath(), "site/torch/") }
	switch {
	case cmp.Or(settings["UV_TORCH_BACKEND"], "auto") != "auto", slices.ContainsFunc(recipe.GetFiles(), isSent):
		return true
	case recipe.GetUvProject() != "":
		return release.tag != "" // the project names the index of that build
	case recipe.GetPlatform() != "":
		return false
	}
	return slices.ContainsFunc(slices.Concat(recipe.GetPackages().GetRequirements(), recipe.GetPackages().GetConstraints()), torchPinRE.MatchString)
}

// AskNvidiaSMI is for a worker that only counts its GPUs. It returns 0 if the node has no driver.
func AskNvidiaSMI(ctx context.Context, env []string) gpulib.CUDA {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	smi := exec.CommandContext(ctx, pyenv.FindProgram(pyenv.Variables(env)["PATH"], "nvidia-smi"))
	smi.WaitDelay = time.Second
	output, _ := smi.Output()
	return gpulib.FindCUDAInSMI(string(output))
}
