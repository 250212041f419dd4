// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/envbuild"
	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// installerVariableRE matches the worker's variables that installers get, beside those of tasks.
var installerVariableRE = lazyregexp.New(`^((PIP|UV|MAMBA|XDG|SSL_CERT)_|CONDA|REQUESTS_CA_BUNDLE=|LD_LIBRARY_PATH=|(?i:\w+_proxy=))`)

var errBuildStopped = errors.New("no task waits for the environment")

// provideEnvironment returns the Python environment of a job, which it may have to build; nil: nothing changes for the
// job. The caller releases it.
func provideEnvironment(ctx context.Context, p *preparer, j *Job, worker *workerEnv) (_ *envbuild.Environment, err error) {
	want, cfg := j.Spec.GetEnvironment(), p.cfg
	if want == nil || cfg.UseBaseEnvOfJobs && !want.GetChosen() { // this is the submitter's machine
		return nil, nil
	}
	ctx, stop := context.WithCancelCause(ctx)
	j.stopBuild.Store(&stop)
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		stop(nil)
	}()
	var own Prepared
	if err := own.buildBaseEnv(j, j.Spec, worker); err != nil {
		return nil, err
	}
	r := envbuild.Request{Spec: j.Spec, Cache: cfg.cache, TaskEnv: own.baseEnv, HasOtherUser: cfg.tasksHaveOtherUser(), LeavesUvToTasks: !cfg.Launched}
	r.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return !installerVariableRE.MatchString(v) }), worker.base...)
	r.Env = slices.Concat(loginVariablesFor(j.Spec, worker, nil), r.Env)
	r.Driver = driverOf(cfg.Devices)
	if cfg.slotsHaveOwnUsers() {
		r.Owner = cfg.owners.ownerOf(j).name
	}
	r.Account = cfg.owners.ownerOf(j).accountRightsIn(want.GetInstalled().GetDir())
	if r.HasOtherUser {
		r.Env = append(addProxyVariables(slices.Clone(worker.base), os.Environ()), "HOME=/nonexistent", "PATH="+readablePath(cfg, worker))
	}
	if cfg.Sandbox != nil && !cfg.Sandbox.User.None {
		// The node's Python is tried outside the sandbox, where a job's variables must not reach it.
		r.TaskEnv, r.Sandbox = worker.base, buildSandbox{cfg}.run
	}
	if j.hasSecret(sharding.PackageSettingsSecret) {
		if r.Settings, err = j.awaitCredentials(ctx, sharding.PackageSettingsSecret); err != nil {
			return nil, err
		}
	}
	title := "building the environment of " + want.GetSource()
	step := j.preparation.begin(title, 0)
	defer step.end()
	r.Progress = func(line string) { step.setText(title + ": " + line) }

	r.OnUnfitTorch = func(err error) {
		p.log.Warn("cannot install a build of PyTorch that fits the GPUs", "job", j.ID, "error", err)
	}

	var mu sync.Mutex
	var fetched []*volleyv1.Input
	defer func() { _ = p.stage.Release(fetched) }() // the cleaner removes what stays
	r.Fetch = func(ctx context.Context, in *volleyv1.Input) (string, error) {
		in = proto.CloneOf(in)
		in.Path = filepath.Base(in.GetPath())
		files, err := p.fetchInputs(ctx, []*volleyv1.Input{in}, j)
		if err != nil {
			return "", err
		}
		mu.Lock()
		defer mu.Unlock()
		fetched = append(fetched, in)
		return files[0], nil
	}
	return envbuild.Provide(ctx, r)
}

// readablePath returns the worker's PATH without the folders that are closed to tasks.
func readablePath(cfg *Config, worker *workerEnv) string {
	return strings.Join(slices.DeleteFunc(filepath.SplitList(pyenv.Variables(worker.base)["PATH"]), func(dir string) bool {
		for ; cfg.Sandbox.User.Name == "" && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			if info, err := os.Stat(dir); err != nil || info.Mode()&0o001 == 0 {
				return true
			}
		}
		return false
	}), ":")
}
