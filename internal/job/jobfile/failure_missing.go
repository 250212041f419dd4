// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/missedreads"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	// missingRE matches the messages of programs about a missing file or
	// module.
	missingRE = lazyregexp.New(`(?i)no module named|no such file|not found|(cannot|can't|could not|unable to) (open|find|locate|load|read)|does ?n[o']t exist|enoent`)
	moduleRE  = lazyregexp.New(`No module named '?([\w.]+)`)
)

// messageWords are common in such messages, and seldom the missing name.
var messageWords = strings.Fields("file directory module error open load read source")

// missingInputHint suggests a change to the job file if a task failed for lack
// of a file or Python package that the submitter has, or returns "". output is
// the tail of the task's output. It reads the submit directory.
func missingInputHint(spec *volleyv1.JobSpec, output string) string {
	if sharding.StartDir(spec) == "" || spec.GetContainer().GetDirectory() != "" { // there, inputs would not help
		return ""
	}
	inPlace := spec.GetWorkdir() != "" // tasks see the directory itself
	for line := range strings.Lines(output) {
		if !missingRE.MatchString(line) {
			continue
		}
		if m := moduleRE.FindStringSubmatch(line); m != nil {
			hint := ""
			if !inPlace {
				hint = missingModuleHint(spec, m[1])
			}
			if hint == "" && spec.GetContainer() != nil {
				hint = imageModuleHint(spec, m[1])
			}
			if hint == "" {
				hint = cmp.Or(unusedEnvironmentHint(spec, m[1]), ownEnvironmentHint(spec))
			}
			if hint != "" {
				return hint
			}
			continue
		}
		if missingPythonRE.MatchString(line) {
			if hint := ownEnvironmentHint(spec); hint != "" {
				return hint
			}
		}
		if hint := mistypedFileHint(spec, line); hint != "" {
			return hint
		}
		if inPlace {
			continue
		}
		bare := !strings.Contains(line, "not found") // else it is a program: `sh: 1: julia: not found`
		for _, word := range wordsOfMessage(line) {
			if spec.GetContainer() != nil && path.IsAbs(word) && !taskDirRE.MatchString(word) {
				continue // a path in the image, not in a task's directory
			}
			if !strings.ContainsAny(word, "/.") && (!bare || slices.Contains(messageWords, word)) {
				continue
			}
			if name := missingFile(spec, word); name != "" {
				return addInputHint(spec, name)
			}
		}
	}
	return ""
}

// fileOfOtherStepHint is for a step that misses a file, which an earlier step may have written.
func fileOfOtherStepHint(spec *volleyv1.JobSpec, output string) string {
	isAboutFile := func(phrase string) bool { return phrase != "not found" && phrase != "No module named" } // not a program or package
	if spec.GetStepOf() == nil || spec.GetWorkdir() != "" || !slices.ContainsFunc(missingRE.FindAllString(output, -1), isAboutFile) {
		return ""
	}
	if spec.GetKeepsWritten() {
		return "a step gets the files of the steps that it comes `after`, unless they name their own `outputs` or several tasks wrote the path; for those, write `inputs: [{job: STEP, files: [FILE]}]`"
	}
	return "each step has its own directory: to share files, write `workdir: .` at the top; or give the step that writes one `outputs: [FILE]`, and this one `inputs: [{job: STEP, files: [FILE]}]`"
}

func wordsOfMessage(line string) []string {
	return strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\r\n'\"`‘’“”:;,()[]<>", r) })
}

// systemPathRE matches the paths that an image is meant to have its own of.
var systemPathRE = lazyregexp.New(`^/(usr|s?bin|lib\w*|etc|opt|var/(lib|run)|dev|proc|sys|run)(/|$)`)

// taskDirRE matches a path in the working directory of a task: …/work/JOB/INDEX.ATTEMPT.
var taskDirRE = lazyregexp.New(`/work/(\d+/){1,2}\d+(\.\d+)+/`)

