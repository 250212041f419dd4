// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// An indirect path begins with a variable that tasks inherit, or stands in a script whose name is not that of a program,
// such as job.sbatch. Releases before 0.6.0 watched neither, and such scripts name many folders that other jobs change all
// the time. So an indirect path counts only if the script seems to read it.

// programStart matches what stands before the name of a program, but not before that of an option such as --rm.
const programStart = "(?:^|[\\s(`/\"'])"

var (
	entersRE       = lazyregexp.New(`(?:^|\s|\()(?:cd|pushd)\s+["']?$`)
	readsRE        = lazyregexp.New(programStart + `(?:ls|find|grep|cp|rsync|tar)\s`)
	copiesRE       = lazyregexp.New(programStart + `(?:cp|mv|rsync|scp|ln|tee)\s`)
	changesRE      = lazyregexp.New(programStart + `(?:rm|rmdir|mkdir|touch|chmod|chgrp|chown)\s`)
	lastOperandRE  = lazyregexp.New(`^["')]*(?:\s+--?\w\S*(?:\s+["'][^"']*["'])?)*\s*(?:\d?>.*|#.*)?$`)
	targetOptionRE = lazyregexp.New(programStart + `(?:(?:cp|mv|ln)\s(?:.*\s)?(?:-[a-z]*t|--target-directory)|unzip\s(?:.*\s)?-d|` +
		`tar\s(?:-?[a-z]*x[a-z]*|(?:.*\s)?(?:-[a-z]*x[a-z]*|--extract))\s(?:.*\s)?(?:-C|--directory))[\s=]*["']?$`)
	dataKeyRE      = lazyregexp.New(`(?i)(?:data|input|source|image|corpus|(?:\b|_)(?:in|i|src|ref|reads)(?:\b|_))[\w-]*["']?\s*[=:, ]\s*["']?$`)
	dataNameRE     = lazyregexp.New(`(?i)(?:data|input)[^/]*/?$|/datasets?/`)
	storageRE      = lazyregexp.New(`(?i)(?:scratch|\bwork|\bprojects?|\$\{?USER)\}?(?:/|/\*|/\$\{?\w+\}?)?$`)
	runIDRE        = lazyregexp.New(`\$\$|\$\{?(?:\w*JOB_?ID|RANDOM)\b`)
	variableNameRE = lazyregexp.New(`\$\{?([A-Za-z_]\w*)`)
)

// mention is a place where a script names a path.
type mention struct {
	project.Name
	// before and after are the rest of its command.
	before, after string
	// path has the values of variables, and may be a glob.
	path string
	pathMatches
}

// pathMatches are the files and folders of a path.
type pathMatches struct {
	matches   []string
	hasFolder bool
}

// pathUse is what a mention says of its path.
type pathUse int

const (
	unknownUse pathUse = iota
	isRead
	isChanged
)

type mentionRule struct {
	name    string
	applies func(mention) bool
	use     pathUse
}

// mentionRules are in the order in which they win.
var mentionRules = []mentionRule{
	{"written", func(m mention) bool { return m.Written || changesRE.MatchString(m.before) }, isChanged},
	{"target-option", func(m mention) bool { return targetOptionRE.MatchString(m.before) }, isChanged},
	{"target-of-copy", func(m mention) bool { return copiesRE.MatchString(m.before) && lastOperandRE.MatchString(m.after) }, isChanged},
	{"of-one-run", func(m mention) bool { return runIDRE.MatchString(m.Text) }, unknownUse},
	{"whole-storage", mention.isWholeStorage, unknownUse},
	{"files", func(m mention) bool { return !m.hasFolder }, isRead},
	{"listed-or-copied", func(m mention) bool { return readsRE.MatchString(m.before) }, isRead},
	{"called-data", func(m mention) bool { return dataKeyRE.MatchString(m.before) || dataNameRE.MatchString(m.Text) }, isRead},
	{"other-folder", func(mention) bool { return true }, unknownUse},
}

func (m mention) findRule() mentionRule {
	return mentionRules[slices.IndexFunc(mentionRules, func(rule mentionRule) bool { return rule.applies(m) })]
}

// isWholeStorage is true of $SCRATCH, /data/$USER and $SCRATCH/$UNKNOWN, but not of $SCRATCH/$KNOWN.
func (m mention) isWholeStorage() bool {
	found := storageRE.FindString(m.Text)
	goesBelow := strings.Contains(found, "/$") && !strings.Contains(found, "USER") && !strings.HasSuffix(m.path, "/*")
	return found != "" && !goesBelow
}

