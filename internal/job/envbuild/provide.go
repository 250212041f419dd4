// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	"github.com/volley-batch/volley/internal/text/secretvar"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// cacheKind is that of environments and of the sources of editable packages.
const cacheKind = "envs"

// Sandbox calls build, whose commands may write to dir if start starts them. Afterwards all tasks can read dir, and none can write there.
type Sandbox func(dir string, build func(start func(*exec.Cmd) error) error) error

// Request asks for the environment of a job.
type Request struct {
	Spec *volleyv1.JobSpec
	// Settings is the value of sharding.PackageSettingsSecret, if the job has it.
	Settings string
	Cache    *hostcache.Cache
	// Fetch returns the path of a blob, or of an unpacked archive. It must stay until Provide returns. Calls overlap.
	Fetch func(context.Context, *volleyv1.Input) (string, error)
	// Progress gets the installers' lines. It may be nil.
	Progress func(line string)
	// Env has the node's variables for installers, and TaskEnv those with which its own Python is tried. Default: those of this process.
	Env, TaskEnv []string
	// Sandbox is nil if tasks have none. HasOtherUser says that their user is not that of this process.
	Sandbox      Sandbox
	HasOtherUser bool
	// Account, unless nil, is that other user, with whose rights the submitter's environment is looked for.
	Account *filerights.Rights
	// Owner, unless empty, is the only user whose jobs get this build: packages run code, and one recipe need not always bring the same.
	Owner string
	// LeavesUvToTasks says that `uv run` makes its own environment, if the node has uv.
	LeavesUvToTasks bool
	// Driver describes the node's GPUs. If it is zero, nvidia-smi is asked where that matters.
	Driver gpulib.Driver
	// OnUnfitTorch is told why a job keeps a PyTorch that cannot use those GPUs. It may be nil.
	OnUnfitTorch func(error)

	// torch, unless nil, is to be installed in the build that fits Driver.
	torch *torchRelease
}

// Provide returns the environment for the tasks of a job; nil: they run as they would without one.
func Provide(ctx context.Context, r Request) (*Environment, error) {
	want := r.Spec.GetEnvironment()
	if want == nil {
		return nil, nil
	}
	if r.Env == nil {
		r.Env = os.Environ()
	}
	if r.TaskEnv == nil {
		r.TaskEnv = r.Env
	}
	env, reason, mayDoWithout := &Environment{spec: want}, "", false
	var lacking string
	if !want.GetChosen() {
		lacking, mayDoWithout = r.findLacking(ctx)
	}
	getsCopy := want.GetInstalled().GetNamed() && r.Spec.GetWorkdir() == ""
	if want.GetChosen() || lacking != "" || getsCopy {
		if fitting := provideFittingTorch(ctx, r, listedTorch(want.GetRecipe())); fitting != nil {
			return fitting, nil
		}
	}
	if !want.GetChosen() {
		switch {
		case lacking == "" && !want.GetInstalled().GetNamed() && want.GetInstalled() != nil && !r.canRunInstalled():
			return env, nil
		case lacking == "":
			return nil, nil
		case r.seesInstalled():
			env.Dir = want.GetInstalled().GetDir()
			return env, nil
		}
		reason = ", which lacks " + lacking
	}
	err := r.acquire(ctx, env)
	if err == nil {
		if fitting := provideFittingTorch(ctx, r, installedTorch(env.Dir)); fitting != nil {
			env.Release()
			return fitting, nil
		}
		env.activation = readActivation(env.entry.Path, &r)
		return env, nil
	}
	env.Release()
	err = fmt.Errorf("cannot build the environment of %s on the node%s: %w", want.GetSource(), reason, err)
	if want.GetInstalled() != nil && unavailableRE.MatchString(err.Error()) {
		err = fmt.Errorf("%w; put its index into pip.conf, or list only what the job needs in `environment: requirements.txt`", err)
	}
	if mayDoWithout && ctx.Err() == nil {
		return &Environment{spec: want, BuildError: err}, nil
	}
	return nil, err
}

