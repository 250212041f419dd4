// SPDX-License-Identifier: Apache-2.0

package project

import (
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxSource is the size in bytes of the largest source file that is scanned.
const maxSource = 8 << 20

// builtins are modules that Python never looks for in a directory: they are
// built into the interpreter, or loaded before the program.
var builtins = strings.Fields("sys builtins time _thread marshal posix errno itertools gc atexit faulthandler signal _io _imp _warnings _weakref " +
	"os io abc site codecs encodings stat posixpath genericpath zipimport __future__ _collections_abc")

// pyProgram is one run of the Python interpreter. It follows imports along its
// own sys.path, and the data files that may name modules.
type pyProgram struct {
	*Finder
	cwd string
	// paths are the directories of sys.path in which code is followed.
	paths []string
	seen  map[string]bool // files that were scanned
	// alwaysImported has the files that imports lead to, with false for those that a run may do without.
	alwaysImported map[string]bool
	// missing are the imports that were not found yet: sys.path may grow.
	missing   []missingImport
	evaluator *pyEvaluator
}

type missingImport struct {
	f *pyFile
	m pyImport
}

func newPyProgram(f *Finder, cwd string, paths []string) *pyProgram {
	p := &pyProgram{Finder: f, cwd: cwd, seen: map[string]bool{}, alwaysImported: map[string]bool{}}
	p.evaluator = &pyEvaluator{program: p, options: map[string][]string{}}
	for _, d := range paths {
		p.addSearchDir(d, false)
	}
	return p
}

func (p *pyProgram) abs(path string) string {
	if !filepath.IsAbs(path) {
		path = filepath.Join(p.cwd, path)
	}
	return filepath.Clean(path)
}

// addSearchDir adds a directory to sys.path, and retries the missing imports.
func (p *pyProgram) addSearchDir(dir string, first bool) {
	dir = p.abs(dir)
	if slices.Contains(p.paths, dir) || !p.follows(dir) || !isDir(dir) {
		return
	}
	if first {
		p.paths = slices.Insert(p.paths, 0, dir)
	} else {
		p.paths = append(p.paths, dir)
	}
	again := p.missing
	p.missing = nil
	for _, w := range again {
		p.followImport(w.f, w.m)
	}
}

// runScript scans `python path`. Python looks for modules beside the script,
// after resolving a link.
func (p *pyProgram) runScript(path, why string) {
	target := path
	if real := p.realPath(path); p.inside(real) {
		target = real
	}
	p.addSearchDir(filepath.Dir(target), true)
	p.addSearchDir(filepath.Dir(p.followLink(path)), true)
	p.Log.addSource(path, why)
	before := len(p.Log.found)
	if p.scanModule(path); target != path && len(p.Log.found) > before {
		p.Log.addSource(target, p.displayName(path)+" leads to it")
	}
}

// runModule scans `python -m name`.
func (p *pyProgram) runModule(name, why string) {
	p.addSearchDir(p.cwd, true)
	files := p.filesOfModule(name)
	if main := p.filesOfModule(name + ".__main__"); len(files) > 0 && filepath.Base(files[len(files)-1]) == "__init__.py" || len(main) > 0 {
		files = main
	}
	p.FoundProgram = p.FoundProgram || len(files) > 0
	p.Python.noteImport(pyImport{module: name, isUnconditional: true}, len(files) > 0)
	for _, file := range files {
		noteEditableImport(p.Finder, name, file, p.cwd)
		p.Log.addSource(file, why)
		p.scanModule(file)
	}
}

// notebookCode returns the code cells of a Jupyter notebook.
func notebookCode(src []byte) []byte {
	var n struct {
		Cells []struct {
			Type   string          `json:"cell_type"`
			Source json.RawMessage `json:"source"`
		} `json:"cells"`
	}
	_ = json.Unmarshal(src, &n) // an invalid notebook has no cells
	var code []byte
	for _, c := range n.Cells {
		var lines []string
		if json.Unmarshal(c.Source, &lines) != nil {
			lines = make([]string, 1)
			_ = json.Unmarshal(c.Source, &lines[0]) // else it is empty
		}
		if c.Type == "code" {
			code = append(append(code, strings.Join(lines, "")...), '\n')
		}
	}
	return code
}

// scanModule follows what a module imports and opens.
func (p *pyProgram) scanModule(path string) {
	if p.seen[path] || p.Log.full() || p.StopsAtProgram && p.FoundProgram {
		return
	}
	p.seen[path] = true
	if strings.HasSuffix(path, ".so") || strings.HasSuffix(path, ".pyd") {
		return
	}
	f := p.parsePythonFile(path)
	if f == nil {
		return
	}
	// sys.path first, since it decides what imports find.
	calls := pyCallScanner{pyProgram: p, file: f}
	calls.scanCalls(true)
	for _, m := range f.imports {
		switch m.module {
		case "dotenv", "decouple", "environs":
			p.Log.addDotenv(filepath.Dir(path), "loaded by "+p.displayName(path))
		case "git":
			p.Log.usesWorkTree = true
		}
		p.followImport(f, m)
	}
	calls.scanCalls(false)
}

// followImport finds the modules of an import, adds them, and reads them.
func (p *pyProgram) followImport(f *pyFile, m pyImport) {
	files := p.resolveImport(f, m)
	p.noteImportedFiles(f, m, files)
	if len(files) == 0 {
		if m.level == 0 {
			p.missing = append(p.missing, missingImport{f, m})
		}
		return
	}
	noteEditableImport(p.Finder, m.module, files[0], filepath.Dir(f.path))
	why := "imported by " + p.displayName(f.path)
	for _, file := range files {
		p.Log.addSource(file, why)
	}
	for _, file := range files {
		p.scanModule(file)
	}
}

// noteImportedFiles records whether each run needs an import of f, which leads to files.
func (p *pyProgram) noteImportedFiles(f *pyFile, m pyImport, files []string) {
	always, isImported := p.alwaysImported[f.path]
	isProgram := !isImported || filepath.Base(f.path) == functionUses
	m.isUnconditional = isProgram && m.isInMain || always && m.isUnconditional
	p.Python.noteImport(m, len(files) > 0)
	for _, file := range files {
		was, isKnown := p.alwaysImported[file]
		if was || !isKnown && p.seen[file] { // the latter is the program
			continue
		}
		p.alwaysImported[file] = m.isUnconditional
		if scanned := p.pyFiles[file]; scanned != nil && isKnown && m.isUnconditional {
			for _, inner := range scanned.imports {
				p.noteImportedFiles(scanned, inner, p.resolveImport(scanned, inner))
			}
		}
	}
}

// resolveImport returns the files of an import: each parent package, the
// module, and the imported names that are modules.
func (p *pyProgram) resolveImport(f *pyFile, m pyImport) []string {
	roots := p.paths
	if m.level > 0 {
		dir := filepath.Dir(f.path)
		for range m.level - 1 {
			dir = filepath.Dir(dir)
		}
		if !p.follows(dir) {
			return nil
		}
		roots = []string{dir}
	} else if top, _, _ := strings.Cut(m.module, "."); slices.Contains(builtins, top) {
		return nil
	}
	var files []string
	dirs := roots
	if m.module != "" {
		files, dirs = p.findModule(roots, m.module)
		if len(files) == 0 && len(dirs) == 0 {
			return nil
		}
	}
	names := m.names
	if slices.Contains(names, "*") {
		names = nil
		if len(files) > 0 {
			if g := p.parsePythonFile(files[len(files)-1]); g != nil {
				names = g.exportedNames()
			}
		}
	}
	for _, n := range names {
		sub, _ := p.findModule(dirs, n)
		files = append(files, sub...)
	}
	return files
}

// filesOfModule returns the files of a module given by its absolute name.
func (p *pyProgram) filesOfModule(name string) []string {
	files, _ := p.findModule(p.paths, name)
	return files
}

// findModule looks for a.b.c in dirs as Python does: in each, a package first,
// then an extension module, then a source file. A directory without __init__.py
// is a namespace package if nothing else matches. It returns the files, and the
// directories of the module's submodules.
func (p *pyProgram) findModule(dirs []string, name string) (files, below []string) {
	for part := range strings.SplitSeq(name, ".") {
		if len(dirs) == 0 || part == "" {
			return nil, nil
		}
		file, pkg := "", ""
		var spaces []string
		for _, d := range dirs {
			in := p.listDir(d)
			sub := filepath.Join(d, part)
			if in.names[part] && p.listDir(sub).names["__init__.py"] {
				file, pkg = filepath.Join(sub, "__init__.py"), sub
				break
			}
			if ext := in.extensions[part]; ext != "" {
				file = filepath.Join(d, ext)
				break
			}
			if in.names[part+".py"] {
				file = sub + ".py"
				break
			}
			if in.names[part] && isDir(sub) {
				spaces = append(spaces, sub)
			}
		}
		switch {
		case pkg != "":
			dirs = []string{pkg}
		case file != "":
			dirs = nil
		default:
			if dirs = spaces; len(dirs) == 0 {
				return nil, nil
			}
		}
		if file != "" {
			files = append(files, file)
		}
	}
	return files, dirs
}

// addAllModules adds every module below dir, for a package that discovers its
// modules at run time.
func (p *pyProgram) addAllModules(dir, why string) {
	for _, name := range slices.Sorted(maps.Keys(p.listDir(dir).names)) {
		path := filepath.Join(dir, name)
		switch {
		case strings.HasSuffix(name, ".py"):
			p.Log.addSource(path, why)
			p.scanModule(path)
		case !strings.HasPrefix(name, ".") && name != "__pycache__" && p.listDir(path).names["__init__.py"]:
			p.addAllModules(path, why)
		}
	}
}

// scanData scans a data file for the files and modules that it names, and
// reports whether its format can name any.
func (p *pyProgram) scanData(path string) bool {
	switch extension := extensionOf(path); {
	case slices.Contains(settingsFiles, extension):
		p.scanSettings(path)
	case slices.Contains(listFiles, extension):
		p.scanList(path, p.cwd)
	case slices.Contains(pickleFiles, extension):
		p.scanPickle(path)
	default:
		return false
	}
	return true
}

// scanPickle follows the modules of the classes in a pickle, because loading it
// imports them. Files of torch.save begin with a pickle.
func (p *pyProgram) scanPickle(path string) {
	if p.seen[path] || p.pickles >= maxPickles || !isFile(path) {
		return
	}
	p.seen[path] = true
	p.pickles++
	file, err := os.Open(path)
	if err != nil {
		return
	}
	defer file.Close() // opened for reading
	data, err := io.ReadAll(io.LimitReader(file, pickleHead))
	if err != nil {
		return
	}
	for _, module := range pickledModules(data) {
		p.followImport(&pyFile{path: path}, pyImport{module: module})
	}
}

// scanSettings looks for what a configuration names, such as
// `dataset: data/a.csv`: files, directories and modules. It does not parse the
// format, and knows only the key before each value.
func (p *pyProgram) scanSettings(path string) {
	key := "settings\x00" + p.cwd + "\x00" + path
	if p.scanned[key] || p.Log.full() {
		return
	}
	p.scanned[key] = true
	src := readSource(path)
	if len(src) > maxSettings {
		return
	}
	option := ""
	for _, m := range settingsWord.FindAllStringSubmatch(settingsComment.ReplaceAllString(string(src), ""), -1) {
		if m[2] != "" {
			option = m[1]
			continue
		}
		p.scanSetting(path, option, m[1])
	}
	for _, m := range settingsText.FindAllStringSubmatch(settingsCommentLine.ReplaceAllString(string(src), ""), -1) {
		value := strings.TrimSpace(m[4] + m[5])
		if m[1] != "" && json.Unmarshal([]byte(m[1]), &value) != nil {
			value = m[1][1 : len(m[1])-1]
		}
		if m[2] != "" {
			option = value
			continue
		}
		if option = cmp.Or(m[3], option); strings.ContainsAny(value, " ,:=[]{}#;'") || strings.Contains(m[1], `\`) {
			p.scanSetting(path, option, value)
		}
	}
}

// scanSetting looks for what a value names in the configuration at path.
func (p *pyProgram) scanSetting(path, option, value string) {
	reading, why := isInputOption(option), "named in "+p.displayName(path)
	switch {
	case value == "" || len(value) > maxPath || isOutputOption(option):
		return
	case filepath.IsAbs(value):
		if file := filepath.Clean(value); reading && isFile(file) && !p.inside(file) {
			p.Log.addProbable(file, why)
		}
		return
	case !reading && !strings.ContainsAny(value, "/.") && !hasWord(option, pathWord):
		return
	case moduleName.MatchString(value) && p.followNamedModule(path, value):
		return
	}
	for _, dir := range []string{p.cwd, filepath.Dir(path)} {
		file := filepath.Join(dir, value)
		if !p.inside(file) && (!p.InPlace || !reading) || p.looksLikeOutput(file) || file == p.Base || !isFile(file) && !isDir(file) {
			continue
		}
		if reading {
			p.Log.addData(file, why)
		} else {
			p.Log.addPossible(file, why)
		}
		p.scanData(file)
		return
	}
}

// followNamedModule follows a module that a configuration names, or a class in it: models.mlp.MLP.
func (p *pyProgram) followNamedModule(path, name string) bool {
	module, class, ok := cutLast(name)
	if !ok {
		return false
	}
	for _, m := range []pyImport{{module: name}, {module: module, names: []string{class}}} {
		if by := (&pyFile{path: path}); len(p.resolveImport(by, m)) > 0 {
			p.followImport(by, m)
			return true
		}
	}
	return false
}

// addNamedSettings adds the configurations and groups that a text names,
// recursively. It is used when they share their directory with the rest of the
// project.
func (p *pyProgram) addNamedSettings(dir, text, why string) {
	for _, word := range hydraWord.FindAllString(text, -1) {
		for _, name := range []string{word, word + ".yaml", word + ".yml"} {
			path := filepath.Join(dir, name)
			if !p.listDir(dir).names[name] || p.seen[path] || name[0] == '.' {
				continue
			}
			files := []string{path}
			if isDir(path) && !p.looksLikeOutput(path) {
				p.seen[path], files = true, settingsBelow(path)
			}
			for _, file := range files {
				if extension := extensionOf(file); (extension == "yaml" || extension == "yml") && !p.seen[file] {
					p.seen[file] = true
					p.Log.addData(file, why)
					p.scanSettings(file)
					p.addNamedSettings(dir, string(readSource(file)), why)
				}
			}
		}
	}
}