// listPaths takes the files of $SCRATCH/$SAMPLE.fq one by one if there is room, since a new sample changes no result.
func (m mention) listPaths(room int) []string {
	if strings.ContainsAny(m.Text, "*?[") || len(m.matches) > room {
		return []string{m.path}
	}
	return m.matches
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// indirectFinder reads one text from its start to its end.
type indirectFinder struct {
	*pathNamer
	// takesAll says that paths are indirect even without a variable.
	takesAll bool
	// entered is the indirect folder of the last cd, or "".
	entered string
	read    []string
	changed map[string]bool
	// globbed keeps a script that names a large folder on many lines from reading it each time.
	globbed map[string]pathMatches
}

// listIndirectPaths returns the absolute paths and globs that a text seems to read, and not to change.
func (pn *pathNamer) listIndirectPaths(text string, takesAll bool) []string {
	if pn.container != nil { // its paths are not those of this machine
		return nil
	}
	f := indirectFinder{pathNamer: pn, takesAll: takesAll, changed: map[string]bool{}, globbed: map[string]pathMatches{}}
	for _, command := range listPlainCommands(text) {
		if f.entered != "" || mayHaveAbsolutePath(command) {
			f.readCommand(command)
		}
	}
	return slices.DeleteFunc(f.read, func(path string) bool { return f.changed[path] || pn.items[path] != nil })
}

func (f *indirectFinder) readCommand(command string) {
	for _, name := range project.NamesIn(command, "") {
		m := mention{Name: name, path: f.locate(name)}
		m.before, m.after, _ = strings.Cut(command, name.Text)
		if entersRE.MatchString(m.before) {
			f.enter(m.path)
		}
		if m.path == "" {
			continue
		}
		m.pathMatches = f.glob(m.path)
		if len(m.matches) == 0 {
			continue
		}
		switch m.findRule().use {
		case isRead:
			f.read = append(f.read, m.listPaths(maxPathsOfTasks-len(f.read))...)
		case isChanged:
			for _, path := range append(m.matches, m.path) {
				f.changed[path] = true
			}
		case unknownUse:
		}
	}
}

func (f *indirectFinder) glob(path string) pathMatches {
	found, isKnown := f.globbed[path]
	if !isKnown {
		found.matches = project.GlobAll(path)
		found.hasFolder = slices.ContainsFunc(found.matches, isFolder)
		f.globbed[path] = found
	}
	return found
}

// enter takes "" for a folder that is not indirect. The files of the project count anyway.
func (f *indirectFinder) enter(path string) {
	f.entered = path
	if f.contains(path) {
		f.entered = ""
	}
}

// locate returns "" for a name that is no indirect path.
func (f *indirectFinder) locate(name project.Name) string {
	if name.Suffix || !mayBePath(name.Text) {
		return ""
	}
	path := f.expandAllVariables(name.Text)
	isInherited := strings.HasPrefix(f.expandVariables(name.Text), "*") && !strings.HasPrefix(path, "*")
	switch {
	case filepath.IsAbs(path) && (f.takesAll || isInherited):
		return filepath.Clean(path)
	case filepath.IsAbs(path), f.entered == "", strings.Trim(path, "*./") == "":
		return ""
	}
	return filepath.Join(f.entered, path)
}

// hasInheritedPath reports whether a text, or one of its names, has an inherited variable with an absolute path.
func (pn *pathNamer) hasInheritedPath(text string, names []project.Name) bool {
	if !pn.variables.hasShell {
		return false
	}
	texts := []string{text}
	for _, name := range names { // Python's os.environ has become a `$` there
		texts = append(texts, name.Text)
	}
	isChecked := map[string]bool{}
	for _, text := range slices.DeleteFunc(texts, func(text string) bool { return !strings.Contains(text, "$") }) {
		for _, m := range variableNameRE.FindAllStringSubmatch(text, -1) {
			_, isOwn := pn.lookUpOwnVariable(m[1])
			isNew := !isOwn && !isChecked[m[1]]
			if isNew && filepath.IsAbs(pn.lookUpInheritedVariable(m[1], "")) {
				return true
			}
			isChecked[m[1]] = true
		}
	}
	return false
}
