// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// A work area is a folder that a script names because it works there, as in `cd $SCRATCH`. Other jobs change it all the
// time, so watching it would run finished tasks again.

const workAreaWord = `(?i:(?:scratch|(?:\b|_)(?:cache|te?mp|work|home))(?:[-_]?(?:dir|path|root))?)`

var (
	folderCommandRE = lazyregexp.New(`(?m)^[^#\n]*?\b(?:cd|pushd|mkdir)[ \t].*$`)
	folderArgsRE    = lazyregexp.New(`\b(cd|pushd|mkdir)[ \t]+([^;&|>#]+)`)
	assignedValueRE = lazyregexp.New(`(\w+)="?([^\s";]+)`)
	workAreaKeyRE   = lazyregexp.New(workAreaWord + `[= ]"?([^\s";]+)`)
	workAreaNameRE  = lazyregexp.New(`(?:` + workAreaWord + `|\b(?:PROJECTS?|STORE|ARCHIVE))\}?$`)
	runIDRE         = lazyregexp.New(`\$\$|\$\{?(?:\w*JOB_?ID|RANDOM)\b`)
	firstVariableRE = lazyregexp.New(`^\$\{?(\w+)`)
)

// workAreaCase is a name in a script.
type workAreaCase struct {
	// text is as it is written. In expanded, variables have their values, or are `*`.
	text, expanded string
	folders        scriptFolders
}

// workAreaRules each find a kind of work area. Any other name is data.
var workAreaRules = []struct {
	name    string
	applies func(workAreaCase) bool
}{
	{"entered", func(c workAreaCase) bool { return c.folders.entered[c.text] }},
	{"made-or-cache", func(c workAreaCase) bool { return c.folders.filled[c.text] }},
	{"of-one-run", func(c workAreaCase) bool { return runIDRE.MatchString(c.text) }},
	{"whole-storage", workAreaCase.isWholeStorage},
}

// findRule returns "" for data.
func (c workAreaCase) findRule() string {
	for _, rule := range workAreaRules {
		if rule.applies(c) {
			return rule.name
		}
	}
	return ""
}

// isWholeStorage is true of $SCRATCH, /scratch/$USER and $SCRATCH/$UNKNOWN.
func (c workAreaCase) isWholeStorage() bool {
	text := filepath.Clean(c.text)
	expanded := filepath.Clean(c.expanded)
	for filepath.Base(expanded) == "*" || strings.Trim(filepath.Base(text), "{}$") == "USER" {
		text = filepath.Dir(text)
		expanded = filepath.Dir(expanded)
	}
	return workAreaNameRE.MatchString(text)
}

// scriptFolders has folders as a script spells them: those that it enters, and those that it makes or gives to a
// program for a cache.
type scriptFolders struct{ entered, filled map[string]bool }

func findScriptFolders(script string) scriptFolders {
	f := scriptFolders{entered: map[string]bool{}, filled: map[string]bool{}}
	for _, line := range folderCommandRE.FindAllString(script, -1) {
		for _, m := range folderArgsRE.FindAllStringSubmatch(line, -1) {
			folders := f.entered
			if m[1] == "mkdir" {
				folders = f.filled
			}
			for _, name := range project.NamesIn(m[2], "") {
				folders[name.Text] = true
			}
		}
	}
	for _, m := range slices.Backward(assignedValueRE.FindAllStringSubmatch(script, -1)) {
		for _, folders := range []map[string]bool{f.entered, f.filled} {
			if folders["$"+m[1]] || folders["${"+m[1]+"}"] {
				folders[m[2]] = true
			}
		}
	}
	for _, m := range workAreaKeyRE.FindAllStringSubmatch(script, -1) {
		f.filled[m[1]] = true
	}
	return f
}

// withoutWorkAreas returns the names of a text, with the files that it names in a work area in place of that area.
//
// It looks only at the names that begin with an inherited variable, or with checksAll at all. Jobs rely on the others
// being watched whole, such as /data/run in `cd /data/run; make`.
func (pn *pathNamer) withoutWorkAreas(names []project.Name, text string, checksAll bool) []project.Name {
	folders := sync.OnceValue(func() scriptFolders { return findScriptFolders(text) })
	findRule := func(name project.Name) string {
		return workAreaCase{name.Text, pn.expandVariables(name.Text), folders()}.findRule()
	}
	var data []project.Name
	entered := map[string]bool{}
	for _, name := range names {
		isChecked := checksAll || pn.beginsWithInheritedVariable(name.Text)
		if !isChecked || findRule(name) == "" {
			data = append(data, name)
		} else if dir := pn.expandVariables(name.Text); folders().entered[name.Text] && filepath.IsAbs(dir) {
			entered[filepath.Clean(dir)] = true
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(entered)) {
		if dir == pn.dir || strings.Contains(dir, "*") {
			continue
		}
		for _, name := range project.NamesIn(text, "") {
			path := filepath.Join(dir, pn.expandVariables(name.Text))
			isEntry := filepath.IsLocal(name.Text) && strings.Trim(path[len(dir):], "/*") != ""
			if isEntry && len(project.GlobAll(path)) > 0 && findRule(name) == "" {
				name.Text = path
				data = append(data, name)
			}
		}
	}
	return data
}

func (pn *pathNamer) beginsWithInheritedVariable(text string) bool {
	if !strings.HasPrefix(text, "$") {
		return false
	}
	m := firstVariableRE.FindStringSubmatch(text)
	if m == nil {
		return false
	}
	_, isOwn := pn.lookUpOwnVariable(m[1])
	return !isOwn
}
