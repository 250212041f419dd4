// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	// installerRE matches a command that changes an environment, in a script or as a list of words.
	installerRE = lazyregexp.New(`\b(pip[\d.]*|uv|conda|mamba|micromamba|poetry|pdm|pipenv|npm|pnpm|yarn|setup\.py)["', ]+(-\S+["', ]+)*` +
		`(install|uninstall|develop|sync|add|remove|update|upgrade|prune|rebuild|ci|i)\b|-m["', ]+(venv|virtualenv|ensurepip)\b|\bpip\.main\(`)
	// startsProgramRE matches a line of a program that may run a command. Other lines name installers in messages.
	startsProgramRE = lazyregexp.New(`subprocess|system\(|Popen|check_call|check_output|run\(|exec|spawn|pip\.main|["']pip[\d.]*["']|^\s*"?[!%]`)
	// pythonOptionRE matches a Python that ignores PYTHONPATH, and commands that remove all variables or that one.
	pythonOptionRE = lazyregexp.New(`\bpython[\d.]*"? +(-[a-zA-Z]+ +)*-[bBdOqsuvP]*[EI]|\benv +(-i|--ignore-environment|-u *PYTHONPATH)|\bunset .*\bPYTHONPATH\b`)
	// pythonPathRE matches an assignment to PYTHONPATH in a shell.
	pythonPathRE = lazyregexp.New(`\bPYTHONPATH=\S*`)
)

// environmentUse is what the programs of a job do with its environments, as far as their texts tell.
type environmentUse struct {
	// linkable are the environments with an archive that tasks on this machine can as well use in place.
	linkable    []*inputItem
	lateChanges *volleyv1.LateChanges
}

func findEnvironmentUse(pi *programInputs, inputs []*inputItem, texts []programText) environmentUse {
	use := environmentUse{lateChanges: &volleyv1.LateChanges{}}
	if pi.container != nil || pi.inPlace {
		return use
	}
	changes := use.lateChanges
	changes.HidesHook = slices.ContainsFunc(texts, hidesHook)
	if slices.ContainsFunc(texts, func(t programText) bool { return addsOriginalToSearchPath(t, pi.dir) }) {
		changes.ImportPaths = []string{"."}
	}
	for _, it := range inputs {
		isEnvironment := it.kind == packageEnvironment || (it.kind == watchedDirectory && !it.incidental)
		if !isEnvironment {
			continue
		}
		editable := findEditablePaths(pi, it)
		// The editable installs of an archive lead to the task's copy even without the hook.
		mayRelocate := it.input.GetArchive() && !isUsedByOriginalPath(pi, it, texts)
		if mayRelocate && changes.GetHidesHook() && len(editable) > 0 {
			continue
		}
		changes.ImportPaths = append(changes.ImportPaths, editable...)
		if it.input.GetArchive() && !mayWriteTo(pi, it, texts) {
			use.linkable = append(use.linkable, it)
		}
	}
	slices.Sort(changes.ImportPaths)
	changes.ImportPaths = slices.Compact(changes.ImportPaths)
	return use
}

// findEditablePaths returns what an environment imports from the project, written like Input.path.
func findEditablePaths(pi *programInputs, it *inputItem) (names []string) {
	top := pi.dir
	if it.kind == packageEnvironment {
		top = environment.ProjectOf(top, it.abs)
	}
	for _, path := range rememberFact(pi.o.Cache, "editable paths in "+top, it.abs, func() []string { return environment.EditablePaths(top, it.abs) }) {
		if name, err := filepath.Rel(pi.dir, path); err == nil && utf8.ValidString(name) {
			names = append(names, name)
		}
	}
	return names
}

// isUsedByOriginalPath reports whether tasks find an environment by PATH or by its absolute path, even if they have a copy.
func isUsedByOriginalPath(pi *programInputs, it *inputItem, texts []programText) bool {
	path, _ := pi.o.Getenv("PATH")
	return slices.Contains(filepath.SplitList(path), it.abs+"/bin") || slices.ContainsFunc(texts, func(t programText) bool { return strings.Contains(t.text, it.abs) })
}

// hidesHook reports whether a command or a script starts a Python that does not load the worker's hook from PYTHONPATH.
// What a Python with the hook starts, the hook tells.
func hidesHook(t programText) bool {
	if !t.isScript() {
		return false
	}
	replacesPath := func(assignment string) bool { return strings.Count(assignment, "PYTHONPATH") == 1 }
	return pythonOptionRE.MatchString(t.text) || slices.ContainsFunc(pythonPathRE.FindAllString(t.text, -1), replacesPath)
}

// addsOriginalToSearchPath reports whether a text has Python import from the project in dir by its absolute path.
func addsOriginalToSearchPath(t programText, dir string) bool {
	for line := range strings.Lines(t.text) {
		namesOriginal := strings.Contains(line, dir) || strings.Contains(line, "_SUBMIT_DIR")
		if namesOriginal && (strings.Contains(line, "PYTHONPATH") || strings.Contains(line, "sys.path")) {
			return true
		}
	}
	return false
}

// mayWriteTo reports whether tasks seem to change an environment. They then get a copy, which keeps the user's whole.
func mayWriteTo(pi *programInputs, it *inputItem, texts []programText) bool {
	for _, log := range pi.logs {
		if slices.ContainsFunc(log.Written(), func(path string) bool { return dirContains(it.abs, path) }) {
			return true
		}
	}
	return it.listing.MustBeCopied() || slices.ContainsFunc(texts, func(t programText) bool {
		return runsInstaller(t) || namesPackageFiles(t, filepath.Base(it.abs))
	})
}

func runsInstaller(t programText) bool {
	if t.isScript() {
		return installerRE.MatchString(t.text)
	}
	for line := range strings.Lines(t.text) {
		mayMatch := slices.ContainsFunc([]string{"install", "sync", "pip", "venv"}, func(word string) bool { return strings.Contains(line, word) })
		if mayMatch && installerRE.MatchString(line) && startsProgramRE.MatchString(line) {
			return true
		}
	}
	return false
}

// namesPackageFiles reports whether a command or a script has a path into an environment that is not that of a program.
func namesPackageFiles(t programText, folder string) bool {
	if !t.isScript() {
		return false
	}
	for _, rest := range strings.Split(t.text, folder+"/")[1:] {
		if !strings.HasPrefix(strings.TrimPrefix(rest, "."), "bin") {
			return true
		}
	}
	return strings.Contains(t.text, "site-packages")
}
