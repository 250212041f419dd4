// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"cmp"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"unicode"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/sys/filerights"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The bounds of the search for one process.
const (
	maxScripts     = 32
	maxScriptBytes = 64 << 10
	maxPlaces      = 128
	// maxEntriesOfPlace tells a folder of outputs from a data set or /tmp.
	maxEntriesOfPlace = 128
	maxLooks          = 1024
	// maxDepth is how many folders below a place a file may lie.
	maxDepth = 2
)

// namedPlaces finds the files that a process may have written unseen. It takes every absolute path in its command, its
// job's variables and the scripts that it has opened for a place to look at, and knows no language.
type namedPlaces struct {
	spec   *volleyv1.JobSpec
	rights *filerights.Rights
	trial  Trial
	// ownValues are the values of its parameters that are no numbers.
	ownValues []string
	scripts   map[string]bool // by absolute path

	// words has the names of files and folders in all those texts.
	words     map[string]bool
	looksLeft int
}

func newNamedPlaces(job *Recorder, trial Trial) *namedPlaces {
	p := &namedPlaces{spec: job.spec, rights: job.Rights, trial: trial, scripts: map[string]bool{}, words: map[string]bool{}, looksLeft: maxLooks}
	for _, value := range trial.Point.All() {
		if text := filepath.Base(value.String()); strings.ContainsFunc(text, unicode.IsLetter) {
			p.ownValues = append(p.ownValues, strings.ToLower(strings.TrimSuffix(text, filepath.Ext(text))))
		}
	}
	return p
}

// addScript takes any input that the process has opened.
func (p *namedPlaces) addScript(abs string) {
	isText := reads.IsSourceText(abs) || slices.Contains([]string{"", ".json", ".cfg", ".conf", ".ini", ".env", ".bash", ".sbatch", ".R", ".jl"}, filepath.Ext(abs))
	if isText && len(p.scripts) < maxScripts {
		p.scripts[abs] = true
	}
}

// findChanged returns the changed files, without links, to which the names in the texts lead from a place. more are
// further places. Those for which isOwn holds are left out.
func (p *namedPlaces) findChanged(more []string, isOwn func(abs string) bool, isChanged func(fs.FileInfo) bool) map[string]bool {
	found := map[string]bool{}
	isVisited := map[string]bool{}
	var files []string // the places that are changed files
	for _, place := range slices.Concat(p.listPlaces(), more) {
		real, err := filepath.EvalSymlinks(place)
		if err != nil || isVisited[real] || isOwn(real) {
			continue
		}
		isVisited[real] = true
		info, err := os.Stat(real)
		switch {
		case err != nil:
		case info.IsDir():
			for _, abs := range p.listChangedIn(real, maxDepth, isChanged) {
				found[abs] = true
			}
		case isChanged(info):
			files = append(files, real)
		}
	}
	hasOwnFile := slices.ContainsFunc(files, p.isFileOfPoint) // then a script may list those of all points
	for _, abs := range files {
		if !hasOwnFile || p.isFileOfPoint(abs) {
			found[abs] = true
		}
	}
	return found
}

// listPlaces also fills words.
func (p *namedPlaces) listPlaces() (places []string) {
	variables := map[string]string{}
	for _, item := range p.trial.Env {
		name, value, _ := strings.Cut(item, "=")
		variables[name] = value
	}
	texts := slices.Concat(p.trial.Command, []string{p.spec.GetRun(), p.spec.GetWorkdir()})
	for _, v := range p.spec.GetEnv() {
		texts = append(texts, variables[v.GetName()])
	}
	for _, abs := range slices.Sorted(maps.Keys(p.scripts)) {
		texts = append(texts, p.readScript(abs))
	}
	for _, text := range texts {
		for word := range strings.FieldsFuncSeq(expandVariables(text, variables), isOutsidePath) {
			if name := filepath.Base(word); filepath.IsAbs(word) || !isNumber(name) { // any script has a 0 or a 1
				p.words[name] = true
			}
			if filepath.IsAbs(word) && filepath.Clean(word) != "/" {
				places = append(places, word)
			}
		}
	}
	for _, w := range p.spec.GetProvenance().GetWatched() {
		if !w.GetCopied() && len(w.GetTasks()) == 0 { // the others are in the commands of their tasks
			places = append(places, provenance.AbsolutePath(p.spec, w.GetPath()))
		}
	}
	for _, in := range p.spec.GetInputs() {
		if in.GetExternal() != "" { // tasks get a link
			places = append(places, in.GetExternal())
		}
	}
	return places[:min(len(places), maxPlaces)]
}

