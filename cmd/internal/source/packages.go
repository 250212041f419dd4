// SPDX-License-Identifier: Apache-2.0

package source

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	// requirementRE splits a requirement into its name and what says which version, or from where.
	requirementRE   = lazyregexp.New(`^([A-Za-z0-9][\w.-]*)(?:\[[^\]]*\])? *([^;]*)`)
	separatorRE     = lazyregexp.New(`[-_.]+`)
	trailingZerosRE = lazyregexp.New(`(\.0)+$`)
	// packageFactRE matches a package and its version in the text of a node's fact about a module.
	packageFactRE = lazyregexp.New(`(?:^| and )([A-Za-z][\w.-]*) (\d\S*)`)
)

// environmentOf returns the description of a job's Python environment; nil: it has none.
func environmentOf(spec *volleyv1.JobSpec) *volleyv1.Environment {
	return cmp.Or(spec.GetEnvironment(), spec.GetSourceRecord().GetEnvironment())
}

func normalizeName(name string) string {
	return separatorRE.ReplaceAllString(strings.ToLower(name), "-")
}

// splitRequirement returns the name of a package and its version, URL or range. The name is empty for an option or a path.
func splitRequirement(line string) (name, version string) {
	m := requirementRE.FindStringSubmatch(line)
	if m == nil {
		return "", ""
	}
	version, _, _ = strings.Cut(m[2], " --")
	return normalizeName(m[1]), strings.TrimSpace(version)
}

func isExact(version string) bool {
	return strings.HasPrefix(version, "@") || (strings.HasPrefix(version, "==") && !strings.Contains(version, "*"))
}

// chooseEnvironment returns what to build for a task, or nil if it needs no packages. ownPackages are those that the
// project itself is.
func chooseEnvironment(t *Task, ownPackages []string) (_ *volleyv1.Environment, warnings []*volleyv1.Finding) {
	env := proto.CloneOf(environmentOf(t.Spec))
	if env.GetRecipe().GetProvidesUv() || t.Spec.GetContainer() != nil {
		return nil, nil // uv.lock or the image has them
	}
	if env == nil {
		env, warnings = listTrackedPackages(t.Spec, ownPackages)
	}
	env.Recipe = cmp.Or(env.Recipe, &volleyv1.EnvironmentRecipe{})
	recipe := env.Recipe
	recipe.Packages = cmp.Or(recipe.Packages, &volleyv1.PackageLists{})
	recipe.Files = slices.DeleteFunc(recipe.Files, func(f *volleyv1.EnvironmentFile) bool {
		return strings.HasPrefix(f.GetPath(), sharding.PackageSettingsDir)
	})
	applyNodeFacts(recipe, t.NodeFacts)
	if env.GetProblem() != "" {
		warnings = append(warnings, finding.ExportIncomplete.New(env.GetSource(), "the packages that come from no index were not stored: "+env.GetProblem()))
	}
	if names := listUnpinned(recipe); len(names) > 0 {
		warnings = append(warnings, finding.ExportMayDiffer.New(env.GetSource(),
			fmt.Sprintf("%s gives no exact version of %s, so other versions may be installed than the task had", env.GetSource(), render.FirstNames(names))))
	}
	parts := len(recipe.Packages.Requirements) + len(recipe.Packages.Conda) + len(recipe.Files) + len(env.Sources) + len(env.EditableDirs)
	if parts == 0 && env.GetInstalled() == nil && recipe.GetUvProject() == "" {
		return nil, warnings
	}
	return env, warnings
}

// listTrackedPackages describes the environment of a job without a record, as those of 0.4.0 are. Such a job only has
// the names and versions of its packages.
func listTrackedPackages(spec *volleyv1.JobSpec, ownPackages []string) (_ *volleyv1.Environment, warnings []*volleyv1.Finding) {
	lists := &volleyv1.PackageLists{Complete: true}
	env := &volleyv1.Environment{Recipe: &volleyv1.EnvironmentRecipe{Packages: lists, AnyPython: true}}
	for _, p := range spec.GetProvenance().GetTracking().GetPackages() {
		env.Source = cmp.Or(env.Source, p.GetEnvironment())
		switch name := normalizeName(p.GetName()); {
		case p.GetVersion() == "", p.GetEnvironment() != env.Source, name == "pip":
		case slices.Contains(ownPackages, name):
			env.EditableDirs = []string{".", "src"}
		case name == normalizeName(ownfiles.PackageName), name == "setuptools", name == "wheel":
			lists.Optional = append(lists.Optional, name+"=="+p.GetVersion())
		default:
			lists.Requirements = append(lists.Requirements, name+"=="+p.GetVersion())
		}
	}
	switch {
	case env.Source == "" && spec.GetProvenance().GetTracking().GetPython() && spec.GetLayout().GetUvProject() == "":
		return env, []*volleyv1.Finding{finding.ExportMayDiffer.New(env.GetSource(), "the job has not recorded which Python packages it had")}
	case env.Source == "", filepath.Base(env.Source) == "node_modules", spec.GetLayout().GetUvProject() != "":
		return &volleyv1.Environment{}, nil
	case filepath.IsAbs(env.Source):
		env.Installed = &volleyv1.InstalledEnvironment{Dir: env.Source}
	default:
		env.Installed = &volleyv1.InstalledEnvironment{Dir: filepath.Join(sharding.StartDir(spec), env.Source), Input: env.Source, Named: true}
	}
	return env, []*volleyv1.Finding{finding.ExportMayDiffer.New(env.GetSource(), "the job has recorded the versions of its packages, but not that of Python, nor which packages came from conda, git or a folder")}
}