// missingMountHint suggests a mount if a task in an image misses a path that this machine has, or cannot write there, or returns "".
func missingMountHint(spec *volleyv1.JobSpec, output string) string {
	if spec.GetContainer() == nil {
		return ""
	}
	for line := range strings.Lines(output) {
		isReadOnly := strings.Contains(strings.ToLower(line), "read-only file system")
		if !isReadOnly && !missingRE.MatchString(line) && !strings.Contains(line, "Directory nonexistent") { // dash, for >
			continue
		}
		for _, word := range wordsOfMessage(line) {
			if !path.IsAbs(word) || word == "/" || systemPathRE.MatchString(word) || taskDirRE.MatchString(word) || dirContains(spec.GetWorkdir(), word) ||
				slices.ContainsFunc(spec.GetContainer().GetMounts(), func(m *volleyv1.Mount) bool { return dirContains(m.GetTarget(), word) }) ||
				slices.ContainsFunc(spec.GetInputs(), func(in *volleyv1.Input) bool { return in.GetExternal() == word }) {
				continue
			}
			if hint := explainUnmountedPath(spec.GetContainer(), word, isReadOnly); hint != "" {
				return hint
			}
		}
	}
	return ""
}

// explainUnmountedPath names the folder of a file where it can, since other tasks need the files beside it.
func explainUnmountedPath(c *volleyv1.Container, abs string, isReadOnly bool) string {
	shown := slices.IndexFunc(c.GetShownPaths(), func(dir string) bool { return dirContains(dir, abs) })
	folder := path.Dir(abs)
	above, err := os.Stat(folder)
	mayMountFolder := err == nil && folder != "/" && above.Mode()&os.ModeSticky == 0
	switch info, err := os.Stat(abs); {
	case isReadOnly && shown >= 0:
		return "tasks in an image can only read your folders: " + mountAdvice(c.GetShownPaths()[shown], "")
	case (err != nil || isReadOnly) && (shown >= 0 || !mayMountFolder):
		return ""
	case err != nil || isReadOnly:
		return "if tasks write to " + folder + " of this machine, " + mountAdvice(folder, "")
	case info.IsDir() || !mayMountFolder:
		folder = abs
	}
	return abs + " is on this machine, but not in the image: " + mountAdvice(folder, ":ro")
}

func mountAdvice(abs, options string) string {
	return fmt.Sprintf("add %s:%[1]s%s to `image.mounts`, or with --mount", abs, options)
}

// missingImageFileHint suggests the image's WORKDIR if a task misses a file that its command names by a relative
// path and that the submitter does not have either, or returns "".
func missingImageFileHint(spec *volleyv1.JobSpec, output string) string {
	if spec.GetContainer() == nil {
		return ""
	}
	for line := range strings.Lines(output) {
		if !missingRE.MatchString(line) {
			continue
		}
		for _, word := range append(shellWords(spec.GetRun()), spec.GetCommand()...) {
			isProgram := strings.Contains(line, "not found") && !strings.Contains(word, "/") // it is looked up in PATH
			if isProgram || !strings.ContainsAny(word, "/.") || !filepath.IsLocal(word) ||
				!slices.ContainsFunc(wordsOfMessage(line), func(said string) bool { return strings.HasSuffix("/"+said, "/"+path.Clean(word)) }) {
				continue
			}
			if _, err := os.Lstat(filepath.Join(cmp.Or(spec.GetWorkdir(), sharding.StartDir(spec)), word)); err != nil {
				return imageDirectoryHint(spec.GetContainer(), word)
			}
		}
	}
	return ""
}

// imageDirectoryHint says how to reach a file in the image's WORKDIR. It returns "" if there is none, or if the
// job has chosen a directory. c may be nil.
func imageDirectoryHint(c *volleyv1.Container, file string) string {
	for _, v := range c.GetImage().GetVariants() {
		if v.GetDirectory() != "" && c.GetDirectory() == "" {
			return fmt.Sprintf("if %s is in the image's WORKDIR, %s, write `directory: image` under `image`, or --set image.directory=image", clip(file, 200), clip(v.GetDirectory(), 200))
		}
	}
	return ""
}

// mistypedFileHint suggests a similar name for a file of the command that does
// not exist and that the line of output mentions.
func mistypedFileHint(spec *volleyv1.JobSpec, line string) string {
	dir := cmp.Or(spec.GetWorkdir(), sharding.StartDir(spec))
	for _, word := range append(shellWords(spec.GetRun()), spec.GetCommand()...) {
		if path.Ext(word) == "" || !filepath.IsLocal(word) || !strings.Contains(line, path.Clean(word)) {
			continue
		}
		file := filepath.Join(dir, word)
		if _, err := os.Lstat(file); err == nil {
			continue
		}
		if near := sharding.NearestFile(file, false); near != "" {
			return fmt.Sprintf("%s: no such file in %s: did you mean %s?", word, dir, replaceBase(word, near))
		}
	}
	return ""
}