// expandVariables puts a letter for an unknown variable, so that what follows it does not pass for an absolute path.
func expandVariables(text string, variables map[string]string) string {
	return os.Expand(strings.ReplaceAll(text, "~/", "$HOME/"), func(reference string) string {
		name, fallback, _ := strings.Cut(reference, ":-")
		return cmp.Or(variables[name], fallback, "x")
	})
}

func isOutsidePath(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune("\"'`=:;,<>|&()[]{}", r)
}

func (p *namedPlaces) readScript(abs string) string {
	f, err := openWithoutWaiting(p.rights, abs)
	if err != nil {
		return ""
	}
	defer f.Close() // only read
	text, _ := io.ReadAll(io.NewSectionReader(f, 0, maxScriptBytes))
	return string(text)
}

// listChangedIn leaves out what may be the own file of another trial, which changes at the same time.
func (p *namedPlaces) listChangedIn(dir string, depth int, isChanged func(fs.FileInfo) bool) (files []string) {
	for _, e := range p.listEntries(dir) {
		name := e.Name()
		info, err := e.Info()
		switch {
		case err != nil || strings.HasPrefix(name, "."):
		case p.isNamedAfterPoint(name) && (e.IsDir() || isChanged(info)):
			return nil // then so are the files of the other points
		case !p.words[name]:
		case e.IsDir() && depth > 0:
			files = append(files, p.listChangedIn(filepath.Join(dir, name), depth-1, isChanged)...)
		case info.Mode().IsRegular() && isChanged(info):
			files = append(files, filepath.Join(dir, name))
		}
	}
	return files
}

// listEntries returns none for a large folder, or when the search has cost enough.
func (p *namedPlaces) listEntries(dir string) []fs.DirEntry {
	if p.looksLeft <= 0 {
		return nil
	}
	f, err := openWithoutWaiting(p.rights, dir)
	if err != nil {
		return nil
	}
	defer f.Close() // only read
	entries, _ := f.ReadDir(maxEntriesOfPlace + 1)
	if len(entries) > maxEntriesOfPlace {
		entries = nil
	}
	p.looksLeft -= 1 + len(entries)
	return entries
}

func (p *namedPlaces) isFileOfPoint(abs string) bool {
	return p.isNamedAfterPoint(filepath.Base(abs)) || p.isNamedAfterPoint(filepath.Base(filepath.Dir(abs)))
}

// isNamedAfterPoint reports whether a value is a whole part of a name: "adam" in model_adam.pt, but not "a".
func (p *namedPlaces) isNamedAfterPoint(name string) bool {
	parts := " " + strings.Join(splitAtPunctuation(name), " ") + " "
	return slices.ContainsFunc(p.ownValues, func(value string) bool {
		return strings.Contains(parts, " "+strings.Join(splitAtPunctuation(value), " ")+" ")
	})
}

// isInCommand reports whether an argument has the name of a file, or that of its folder.
func (p *namedPlaces) isInCommand(abs string) bool {
	words := p.listWordsOfCommand()
	return slices.Contains(words, filepath.Base(abs)) || slices.Contains(words, filepath.Base(filepath.Dir(abs)))
}

func (p *namedPlaces) listWordsOfCommand() []string {
	arguments := p.trial.Command[min(1, len(p.trial.Command)):]
	return strings.FieldsFunc(strings.Join(arguments, " "), func(r rune) bool { return r == '/' || isOutsidePath(r) })
}

// revealFolders takes the dot from the hidden folders of a path that the arguments name. The user has chosen those, and no library.
func (p *namedPlaces) revealFolders(name string) string {
	if !strings.Contains("/"+name, "/.") {
		return name
	}
	named := p.listWordsOfCommand()
	parts := strings.Split(name, "/")
	for i, part := range parts {
		if part != ".." && slices.Contains(named, part) {
			parts[i] = strings.TrimPrefix(part, ".")
		}
	}
	return strings.Join(parts, "/")
}

func isNumber(word string) bool {
	_, err := strconv.ParseFloat(word, 64)
	return err == nil
}

func splitAtPunctuation(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

// openWithoutWaiting does not block on a pipe that a task has put in the place of a file.
func openWithoutWaiting(rights *filerights.Rights, abs string) (*os.File, error) {
	return rights.Open(func() (*os.File, error) { return os.OpenFile(abs, os.O_RDONLY|syscall.O_NONBLOCK, 0) })
}