// applyNodeFacts makes a recipe ask for the versions that a node really had. If these are not the recipe's, the node has
// used its own Python, of which only the imported packages are known.
func applyNodeFacts(recipe *volleyv1.EnvironmentRecipe, facts []*volleyv1.NodeFact) {
	asked := map[string]string{}
	for _, line := range recipe.Packages.Requirements {
		name, version := splitRequirement(line)
		asked[name] = version
	}
	var pins []string
	isOwnPython := len(asked) == 0 && recipe.GetUvProject() == "" && len(recipe.Packages.Conda) == 0
	for _, fact := range facts {
		if fact.GetKind() == nodefacts.Python && fact.GetValue() != "" {
			recipe.Python = fact.GetValue()
			recipe.AnyPython = false
		}
		for name, version := range packagesOfFact(fact) {
			pins = append(pins, name+"=="+version)
			if pinned, ok := strings.CutPrefix(asked[name], "=="); ok && isExact(asked[name]) && !isSameVersion(pinned, version) {
				isOwnPython = true
			}
		}
	}
	slices.Sort(pins)
	pins = slices.Compact(pins)
	switch {
	case isOwnPython && len(pins) > 0:
		recipe.Packages = &volleyv1.PackageLists{Requirements: pins}
		recipe.PortablePackages = nil
	case !recipe.Packages.Complete:
		for _, pin := range pins {
			if !slices.Contains(recipe.Packages.Requirements, pin) {
				recipe.Packages.Requirements = append(recipe.Packages.Requirements, pin)
			}
		}
	}
}

// isSameVersion compares as installers do: 2.1 is 2.1.0, and any build of it.
func isSameVersion(asked, had string) bool {
	if !strings.Contains(asked, "+") {
		had, _, _ = strings.Cut(had, "+")
	}
	return trailingZerosRE.ReplaceAllString(asked, "") == trailingZerosRE.ReplaceAllString(had, "")
}

func packagesOfFact(fact *volleyv1.NodeFact) map[string]string {
	versions := map[string]string{}
	if fact.GetKind() != nodefacts.Module {
		return versions
	}
	for _, m := range packageFactRE.FindAllStringSubmatch(fact.GetText(), -1) {
		if name := normalizeName(m[1]); name != normalizeName(ownfiles.PackageName) {
			versions[name] = m[2]
		}
	}
	return versions
}

func listUnpinned(recipe *volleyv1.EnvironmentRecipe) (names []string) {
	pinned := map[string]bool{"": true}
	for _, line := range slices.Concat(recipe.Packages.Requirements, recipe.Packages.Constraints) {
		name, version := splitRequirement(line)
		pinned[name] = pinned[name] || isExact(version)
	}
	for _, line := range recipe.Packages.Requirements {
		if name, _ := splitRequirement(line); !pinned[name] {
			names = append(names, name)
		}
	}
	for _, line := range recipe.Packages.Conda {
		if !strings.Contains(line, "=") {
			names = append(names, line)
		}
	}
	return names
}

// packageVersions returns the version of each package that a job has recorded, and under "Python" that of its interpreter.
func packageVersions(spec *volleyv1.JobSpec) map[string]string {
	versions := map[string]string{}
	recipe := environmentOf(spec).GetRecipe()
	if recipe.GetPython() != "" && !recipe.GetAnyPython() {
		versions[pythonName] = recipe.GetPython()
	}
	for _, line := range recipe.GetPackages().GetConda() {
		name, version, _ := strings.Cut(line, "=")
		versions[name] = cmp.Or(strings.TrimPrefix(version, "="), "any")
	}
	for _, p := range spec.GetProvenance().GetTracking().GetPackages() {
		if p.GetVersion() != "" && p.GetName() != litter.PackageName {
			versions[normalizeName(p.GetName())] = p.GetVersion()
		}
	}
	lists := recipe.GetPackages()
	for _, line := range slices.Concat(lists.GetConstraints(), lists.GetRequirements()) {
		if name, version := splitRequirement(line); name != "" {
			versions[name] = cmp.Or(strings.TrimPrefix(version, "=="), "any")
		}
	}
	return versions
}

// pythonName is no normalized name of a package.
const pythonName = "Python"
