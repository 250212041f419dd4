// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// layoutFinder decides how tasks see their project: where they start, how far
// up it reaches, and what they share through links and environments.
type layoutFinder struct{ *programInputs }

// hasOwnDirectories reports whether tasks start in their own copy of the project.
func (lf layoutFinder) hasOwnDirectories() bool {
	return !lf.inPlace && lf.container.GetDirectory() == ""
}

// findStartDir makes tasks start in the nearest directory, from the job file's
// upwards, in which their command finds its program. If there is none, they
// start in the job file's.
func (lf layoutFinder) findStartDir(ctx context.Context, root *node) error {
	if !lf.hasOwnDirectories() {
		return nil
	}
	// ".." is the parent of a link's target.
	if info, err := os.Lstat(lf.dir); err == nil && info.Mode()&os.ModeSymlink != 0 {
		lf.dir, lf.base, lf.jobFile = lf.realDir, lf.realDir, filepath.Join(lf.realDir, filepath.Base(lf.jobFile))
	}
	home, _ := lf.o.Getenv("HOME")
	parents := project.Parents(lf.dir, home)
	if len(parents) == 0 || lf.o.singleCommand || lf.o.Line != nil {
		return nil
	}
	groups := listItems(root.get("multiNode").get("groups"))
	for _, dir := range append([]string{lf.dir}, parents...) {
		there := *lf.projectDir
		there.dir, there.base, there.stopsAtProgram = dir, dir, true
		findsProgram := func(mapping, above *node) bool {
			return hasCommand(mapping) && lf.seenFrom(&there).scanProgram(ctx, mapping, above).FoundProgram
		}
		if findsProgram(root, nil) || slices.ContainsFunc(groups, func(g *node) bool { return findsProgram(g, root) }) {
			real, err := filepath.EvalSymlinks(dir)
			if err != nil {
				return fmt.Errorf("find the project: %w", err)
			}
			lf.dir, lf.base, lf.realDir = dir, dir, real
			return nil
		}
	}
	return nil
}

func hasCommand(mapping *node) bool {
	return mapping.get("command") != nil || mapping.get("run") != nil
}

// seenFrom returns a copy of lf that scans programs as if the project were dir.
func (lf layoutFinder) seenFrom(dir *projectDir) *programInputs {
	other := *lf.programInputs
	other.projectDir = dir
	return &other
}

// extendToPrograms extends the project to what the programs of a mapping reach
// by relative paths out of their working directory, and returns that.
func (lf layoutFinder) extendToPrograms(ctx context.Context, root, above *node) []project.Found {
	if !lf.hasOwnDirectories() {
		return nil
	}
	probe, err := project.NewProbe()
	if err != nil {
		return nil // most jobs need no file above, and addFound warns of code that tasks lack
	}
	defer probe.Close()
	probed := *lf.projectDir
	probed.probe = probe
	reached := probe.FoundAbove(lf.seenFrom(&probed).scanProgram(ctx, root, above))
	for _, found := range reached {
		lf.extendTo(found.Path)
	}
	return reached
}

// withMissing appends to all those of more that it lacks.
func withMissing(all, more []project.Found) []project.Found {
	has := map[string]bool{}
	for _, found := range all {
		has[found.Path] = true
	}
	return append(all, slices.DeleteFunc(more, func(found project.Found) bool { return has[found.Path] })...)
}

// layoutOf returns the layout of a job, which it adds if there is none.
func layoutOf(spec *volleyv1.JobSpec) *volleyv1.ProjectLayout {
	if spec.Layout == nil {
		spec.Layout = &volleyv1.ProjectLayout{}
	}
	return spec.Layout
}

// setStartDir records where tasks start, unless that is the job file's directory
// and has all inputs.
func setStartDir(spec *volleyv1.JobSpec, dir string, inputs []*inputItem) {
	if dir != spec.GetSubmitDir() || slices.ContainsFunc(inputs, func(it *inputItem) bool { return escapes(it.name) }) {
		layoutOf(spec).StartDir = dir
	}
}

// noteUvProject lets tasks share the environment of `uv run`. In place they do
// anyway. An image has its own, and node groups may each have another.
func (lf layoutFinder) noteUvProject(f *project.Finder) {
	dir, editableDirs := f.UvProject()
	if dir == "" || lf.inPlace || lf.container != nil || len(lf.spec.GetMultiNode().GetGroups()) > 0 {
		return
	}
	layout := layoutOf(lf.spec)
	layout.UvProject = lf.rel(dir)
	for _, dir := range editableDirs {
		layout.EditableDirs = append(layout.EditableDirs, lf.rel(dir))
	}
}

// addOutputLinks gives tasks the links out of the project through which they
// write, in place of empty directories. It runs after the files that they read
// have been added.
func (lf layoutFinder) addOutputLinks(log *project.AccessLog, all []project.Found, n *node, path string) {
	for _, found := range all {
		name, it := lf.rel(found.Path), lf.inputs.items[found.Path]
		warn := func(message, hint string) {
			lf.report.warn(n.location(), finding.LinkOutOfProject.NewWithRemedy(name, name+" is a link out of the project: "+message, hint))
		}
		declare := fmt.Sprintf("write `inputs: [%s]`", flowWord(relOrAbs(lf.jobDir(), found.Path)))
		switch {
		case !found.LinksOut, lf.spec.GetCheckpoint() != nil && name == filepath.Clean(cmp.Or(lf.spec.GetCheckpoint().GetDir(), "checkpoint")):
		case it != nil:
			it.staysInPlace = it.staysInPlace || found.Written
			it.isOutput = func(file string) bool { return log.Writes(file, found.Path) }
		case !found.Written && lf.inputs.hasItemsBelow(found.Path): // tasks read there
		case lf.container != nil:
			warn("tasks get a directory of their own in its place", "to write through it, mount its target with `image.mounts`, and name that")
		case lf.o.Remote:
			warn("tasks get a directory of their own in its place", "if all nodes have its target, "+declare)
		default:
			if !found.Written {
				warn("tasks use it in place, and changes there do not rerun them", "if they read there, "+declare)
			}
			it = &inputItem{abs: found.Path, name: name, at: n, path: path, why: found.Why, kind: outputLink}
			lf.inputs.items[found.Path], lf.inputs.outputLinks = it, append(lf.inputs.outputLinks, it)
		}
	}
}

// relOrAbs returns path relative to dir, with forward slashes.
func relOrAbs(dir, path string) string {
	if below, ok := relWithin(dir, path); ok {
		return below
	}
	if rel, err := filepath.Rel(dir, path); err == nil {
		return filepath.ToSlash(rel)
	}
	return path
}