// findLacking names what tasks would miss if nothing were provided; empty: nothing.
func (r *Request) findLacking(ctx context.Context) (lacking string, mayDoWithout bool) {
	want, variables := r.Spec.GetEnvironment(), pyenv.Variables(r.TaskEnv)
	installed, path := want.GetInstalled(), variables["PATH"]
	if installed.GetNamed() {
		for _, in := range r.Spec.GetInputs() { // a copy imports editable packages from the submitter's paths
			if file := in.GetExternal(); len(want.GetSources()) > 0 && strings.HasSuffix(file, ".py") {
				if _, err := os.Stat(file); err != nil {
					return file, false
				}
			}
		}
		if r.Spec.GetWorkdir() != "" || r.canRunInstalled() {
			return "", false
		}
		return cmp.Or(installed.GetBasePython(), installed.GetDir()), false
	}
	for _, text := range installed.GetSpellings() {
		home := variables["HOME"]
		if pyenv.FindProgram(strings.NewReplacer("~", home, "$HOME", home, "${HOME}", home).Replace(text)+"/bin", "python") == "" {
			return text, false
		}
	}
	python := ""
	for _, program := range want.GetPrograms() {
		found := pyenv.FindProgram(path, program)
		if want.GetSamePython() { // as the script of a function looks for it
			found = pyenv.FindProgram(path, program, "python"+want.GetRecipe().GetPython(), "python3")
		}
		if found == "" && len(installed.GetSpellings()) == 0 {
			return program, false
		}
		if strings.HasPrefix(filepath.Base(found), "python") {
			python = cmp.Or(python, found)
		}
	}
	if want.GetRecipe().GetProvidesUv() && want.GetRecipe().GetUvProject() != "" && !r.LeavesUvToTasks {
		return "its packages", true
	}
	modules := slices.Concat(want.GetModules(), want.GetLateModules())
	python = cmp.Or(python, pyenv.FindProgram(path, "python3"))
	isJobsChoice := !slices.Contains(filepath.SplitList(path), filepath.Dir(python))
	if len(installed.GetSpellings()) > 0 || len(modules) == 0 && !want.GetSamePython() || isJobsChoice && (r.Sandbox != nil || r.seesInstalled()) {
		return "", false
	}
	searchPath := ""
	for _, v := range r.Spec.GetEnv() {
		if v.GetName() == "PYTHONPATH" {
			searchPath = v.GetValue()
		}
	}
	own, err := pyenv.Probe(ctx, python, "/", r.TaskEnv, searchPath, modules...)
	switch {
	case err != nil:
		return "", false // tasks tell what is wrong with it
	case want.GetSamePython() && own.Version != want.GetRecipe().GetPython():
		return "Python " + want.GetRecipe().GetPython(), false
	case len(own.Missing) == 0:
		return "", false
	}
	// A Python with some of the modules may have been set up for this job, and a program can extend its search path.
	hasOthers := slices.ContainsFunc(modules, func(name string) bool { return !slices.Contains(own.Missing, name) })
	isNeeded := slices.Contains(want.GetModules(), own.Missing[0])
	if hasOthers && !isNeeded {
		return "", false
	}
	return own.Missing[0], hasOthers || !isNeeded
}

// seesInstalled reports whether tasks can use the submitter's environment at its own path.
func (r *Request) seesInstalled() (isSeen bool) {
	if r.HasOtherUser && r.Account == nil {
		return false
	}
	want := r.Spec.GetEnvironment()
	dir := want.GetInstalled().GetDir()
	if want.GetRecipe().GetPlatform() != pyenv.Platform || dir == "" {
		return false
	}
	r.Account.Try(func() {
		isSeen = pyenv.FindProgram(dir+"/bin", "python") != "" && bytes.Equal(pyenv.Fingerprint(dir), want.GetInstalled().GetFingerprint())
	})
	return isSeen
}

// canRunInstalled reports whether the input with the submitter's environment works on this node.
func (r *Request) canRunInstalled() bool {
	installed := r.Spec.GetEnvironment().GetInstalled()
	if r.installedArchive() == nil {
		return pyenv.FindProgram(installed.GetDir()+"/bin", "python") != ""
	}
	return installed.GetBasePython() == "" || pyenv.FindProgram("", installed.GetBasePython()) != ""
}