func addInputHint(spec *volleyv1.JobSpec, name string) string {
	where := "beside"
	written := relOrAbs(spec.GetSubmitDir(), filepath.Join(sharding.StartDir(spec), missedreads.DataSetOf(spec, name)))
	if escapes(written) {
		where = "above"
	}
	return fmt.Sprintf("%s is %s the job file, but tasks do not have it: write `inputs: [%s]`", name, where, flowWord(written))
}

// missingModuleHint looks for a Python module, and then for its parent
// packages, where tasks start and in the editable packages of uv.
func missingModuleHint(spec *volleyv1.JobSpec, module string) string {
	name := strings.ReplaceAll(module, ".", "/")
	for below := name; below != "."; below = path.Dir(below) {
		for _, dir := range append([]string{"."}, spec.GetLayout().GetEditableDirs()...) {
			for _, file := range []string{path.Join(dir, below+".py"), path.Join(dir, below)} {
				if missingFile(spec, file) != "" {
					return addInputHint(spec, file)
				}
			}
		}
	}
	top, _, _ := strings.Cut(name, "/")
	for _, in := range spec.GetInputs() {
		if file := in.GetExternal(); sharding.IsOutside(in) && (strings.HasSuffix(file, "/"+top+".py") || strings.HasSuffix(file, "/"+top+"/__init__.py")) {
			return fmt.Sprintf("%s is used in place, but the node does not have %s; put it beside the job file, or on a file system that all nodes share", top, file)
		}
	}
	for _, dir := range []string{"src", "lib", "python"} {
		for _, file := range []string{top + ".py", top} {
			if _, err := os.Stat(filepath.Join(sharding.StartDir(spec), dir, file)); err == nil {
				return fmt.Sprintf("%s is in %s, which is not on Python's search path: write `env: {PYTHONPATH: %s}`", top, dir, dir)
			}
		}
	}
	return ""
}

// unusedEnvironmentHint looks for a module in the Python environments beside the job file. Tasks use
// one only if their command names it, or if it is on their PATH.
func unusedEnvironmentHint(spec *volleyv1.JobSpec, module string) string {
	top, _, _ := strings.Cut(module, ".")
	if hint := builtEnvironmentHint(spec.GetEnvironment(), top); hint != "" {
		return hint
	}
	found, _ := fs.Glob(os.DirFS(sharding.StartDir(spec)), "*/lib/python3*/site-packages/"+top+"*") // the pattern is valid
	for _, at := range found {
		if rest, _, _ := strings.Cut(path.Base(at)[len(top):], "."); rest != "" {
			continue // another package with the same prefix
		}
		name, _, _ := strings.Cut(at, "/")
		dir := filepath.Join(sharding.StartDir(spec), name)
		python := filepath.Join(dir, "bin", "python")
		if _, err := os.Stat(python); err != nil || !environment.Is(dir) {
			continue
		}
		if rel, err := filepath.Rel(cmp.Or(spec.GetWorkdir(), sharding.StartDir(spec)), python); err == nil {
			python = rel
		}
		return fmt.Sprintf("%s is installed in %s, which the task did not use: write `%s` in place of `python`", top, name, python)
	}
	return ""
}

// missingFile returns the path, relative to where tasks start, of the file that a
// word of a message names, if it exists there and is not an input. For an
// absolute path it tries each suffix, since the path begins with the task's own
// directory.
func missingFile(spec *volleyv1.JobSpec, word string) string {
	name := path.Clean(word)
	for whole := path.IsAbs(name); ; {
		if whole {
			var ok bool
			if _, name, ok = strings.Cut(name, "/"); !ok {
				return ""
			}
		}
		if base := path.Base(name); base == "." || base == ".." {
			return ""
		}
		if _, err := os.Stat(filepath.Join(sharding.StartDir(spec), name)); err == nil {
			break
		}
		if !whole {
			return ""
		}
	}
	for _, in := range spec.GetInputs() {
		if in.GetPath() == name || strings.HasPrefix(name, in.GetPath()+"/") && !sharding.IsEmptyDir(in) {
			return ""
		}
	}
	return name
}
