// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	// buildIndexRE matches the index of one build, at PyTorch or in a mirror. Those of the other builds lie beside it.
	buildIndexRE  = lazyregexp.New(`(https?://[^\s,]+)/(?:cpu|cu\d+)/?(?:\s|$)`)
	unreachableRE = lazyregexp.New(`(?i)Retrying \(|error sending request|timed out|connection refused`)
)

// How long no job tries again after a failure that may pass, and after the indexes have answered that they have no build.
const (
	failureRemembered = time.Hour
	lackRemembered    = 24 * time.Hour // no longer, since pip says the same of an index that has refused a password
)

var errNoSuchBuild = errors.New("the indexes have none")

// provideFittingTorch returns the job's environment with the build of release that fits the node's GPUs. It returns nil
// if there is no reason for that, or no way: the job then gets what it would on a node without GPUs.
func provideFittingTorch(ctx context.Context, r Request, release *torchRelease) *Environment {
	want := r.Spec.GetEnvironment()
	settings := pyenv.Settings{"UV_TORCH_BACKEND": pyenv.Variables(r.Env)["UV_TORCH_BACKEND"]}
	_ = json.Unmarshal([]byte(r.Settings), &settings) // acquire reports the error
	if release == nil || !gpulib.AsksForGPUs(r.Spec) || isTorchPinned(release, want.GetRecipe(), settings) {
		return nil
	}
	if r.Driver.CUDA == 0 {
		r.Driver.CUDA = AskNvidiaSMI(ctx, r.Env)
	}
	if r.Driver.CUDA == 0 || release.fits(r.Driver) {
		return nil
	}
	r.torch = release
	if len(listTorchBuildsToSeek(newBuilder(ctx, &r, want.GetRecipe(), settings, ""))) == 0 {
		return nil
	}
	// An empty entry remembers a failure until the end of a period.
	markerKey := func(period time.Duration) string {
		return cacheKey(want.GetRecipe(), r.Settings, fmt.Sprint(r.Driver, period, time.Now().Truncate(period).Unix())) + "-unfit"
	}
	for _, period := range []time.Duration{failureRemembered, lackRemembered} {
		if marker, err := r.Cache.Acquire(ctx, cacheKind, markerKey(period), func(string) error { return fs.ErrNotExist }); err == nil {
			marker.Release()
			return nil
		}
	}
	env := &Environment{spec: want, hasFittedTorch: true}
	err := r.acquire(ctx, env)
	if err == nil {
		env.activation = readActivation(env.entry.Path, &r)
		return env
	}
	env.Release()
	if ctx.Err() != nil {
		return nil
	}
	if r.OnUnfitTorch != nil {
		r.OnUnfitTorch(err)
	}
	period := failureRemembered
	if errors.Is(err, errNoSuchBuild) {
		period = lackRemembered
	}
	marker, _ := r.Cache.Acquire(ctx, cacheKind, markerKey(period), func(dir string) error { return os.Mkdir(dir, 0o755) })
	marker.Release()
	return nil
}

// installWithFittingTorch is builder.installPackages with another build of PyTorch. That comes first, so that a lack of
// it shows early and extensions are compiled against it. Its libraries of CUDA come last, and replace the recipe's.
func installWithFittingTorch(ctx context.Context, b *builder) error {
	python := b.path("env/bin/python")
	if err := installBestTorchBuild(ctx, b); err != nil {
		return err
	}
	if err := b.installPackages(ctx); err != nil {
		return err
	}
	if err := b.installWithPip(ctx, python, "-r", torchFile); err != nil {
		return err
	}
	return b.run(ctx, nil, python, "-I", "-c", "import torch")
}

// torchFile has the requirements of the chosen build. They may hold a password, which arguments would show.
const torchFile = "../private/torch.txt"

// installBestTorchBuild tries the builds in turn, without their dependencies. PyPI's comes last, since only its files
// tell which CUDA it needs.
func installBestTorchBuild(ctx context.Context, b *builder) error {
	options := slices.DeleteFunc(slices.Clone(b.lists.GetRequirements()), func(line string) bool { return !indexOptionRE.MatchString(line) })
	install := func(lines []string) error {
		if err := b.writeByCommand(ctx, torchFile, b.expandVariables(strings.Join(lines, "\n"))); err != nil {
			return err
		}
		return b.installWithPip(ctx, b.path("env/bin/python"), "--no-deps", "-r", torchFile)
	}
	if progress := b.Progress; progress != nil { // most versions lack some builds, and those errors would alarm the user
		progress(fmt.Sprintf("installing a build of PyTorch for CUDA %s", b.Driver.CUDA))
		b.Progress = nil
		defer func() { b.Progress = progress }()
	}
	var trouble error // the first that is no plain lack
	for _, cuda := range listTorchBuildsToSeek(b) {
		err := install(torchRequirements(b.torch, cuda.TorchTag(), options, b.pipSettings()))
		if err == nil || ctx.Err() != nil {
			return err
		}
		if !isPlainLack(err) {
			trouble = cmp.Or(trouble, err)
		}
		if unreachableRE.MatchString(err.Error()) {
			break
		}
	}
	if b.torch.tag != "" {
		err := install(append(options, strings.ReplaceAll(strings.Join(b.torch.versions, "\n"), "==", "===")))
		switch got := installedTorch(b.path("env")); {
		case err == nil && (got == nil || got.fits(b.Driver)):
			return nil
		case err != nil && !isPlainLack(err):
			trouble = cmp.Or(trouble, err)
		}
	}
	return fmt.Errorf("no build of %s for CUDA %s: %w", strings.Join(b.torch.versions, " and "), b.Driver.CUDA, cmp.Or(trouble, errNoSuchBuild))
}

// listTorchBuildsToSeek returns the builds that fit the node and that its indexes may have, best first. PyTorch's index
// has those of its matrix. The user's own may have any, since people compile the builds that PyTorch has dropped.
func listTorchBuildsToSeek(b *builder) []gpulib.CUDA {
	if namesIndex(b.lists.GetRequirements(), b.pipSettings()) {
		return gpulib.ListPossibleTorchBuilds(b.Driver, b.torch.number)
	}
	return gpulib.ListTorchBuilds(b.Driver, b.torch.number)
}

// isPlainLack reports whether an installer has reached its indexes, and found no such version.
func isPlainLack(err error) bool {
	return unavailableRE.MatchString(err.Error()) && !unreachableRE.MatchString(err.Error())
}

// torchRequirements returns the lines that install one build, after the recipe's options.
func torchRequirements(release *torchRelease, tag string, options []string, settings pyenv.Settings) []string {
	lines := slices.Clone(options)
	mirror := buildIndexRE.FindStringSubmatch(strings.Join(slices.Sorted(maps.Values(settings)), " "))
	for _, version := range release.versions {
		lines = append(lines, version+"+"+tag)
		if mirror != nil {
			lines = append(lines, "--find-links "+mirror[1]+"/"+tag+"/"+packageNameRE.FindString(version)+"/")
		}
	}
	return withTorchLinks(lines, settings)
}

// withoutTorchTags returns requirements that any build of the same versions satisfies.
func withoutTorchTags(requirements []string) (lines []string) {
	for _, line := range requirements {
		lines = append(lines, torchVersionRE.ReplaceAllString(line, "$1==$2"))
	}
	return lines
}
