// SPDX-License-Identifier: Apache-2.0

package packagediff

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/pyenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Environment is how an environment on this machine differs from what a job has recorded at its submit.
type Environment struct {
	Dir string
	// IsGone says that Dir does not exist. There are no Changes then.
	IsGone bool
	// Changes are for users, as in "numpy 1.26 is now 2.0". Those with two versions come first.
	Changes []string
}

// Find reads the environments of some jobs, each once, and returns those that have changed. stateDir is the .volley that
// has the jobs, with which their project may have moved; empty: they are in a cluster.
func Find(ctx context.Context, stateDir string, specs ...*volleyv1.JobSpec) (found []Environment) {
	seen := map[string]bool{}
	for _, spec := range specs {
		if own := spec.GetSourceRecord().GetEnvironment(); own.GetInstalled() == nil && filepath.IsAbs(own.GetSource()) && !seen[own.GetSource()] {
			seen[own.GetSource()] = true
			found = append(found, compareOwnPython(ctx, own)...)
		}
		recorded := ownfiles.ListPackages(spec)
		for _, in := range spec.GetInputs() {
			name := sharding.InputName(in)
			if recorded[name] == nil {
				continue
			}
			dir := locateEnvironment(spec, in, stateDir)
			if seen[dir] {
				continue
			}
			seen[dir] = true
			if _, err := os.Stat(dir); err != nil {
				found = append(found, Environment{Dir: dir, IsGone: true})
			} else if changes := describeChanges(readPackages(ctx, in, dir), recorded[name]); len(changes) > 0 {
				found = append(found, Environment{Dir: dir, Changes: changes})
			}
		}
	}
	return found
}

// locateEnvironment returns the folder that tasks would use now.
func locateEnvironment(spec *volleyv1.JobSpec, in *volleyv1.Input, stateDir string) string {
	dir := cmp.Or(in.GetExternal(), provenance.AbsolutePath(spec, sharding.InputName(in)))
	if _, err := os.Stat(dir); err == nil || stateDir == "" || sharding.IsOutside(in) {
		return dir
	}
	moved := provenance.SubmitDirBeside(spec, stateDir)
	rel, err := filepath.Rel(spec.GetSubmitDir(), dir)
	if moved == "" || err != nil {
		return dir
	}
	return filepath.Join(moved, rel)
}

// compareOwnPython compares the packages that a job has imported from the machine's own Python, outside any environment.
func compareOwnPython(ctx context.Context, recorded *volleyv1.Environment) []Environment {
	python, err := pyenv.Probe(ctx, recorded.GetSource(), "/", nil, "")
	if err != nil {
		return []Environment{{Dir: recorded.GetSource(), IsGone: true}}
	}
	now := pyenv.ListVersions(python)
	var changes []string
	for _, line := range recorded.GetRecipe().GetPackages().GetRequirements() {
		if name, was, isPinned := strings.Cut(line, "=="); isPinned && now[name] != was {
			changes = append(changes, fmt.Sprintf("%s %s is now %s", name, was, cmp.Or(now[name], "missing")))
		}
	}
	if changes == nil {
		return nil
	}
	return []Environment{{Dir: recorded.GetSource(), Changes: changes}}
}

// readPackages reads as a submit does: only in the project do all files of an environment count.
func readPackages(ctx context.Context, in *volleyv1.Input, dir string) ownfiles.Packages {
	var listing *environment.Listing
	if !sharding.IsOutside(in) {
		listing, _ = environment.ListInstalled(ctx, dir) // without it the versions are still right
	}
	packages := ownfiles.Packages{}
	for _, p := range provenance.ListPackages("", dir, listing) {
		packages[p.GetName()] = p
	}
	return packages
}

func describeChanges(now, before ownfiles.Packages) []string {
	var ofVersions, others []string
	names := slices.AppendSeq(slices.Collect(maps.Keys(now)), maps.Keys(before))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		is := now[name]
		was := before[name]
		switch {
		case name == "", name == litter.PackageName, now.IsChangedByUpgrade(before, name):
		case is == nil, was == nil:
			others = append(others, ownfiles.DescribeChange(name, is, was))
		case is.GetVersion() != was.GetVersion():
			ofVersions = append(ofVersions, ownfiles.DescribeChange(name, is, was))
		case !ownfiles.IsSameCode(is, was):
			others = append(others, ownfiles.DescribeChange(name, is, was))
		}
	}
	return append(ofVersions, others...)
}
