// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/job/envbuild"
	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	// namedEnvironmentRE matches the folder of an environment in a command, as in `.venv/bin/python` or `. env/bin/activate`.
	namedEnvironmentRE = lazyregexp.New(`([\w./+-]+)/bin/(?:python|torchrun|activate)`)
	// otherEnvironmentRE matches commands that choose an environment at which only the task arrives.
	otherEnvironmentRE = lazyregexp.New(`\b((conda|mamba|micromamba|pixi|poetry|uv) +(run|activate)|module +load|pip3? +install)\b`)
)

// checkTorch lets the job's watch warn, before the first task, of a PyTorch that cannot use the node's GPUs.
func checkTorch(ctx context.Context, j *Job, prep *Prepared) {
	watch := j.gpuWatch.Load()
	if watch == nil || !gpulib.AsksForGPUs(j.Spec) || j.Spec.GetContainer() != nil {
		return
	}
	var env string
	library := j.Spec.GetGpuLibrary()
	isProvided := prep.environment != nil && prep.environment.Dir != ""
	switch {
	case isProvided && (library == "" || library == "torch"):
		env = prep.environment.Dir
	case library == "torch":
		env = findOwnEnvironment(j.Spec, prep.path)
	}
	if env == "" {
		return
	}
	if files, _ := filepath.Glob(env + "/lib/python*/site-packages/torch/version.py"); len(files) > 0 {
		watch.ExamineTorch(filepath.Dir(files[0]), func() gpulib.CUDA { return envbuild.AskNvidiaSMI(ctx, os.Environ()) })
	}
}

// findOwnEnvironment returns the folder of the Python that tasks with this PATH will run; empty: not known.
func findOwnEnvironment(spec *volleyv1.JobSpec, path string) string {
	command := strings.Join(spec.GetCommand(), " ") + " " + spec.GetRun()
	switch named := namedEnvironmentRE.FindStringSubmatch(command); {
	case otherEnvironmentRE.MatchString(command):
		return ""
	case named != nil && filepath.IsAbs(named[1]):
		return named[1]
	case named != nil:
		return filepath.Join(spec.GetSubmitDir(), named[1])
	}
	if python := pyenv.FindProgram(path, "python3", "python"); python != "" {
		return filepath.Dir(filepath.Dir(python))
	}
	return ""
}