// installedArchive returns the input with a copy of the submitter's environment, if that is for this platform.
func (r *Request) installedArchive() *volleyv1.Input {
	want := r.Spec.GetEnvironment()
	for _, in := range r.Spec.GetInputs() {
		if in.GetArchive() && in.GetPath() == want.GetInstalled().GetInput() && want.GetRecipe().GetPlatform() == pyenv.Platform {
			return in
		}
	}
	return nil
}

// acquire fills env from the cache, and builds what is not there.
func (r *Request) acquire(ctx context.Context, env *Environment) (err error) {
	want, settings := env.spec, pyenv.Settings{}
	if want.GetProblem() != "" {
		return errors.New(want.GetProblem())
	}
	if err := json.Unmarshal([]byte(cmp.Or(r.Settings, "{}")), &settings); err != nil {
		return errors.New("the settings for package indexes are not valid")
	}
	if sources := want.GetSources(); len(sources) > 0 {
		env.sources, err = r.Cache.Acquire(ctx, cacheKind, cacheKey(&volleyv1.Environment{Sources: sources}), func(dir string) error { return r.writeFiles(ctx, dir, sources) })
		if err != nil {
			return err
		}
	}
	key := cacheKey(want.GetRecipe(), pyenv.Platform, publicSettings(settings))
	if r.HasOtherUser { // users share the cache, so all counts by which a job can influence the build
		key = cacheKey(&volleyv1.Environment{Recipe: want.GetRecipe(), Tools: want.GetTools()}, r.Settings, string(r.installedArchive().GetDigest()))
	}
	if r.Owner != "" {
		key = cacheKey(nil, key, r.Owner)
	}
	if r.torch != nil {
		key = cacheKey(nil, key, fmt.Sprint(r.Driver, r.torch.versions))
	}
	// An entry is of no use once its Python is gone, or on another kind of machine that shares the home.
	for try := range 8 {
		env.entry, err = r.Cache.Acquire(ctx, cacheKind, fmt.Sprint(key, "-", try), func(dir string) error { return buildWithDownloads(ctx, *r, settings, dir) })
		if err != nil {
			return err
		}
		env.Dir = filepath.Join(env.entry.Path, "env")
		leftOut := readLeftOut(env.entry.Path)
		if findLostModule(want, env.entry.Path, leftOut) != "" { // it was built for another job
			env.entry.Release()
			continue
		}
		env.BuildError = describeLeftOut(want, leftOut)
		if _, err := os.Lstat(env.Dir + "/bin/python"); err != nil || pyenv.FindProgram(env.Dir+"/bin", "python") != "" {
			return nil
		}
		env.entry.Release()
	}
	return fmt.Errorf("the Python of %s is gone: delete that folder", env.entry.Path)
}

// publicSettings leaves out the credentials, since a renewed token is no reason to build again.
func publicSettings(settings pyenv.Settings) string {
	var lines []string
	for name, value := range settings {
		if !secretvar.IsOutsideBuildIdentity(name) {
			lines = append(lines, name+"="+pyenv.HideLogins(value))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func cacheKey(m proto.Message, more ...string) string {
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m) // it has arrived in this form
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", encoded, more))
	return hex.EncodeToString(sum[:16])
}

// writeFiles makes dir, and copies the files there.
func (r *Request) writeFiles(ctx context.Context, dir string, files []*volleyv1.EnvironmentFile) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(16) // hides the round trips of small files
	for _, file := range files {
		group.Go(func() error {
			if !filepath.IsLocal(file.GetPath()) {
				return fmt.Errorf("%q leads out of the environment", file.GetPath())
			}
			from, err := r.Fetch(ctx, &volleyv1.Input{Path: file.GetPath(), Digest: file.GetDigest(), Size: file.GetSize()})
			if err != nil {
				return err
			}
			return copyFile(from, filepath.Join(dir, file.GetPath()), file.GetExecutable())
		})
	}
	return cmp.Or(group.Wait(), os.MkdirAll(dir, 0o755))
}

func copyFile(from, to string, isExecutable bool) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close() // opened for reading
	mode := os.FileMode(0o644)
	if isExecutable {
		mode = 0o755
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}
