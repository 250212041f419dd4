// SPDX-License-Identifier: Apache-2.0

package project

import (
	"bufio"
	"cmp"
	"debug/elf"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/sys/plainfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Options describes the project and the tasks to a Finder.
type Options struct {
	// Dirs hold the project: nothing else belongs to it.
	Dirs []string
	// Above are files and directories in the parents of Base that belong to
	// the project as well: see [Probe].
	Above []string
	// Base is the working directory of the tasks, as a path on this machine.
	Base string
	// SubmitDir is the directory of the job file. Default: the first of Dirs.
	SubmitDir string
	// Path and Home are PATH and HOME if the job does not set them.
	Path, Home string
	// InPlace says that the tasks run in Base itself, so that their outputs
	// stay there.
	InPlace bool
	// Mounts are the paths that are mounted in the tasks' image. A path in one
	// is also looked for after KEY=, as dd and Hydra take it.
	Mounts []string
	// StopsAtProgram is for a caller that asks only for FoundProgram: no Python
	// module is scanned once that is set.
	StopsAtProgram bool
	// Cache keeps parsed programs for other Finders. It may be nil.
	Cache Cache

	// rootLink is set by a Probe: a link to "/", with which Base begins.
	rootLink string
}

// Finder scans commands, and the programs that they run, for the files that
// they use.
type Finder struct {
	*tree
	// Log has the results.
	Log *AccessLog
	// FoundProgram says that a command names a script or an executable by a
	// relative path, a module or a makefile, and that it exists.
	FoundProgram bool
	Python       PythonUse

	uv uvProjects
	// words are those of the current command, givenOptions its options.
	words, givenOptions []string
	// environments are those that programs belong to, and editableDirs the
	// search paths of their editable installs.
	environments, editableDirs []string
	// includes are the compilers' header directories, and moduleDirs those
	// that programs add to the search path of their language.
	includes, moduleDirs []string

	scanned map[string]bool    // by kind of scan, working directory and path
	pyFiles map[string]*pyFile // by path; nil if unreadable
	// nested, rounds and pickles count towards maxNested, maxRounds and
	// maxPickles.
	nested, rounds, pickles int
}

// NewFinder returns a Finder that has scanned nothing yet.
func NewFinder(o Options) *Finder {
	t := &tree{Options: o, Env: map[string]string{}, listings: map[string]*dirList{}, searched: map[string]bool{}, links: map[string]string{}}
	return &Finder{tree: t, Log: newAccessLog(t), scanned: map[string]bool{}, pyFiles: map[string]*pyFile{}}
}

const (
	// maxPath is the length in bytes of the longest path that is looked up.
	maxPath = 4096
	// maxFound is the number of files at which the search stops. The user has
	// to name more in `inputs`.
	maxFound = 100_000
	// maxNamed bounds the empty directories, patterns and listed files that are
	// kept individually.
	maxNamed = 1000
	// maxRounds bounds the iterations of shell loops that are scanned. After
	// that, loop variables are unknown.
	maxRounds = 100
	// maxNested bounds the depth of programs calling programs.
	maxNested = 32
)

// inline is the file name of inline source: `python -c`, `run:`.
const inline = "<text>"

// ByParameter is the reason for a file that a parameter names.
const ByParameter = "named with a parameter"

// searchVariables list the directories in which code is looked for.
var searchVariables = []string{"PATH", "PYTHONPATH", "LD_LIBRARY_PATH", "PERL5LIB", "NODE_PATH", "MATLABPATH", "OCTAVE_PATH"}

// SetVariable sets a variable of the tasks, and scans its value like one of a
// configuration.
func (f *Finder) SetVariable(name, value string) {
	if f.Env[name] = value; !slices.Contains(searchVariables, name) {
		newPyProgram(f, f.Base, nil).scanSetting(filepath.Join(f.Base, inline), name, value)
	}
}

// AddEditableInstalls adds the editable installs of the environment dir, in the
// project top, to Python's search path.
func (f *Finder) AddEditableInstalls(top, dir string) {
	if f.inside(dir) {
		top = environment.ProjectOf(top, dir)
	}
	root := f.withoutRootLink(top)
	dirs, _ := Remember(f.Cache, "editable installs in "+root, f.withoutRootLink(dir), func() (dirs [2][]string, _ error) {
		dirs[0], dirs[1] = environment.EditableDirs(root, f.withoutRootLink(dir))
		return dirs, nil
	})
	inside := slices.Clone(dirs[0])
	outside := dirs[1]
	if top != root {
		for i := range inside {
			inside[i] = f.rootLink + inside[i]
		}
	}
	f.editableDirs = slices.Concat(f.editableDirs, inside, outside)
	for _, dir := range outside {
		f.searchOutside(dir, true)
	}
}

// AddEditableDirs adds folders to Python's search path, as editable installs do.
func (f *Finder) AddEditableDirs(dirs ...string) { f.editableDirs = append(f.editableDirs, dirs...) }

// Command scans a program and its arguments.
func (f *Finder) Command(words []string) { f.scanCommand(words, f.Base, nil, "") }

// Script scans a script for /bin/sh, or for the program in its `#!` line.
func (f *Finder) Script(text string) {
	line, _, _ := strings.Cut(text, "\n")
	kind := shebangLanguage(line)
	if kind != "" {
		f.addEnvironments(strings.Fields(strings.TrimPrefix(line, "#!")), f.Base, nil)
	}
	switch kind {
	case "", "sh":
		scanShell(f, text, f.Base, "", "", nil)
	case "py":
		f.scanPythonText(text, f.Base, f.pythonPath(f.Base, nil))
	default:
		scanSource(f, []byte(text), filepath.Join(f.Base, inline), kind, f.Base)
	}
}

// ExpandedCommand is Command for words whose placeholders have been replaced.
// It also adds the files that they name, which the caller has not seen.
func (f *Finder) ExpandedCommand(words []string) { f.scanCommand(words, f.Base, nil, ByParameter) }

// ExpandedScript is the same for a shell script. Scripts for other programs
// have no placeholders.
func (f *Finder) ExpandedScript(text string) { scanShell(f, text, f.Base, "", ByParameter, nil) }

// Mention records a word with placeholders, whose literal prefix may be the
// path of a directory or of something in one. before is the preceding word.
func (f *Finder) Mention(before, text string) {
	f.Log.mention(text, f.Base, "named by the command")
	if option, value, ok := strings.Cut(text, "="); ok {
		before, text = option, value
	}
	if strings.HasPrefix(before, "-") && isOutputOption(before) {
		f.Log.noteOutput(placeholder.ReplaceAllString(text, "*"), f.Base)
	}
}

// scanCommand scans one command that runs in cwd. If why is set, the caller has
// not seen the files that it names, and they are added for that reason. An
// empty word is unknown.
func (f *Finder) scanCommand(words []string, cwd string, env map[string]string, why string) {
	if f.nested++; f.nested > maxNested || f.Log.full() {
		f.nested--
		return
	}
	defer func(words, given []string) { f.nested, f.words, f.givenOptions = f.nested-1, words, given }(f.words, f.givenOptions)
	f.words, f.givenOptions = words, nil
	f.Log.hiddenWrites = f.Log.hiddenWrites || len(words) > 0 && !hasKnownWrites(filepath.Base(words[0]))
	f.Log.noteGit(words)
	for _, w := range words {
		if option, _, _ := strings.Cut(w, "="); strings.HasPrefix(w, "-") {
			f.givenOptions = append(f.givenOptions, option)
		}
	}
	f.addEnvironments(words, cwd, env)
	paths := f.pythonPath(cwd, env)
	f.addFromPath(words, cwd, paths, env)
	written := outputArgs(words)
	if len(words) > 0 && (words[0] == "find" || cwd != f.Base && (words[0] == "ls" || words[0] == "tree" || words[0] == "du")) &&
		(len(words) == 1 || words[0] == "find" && strings.HasPrefix(words[1], "-") || !slices.ContainsFunc(words[1:], func(w string) bool { return !strings.HasPrefix(w, "-") })) {
		f.Log.addDirectory(cwd, "listed by the command")
	}
	f.Log.noteCompressed(words, cwd)
	for _, w := range words {
		if dir, ok := strings.CutPrefix(w, "-I"); ok && dir != "" { // of a compiler, or of perl
			f.includes = append(f.includes, f.ownSearchPath(dir, cwd)...)
		}
	}
	for i := 0; i < len(words); i++ {
		w := words[i]
		if written[i] && w != "" {
			_, value, ok := strings.Cut(w, "=")
			if !ok {
				value = w
			}
			if !filepath.IsAbs(value) {
				value = filepath.Join(cwd, value)
			}
			f.Log.noteWrite(value)
			continue
		}
		if value, ok := strings.CutPrefix(w, "PYTHONPATH="); ok { // env PYTHONPATH=src python …
			paths = append(f.searchPath(value, cwd), paths...)
			continue
		}
		switch base := filepath.Base(w); {
		case w == "":
		case pythonName.MatchString(base):
			i = f.scanPythonArgs(words, i+1, cwd, paths, why)
		case shells[base] && findInlineScript(words[i+1:]) >= 0:
			scanShell(f, words[i+1+findInlineScript(words[i+1:])], cwd, "", why, env)
			return
		case i == 0 && w == "eval":
			scanShell(f, strings.Join(words[1:], " "), cwd, "", why, env)
			return
		case (w == "-m" || w == "--module") && i+1 < len(words) && moduleName.MatchString(words[i+1]): // torchrun -m, accelerate launch -m
			f.runPythonModule(words[i+1], cwd, paths, why)
			i++
		case base == "pytest" || base == "py.test":
			f.addTests(words[i+1:], cwd, paths)
		case base == "make" || base == "gmake":
			f.scanMake(words[i+1:], cwd, env)
			return
		case launchers[base] != nil:
			for _, name := range launchers[base] {
				f.Log.addIfExists(filepath.Join(cwd, name), "read by "+base)
			}
			if base == "uv" {
				f.Python.noteUvCommand(words[i+1:])
				f.scanUvCommand(words[i+1:], cwd, env)
				paths = slices.Concat(paths, f.uv.editableDirs)
			}
		case i == 0 && slices.Contains(builders, base):
			f.Log.addDirectory(cwd, "built by "+base)
			return
		default:
			f.scanArgument(words, i, cwd, paths, env, why)
		}
	}
}

// findInlineScript returns the index of the script of -c among the arguments of a shell, or -1.
func findInlineScript(args []string) int {
	isInline := false
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case strings.HasPrefix(arg, "--"):
		case strings.HasPrefix(arg, "-"):
			isInline = isInline || strings.Contains(arg, "c")
			if strings.HasSuffix(arg, "o") || strings.HasSuffix(arg, "O") { // -o pipefail
				i++
			}
		case isInline:
			return i
		default:
			return -1
		}
	}
	return -1
}

// addFromPath adds a program that PATH finds in the project, or one of the
// user's own elsewhere. It skips interpreters, build tools and volley itself.
func (f *Finder) addFromPath(words []string, cwd string, paths []string, env map[string]string) {
	for len(words) > 1 && (slices.Contains(wrappers, words[0]) || strings.Contains(words[0], "=")) {
		words = words[1:]
	}
	if len(words) == 0 || words[0] == "" || strings.Contains(words[0], "/") {
		return
	}
	name, path := words[0], f.lookPath(words[0], cwd, env)
	if path == "" {
		return
	}
	if !f.inside(path) {
		if name == "volley" || shebangLanguage("#!"+name) != "" || slices.Contains(builders, name) {
			return
		}
		isInstalled := environment.Is(filepath.Dir(filepath.Dir(path))) || plainfile.IsWithinAny(f.realPath(path), systemDirs)
		if isInstalled || !f.followFile(path, true) {
			return
		}
	}
	f.Log.addSource(path, "found by PATH")
	f.addInterpreter(path, cwd, env)
	f.scanProgram(path, cwd, paths, env)
}

// scanArgument scans a word of a command that may be a file: a program, or an
// input of one.
func (f *Finder) scanArgument(words []string, i int, cwd string, paths []string, env map[string]string, why string) {
	w, option := words[i], ""
	key, rest, hasPath := strings.Cut(w, "=/")
	isAssignment := hasPath && i > 0 && !strings.ContainsAny(key, " \n")
	if isAssignment && plainfile.IsWithinAny("/"+rest, f.Mounts) {
		option, w = key, "/"+rest
	} else if strings.HasPrefix(w, "-") {
		option, w, _ = strings.Cut(w, "=")
	} else if i > 0 && strings.HasPrefix(words[i-1], "-") && !strings.Contains(words[i-1], "=") {
		option = words[i-1]
	}
	if kind := shebangLanguage("#!" + words[0]); slices.Contains(evalOptions, option) && languages[kind].comment != "" {
		scanSource(f, []byte(w), filepath.Join(cwd, inline), kind, cwd)
		return
	}
	if w == "" || len(w) > maxPath || strings.ContainsAny(w, "\n\x00") || i == 0 && !strings.Contains(w, "/") {
		return
	}
	w = f.expandHome(w)
	path, absolute := f.resolve(w, cwd)
	if i == 0 && isFile(path) {
		f.addInterpreter(path, cwd, env)
		paths = append(slices.Clip(paths), f.editableDirs...)
	}
	if filepath.IsAbs(w) {
		before := f.Log.absolute
		defer func() { f.Log.absolute = before }()
		if f.Log.absolute = true; why == "" { // the caller only adds relative paths
			why = "named by the command"
		}
	}
	info, err := os.Stat(path)
	if _, written := f.Log.written[path]; !written && !filepath.IsAbs(w) && !isOutputOption(option) && isFile(path) {
		f.FoundProgram = f.FoundProgram || i == 0 || isCode(path) || extensionOf(path) == "" && scriptLanguage(path) != ""
	}
	switch {
	case err != nil:
		f.Log.mention(w, cwd, "named by the command")
		if i > 0 && !isOutputOption(option) {
			for _, file := range f.filesWithPrefix(path) {
				f.Log.addPossible(file, "named by the command")
			}
		}
	case !f.inside(path) && (i == 0 || isCode(path)) && !isOutputOption(option) && (absolute || f.InPlace):
		if !plainfile.IsWithinAny(path, f.environments) && filepath.Base(path) != "volley" && f.followFile(path, true) {
			f.Log.addOutside(path, cmp.Or(why, "named by the command"))
			f.scanProgram(path, cwd, paths, env)
		}
	case !f.inside(path) && (filepath.IsAbs(w) || f.InPlace) && !isOutputOption(option) &&
		(info.Mode().IsRegular() || info.IsDir() && (isInputOption(option) || slices.Contains(readers, filepath.Base(words[0])))):
		if f.Log.addOutside(path, cmp.Or(why, "named by the command")); f.Log.opened[path] != nil && info.Mode().IsRegular() && scriptLanguage(path) != "" && f.followFile(path, true) {
			f.scanProgram(path, cwd, paths, env)
		}
	case !f.inside(path):
	case info.IsDir() && slices.ContainsFunc(words[:i], func(w string) bool { return w == "pytest" || w == "py.test" }): // see addTests
	case info.IsDir():
		f.scanDirectoryArgument(path, option, filepath.Base(words[0]), cwd)
	case info.Mode().IsRegular():
		if isOutputOption(option) {
			f.Log.noteWrite(path)
			return
		}
		f.Log.noteUse(path)
		switch bare := i > 0 && !strings.ContainsAny(w, "/."); {
		case bare && slices.Contains(readers, filepath.Base(words[0])): // `cat names`, not `echo names`
			f.Log.addData(path, cmp.Or(why, "named by the command"))
		case why != "" && !bare:
			f.Log.addData(path, why)
		}
		for _, program := range words[:i] { // modules named in a configuration are beside the program
			if strings.HasSuffix(program, ".py") {
				paths = append(slices.Clip(paths), filepath.Join(cwd, filepath.Dir(program)))
			}
		}
		f.scanProgram(path, cwd, paths, env)
	}
}

// scanDirectoryArgument scans an argument that is a directory of the project.
func (f *Finder) scanDirectoryArgument(path, option, program, cwd string) {
	why, reader := "named by "+cmp.Or(option, "the command"), slices.Contains(readers, program)
	switch {
	case isOutputOption(option):
		f.Log.addEmptyDir(path, why)
		f.Log.noteOutput(path, cwd)
	case !isInputOption(option) && !reader && f.looksLikeOutput(path):
		f.Log.addEmptyDir(path, "named by the command")
	case option == "--project" && path == cwd: // julia and uv only read the files listed in launchers
	case isInputOption(option) || path == f.Base:
		f.Log.addDirectory(path, why)
	default:
		f.Log.listed[path] = f.Log.listed[path] || reader
		f.Log.addPossible(path, why)
	}
}

// scanProgram scans a file once for each working directory, with the scanner
// for its language.
func (f *Finder) scanProgram(path, cwd string, paths []string, env map[string]string) {
	key := cwd + "\x00" + path
	if f.scanned[key] {
		return
	}
	f.scanned[key] = true
	kind := extensionOf(path)
	if !isCode(path) {
		p := newPyProgram(f, cwd, paths)
		if p.addSearchDir(cwd, false); p.scanData(path) {
			return
		}
		kind = scriptLanguage(path)
	}
	switch kind {
	case "":
		f.scanBinary(path, cwd, env)
	case "py", "ipynb":
		newPyProgram(f, cwd, paths).runScript(path, "")
	case "sh", "bash":
		if src := readSource(path); src != nil {
			scanShell(f, string(src), cwd, path, "run by "+f.displayName(path), env)
		}
	default:
		for _, name := range languages[kind].variables {
			f.moduleDirs = append(f.moduleDirs, f.ownSearchPath(f.getenv(name, env), cwd)...)
		}
		scanSource(f, readSource(path), path, kind, cwd)
	}
}

// addInterpreter adds the environment of the interpreter in a script's `#!`
// line.
func (f *Finder) addInterpreter(script, cwd string, env map[string]string) {
	if line, ok := strings.CutPrefix(firstLine(script), "#!"); ok {
		f.addEnvironments(strings.Fields(line), cwd, env)
	}
}

// addEnvironments adds the environments that contain the programs of a command,
// found by their path or by PATH. That includes a virtual environment that the
// submitter has activated.
func (f *Finder) addEnvironments(words []string, cwd string, env map[string]string) {
	for i, w := range words {
		if w == "" || len(w) > maxPath || i > 0 && !pythonName.MatchString(filepath.Base(w)) {
			continue
		}
		why := "has the program " + filepath.Base(w)
		switch {
		case filepath.IsAbs(w):
			f.Python.noteProgram(w, w)
			f.addEnvironmentOf(filepath.Clean(w), why, false)
		case strings.HasPrefix(w, "~/"):
			f.Python.noteProgram(w, f.expandHome(w))
		case strings.Contains(w, "/"):
			f.addEnvironmentOf(filepath.Join(cwd, w), why, false)
		default:
			file := f.lookPath(w, cwd, env)
			f.Python.noteProgram(w, file)
			_, set := f.Env["PATH"]
			f.addEnvironmentOf(file, why+", by PATH", !set && slices.Contains(filepath.SplitList(f.Path), filepath.Dir(file)))
		}
	}
}

// addEnvironmentOf adds the environment that a file is in, and reports whether
// there is one.
func (f *Finder) addEnvironmentOf(file, why string, active bool) bool {
	if file == "" || !isFile(file) {
		return false
	}
	dir := filepath.Dir(filepath.Dir(file))
	if f.inside(file) {
		dir = ""
		for _, top := range f.Dirs {
			if !f.InPlace {
				top = environment.ProjectOf(top, file)
			}
			if around := environment.Containing(top, filepath.Dir(file)); dir == "" && around != top {
				dir = around
			}
		}
		if dir != "" {
			f.Log.addSource(file, why)
		}
	}
	if dir == "" || !environment.Is(dir) {
		return false
	}
	f.addEnvironment(dir, why, active)
	return true
}

// addEnvironment adds a directory of installed packages as a whole, and the
// search paths of its editable installs.
func (f *Finder) addEnvironment(dir, why string, active bool) {
	if len(f.Dirs) == 0 || slices.Contains(f.environments, dir) {
		return
	}
	f.environments = append(f.environments, dir)
	f.Log.found[dir] = &Found{Path: dir, Why: why, Dir: true, Environment: true, Active: active, Outside: !f.inside(dir)}
	top := f.Dirs[0]
	if i := slices.IndexFunc(f.Dirs, func(top string) bool { return plainfile.IsWithin(dir, top) }); i >= 0 {
		top = f.Dirs[i]
	}
	f.AddEditableInstalls(top, dir)
}

// pythonPath returns PYTHONPATH plus the directories of editable installs.
func (f *Finder) pythonPath(cwd string, env map[string]string) []string {
	return append(f.searchPath(f.getenv("PYTHONPATH", env), cwd), f.editableDirs...)
}

// scanPythonArgs scans the interpreter's options from words[i] up to the
// program, and returns the index of the last word that it consumed.
func (f *Finder) scanPythonArgs(words []string, i int, cwd string, paths []string, why string) int {
	for ; i < len(words); i++ {
		switch w := words[i]; {
		case w == "-m" && i+1 < len(words):
			f.runPythonModule(words[i+1], cwd, paths, why)
			if words[i+1] == "pytest" || words[i+1] == "unittest" {
				f.addTests(words[i+2:], cwd, append(slices.Clip(paths), cwd))
			}
			return i + 1
		case w == "-c" && i+1 < len(words):
			f.scanPythonText(words[i+1], cwd, paths)
			return i + 1
		case w == "-W" || w == "-X":
			i++
		case w == "-" || !strings.HasPrefix(w, "-"):
			return i - 1 // the program is scanned like any other argument
		}
	}
	return i
}

func (f *Finder) runPythonModule(name, cwd string, paths []string, why string) {
	if why == "" {
		why = "run as a module"
	}
	newPyProgram(f, cwd, paths).runModule(name, why)
}

// scanPythonText scans inline Python source.
func (f *Finder) scanPythonText(src, cwd string, paths []string) {
	p := newPyProgram(f, cwd, paths)
	p.addSearchDir(cwd, true)
	path := filepath.Join(cwd, inline)
	delete(f.pyFiles, path)
	f.pyFiles[path] = parsePython(path, []byte(src))
	p.scanModule(path)
	delete(f.pyFiles, path)
}

// parsePythonFile parses a source file once. It returns nil if the file cannot
// be read.
func (f *Finder) parsePythonFile(path string) *pyFile {
	if got, ok := f.pyFiles[path]; ok {
		return got
	}
	f.pyFiles[path] = nil
	parsed, err := Remember(f.Cache, "python", f.withoutRootLink(path), func() (pyFile, error) {
		src := readSource(path)
		if src == nil {
			return pyFile{}, os.ErrInvalid
		}
		if extensionOf(path) == "ipynb" {
			src = notebookCode(src)
		}
		return *parsePython(path, src), nil
	})
	if err == nil {
		parsed.path, f.pyFiles[path] = path, &parsed
	}
	return f.pyFiles[path]
}

// addTests adds what pytest reads: its settings, the tests, and what they import.
func (f *Finder) addTests(words []string, cwd string, paths []string) {
	for _, name := range []string{"pyproject.toml", "pytest.ini", "tox.ini", "setup.cfg"} {
		f.Log.addIfExists(filepath.Join(cwd, name), "read by pytest")
	}
	if path := filepath.Join(cwd, "conftest.py"); isFile(path) {
		f.addTestsBelow(path, cwd, paths)
	}
	var tops []string
	for _, w := range words {
		w, _, _ = strings.Cut(w, "::")
		if path := filepath.Join(cwd, w); w != "" && !strings.HasPrefix(w, "-") && !filepath.IsAbs(w) && (isDir(path) || isFile(path)) {
			tops = append(tops, path)
		}
	}
	if len(tops) == 0 {
		tops = []string{cwd}
	}
	for _, top := range tops {
		f.addTestsBelow(top, cwd, paths)
	}
}

func (f *Finder) addTestsBelow(path, cwd string, paths []string) {
	name := filepath.Base(path)
	switch {
	case isFile(path):
		if name == "conftest.py" || strings.HasSuffix(name, ".py") && (strings.HasPrefix(name, "test_") || strings.HasSuffix(name, "_test.py")) {
			top := filepath.Dir(path) // pytest adds the first directory that is not a package to sys.path
			for f.listDir(top).names["__init__.py"] {
				top = filepath.Dir(top)
			}
			p := newPyProgram(f, cwd, append([]string{top}, paths...))
			p.Log.addSource(path, "found by pytest")
			p.scanModule(path)
		}
	case path == cwd || !strings.HasPrefix(name, ".") && name != "node_modules" && name != "__pycache__" && !environment.Is(path):
		for entry := range f.listDir(path).names {
			f.addTestsBelow(filepath.Join(path, entry), cwd, paths)
		}
	}
}

// scanMake adds the makefile, what it includes, and what its commands run.
func (f *Finder) scanMake(words []string, cwd string, env map[string]string) {
	name := ""
	for i, w := range words {
		if i+1 < len(words) && (w == "-C" || w == "--directory") {
			cwd = filepath.Join(cwd, words[i+1])
		}
		if i+1 < len(words) && (w == "-f" || w == "--file") {
			name = words[i+1]
		}
	}
	for _, n := range []string{name, "GNUmakefile", "makefile", "Makefile"} {
		if path := filepath.Join(cwd, n); n != "" && f.inside(path) && isFile(path) {
			f.FoundProgram = true
			f.Log.addSource(path, "read by make")
			f.scanMakefile(path, cwd, env)
			return
		}
	}
}

func (f *Finder) scanMakefile(path, cwd string, env map[string]string) {
	if f.scanned["make\x00"+path] {
		return
	}
	f.scanned["make\x00"+path] = true
	text := strings.ReplaceAll(string(readSource(path)), "\\\n", " ")
	made, used := f.Log.pos, f.Log.pos // targets are made before they are used
	used.token++
	for line := range strings.SplitSeq(text, "\n") {
		if recipe, ok := strings.CutPrefix(line, "\t"); ok {
			recipe = strings.TrimLeft(recipe, "@-+ ")
			scanShell(f, strings.ReplaceAll(recipe, "$$", "$"), cwd, "", "run by "+f.displayName(path), env)
			continue
		}
		line, _, _ = strings.Cut(line, "#")
		if target, rest, ok := strings.Cut(line, ":"); ok && !strings.Contains(target, "=") && !strings.HasPrefix(rest, "=") {
			f.Log.pos = made
			for t := range strings.FieldsSeq(target) {
				f.Log.noteWrite(filepath.Join(cwd, t))
			}
			line = rest
		}
		// Any word may be a file, as in SRCS = a.c b.c.
		words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t=:|,()", r) })
		included := len(words) > 1 && strings.TrimPrefix(words[0], "-") == "include"
		f.Log.pos = used
		for _, word := range words {
			f.addMakeWord(word, path, cwd, env, included)
		}
	}
}

var compilable = lazyregexp.New(`[^/]\.(c|cc|cpp|cxx|cu|f|for|f90|f95|f03|f08)$`)

// addMakeWord adds the files that a word of a makefile stands for: the source
// of main.o, all matches of src/%.c.
func (f *Finder) addMakeWord(word, makefile, cwd string, env map[string]string, included bool) {
	pattern := strings.ReplaceAll(word, "%", "*")
	if strings.Trim(pattern, "*.") == "" {
		return
	}
	stem, object := strings.CutSuffix(pattern, ".o")
	if object {
		pattern = stem + ".*"
	}
	for _, file := range Glob(filepath.Join(cwd, pattern)) {
		switch {
		case !f.inside(file) || !isFile(file) || object && !compilable.MatchString(file):
		case included:
			f.Log.addSource(file, "read by make")
			f.scanMakefile(file, cwd, env)
		default:
			f.Log.addData(file, "needed by "+f.displayName(makefile))
			f.scanProgram(file, cwd, nil, env)
		}
	}
}

// maxRodata is the size in bytes of the largest .rodata section that is
// scanned.
const maxRodata = 32 << 20

var (
	binaryPath = lazyregexp.New(`[\w.%+/-]{3,}`)
	formatVerb = lazyregexp.New(`%[-+ #0-9.]*[a-z]{1,3}`)
)

// scanBinary finds what a compiled program needs: libraries on its run path,
// and files whose paths are among its strings. `tables/t%d.dat` stands for all
// files of that form.
func (f *Finder) scanBinary(path, cwd string, env map[string]string) {
	b, err := elf.Open(path)
	if err != nil {
		return // not an ELF file
	}
	defer b.Close() //nolint:errcheck // only read
	places := f.ownSearchPath(f.getenv("LD_LIBRARY_PATH", env), cwd)
	for _, tag := range []elf.DynTag{elf.DT_RUNPATH, elf.DT_RPATH} {
		lists, _ := b.DynString(tag) // most have none
		for _, list := range lists {
			origin := strings.NewReplacer("$ORIGIN", filepath.Dir(path), "${ORIGIN}", filepath.Dir(path))
			places = append(places, f.ownSearchPath(origin.Replace(list), cwd)...)
		}
	}
	libraries, _ := b.ImportedLibraries() // none if it is linked statically
	for _, library := range libraries {
		for _, place := range places {
			file := filepath.Join(place, library)
			if !f.inside(file) && f.addEnvironmentOf(file, "has the library "+library, false) {
				break
			}
			if f.follows(file) && isFile(file) {
				f.Log.addSource(file, "loaded by "+f.displayName(path))
				f.scanProgram(file, cwd, nil, env)
				break
			}
		}
	}
	text := b.Section(".rodata")
	if plainfile.IsWithinAny(path, f.environments) || !f.inside(path) {
		return // a general tool such as python names no files of the project
	}
	if f.Log.hiddenWrites = true; text == nil || text.Size > maxRodata {
		return
	}
	data, err := text.Data()
	if err != nil {
		return
	}
	why := "named by " + f.displayName(path)
	seen := map[string]bool{}
	for _, word := range binaryPath.FindAll(data, -1) {
		name := string(word)
		if seen[name] || !strings.ContainsAny(name, "./") || languages[extensionOf(name)].comment != "" { // source names are there for messages
			continue
		}
		seen[name] = true
		if strings.Contains(name, "%") {
			pattern := formatVerb.ReplaceAllString(name, "*")
			if first, _, _ := strings.Cut(pattern, "/"); strings.Contains(pattern, "*") && f.candidatePath(first, cwd) != "" && !matchesAnything(pattern) {
				if path := filepath.Join(cwd, pattern); !f.InPlace {
					f.Log.inputPatterns[path] = why
				} else if !f.looksLikeOutput(path) {
					f.Log.unwatched[path] = why
				}
			}
			continue
		}
		if dir := filepath.Join(cwd, name); strings.HasSuffix(name, "/") && f.candidatePath(name, cwd) != "" && !f.looksLikeOutput(dir) {
			f.Log.addPossible(dir, why) // the program appends a file name
			continue
		}
		if f.Log.mentionFile(name, cwd, why) == "" {
			f.Log.mention(name, cwd, why)
		}
	}
}

// scanList adds the files that a list or table names, except in output columns.
func (f *Finder) scanList(path, cwd string) {
	key := "list\x00" + cwd + "\x00" + path
	if f.scanned[key] || f.looksLikeOutput(path) || !isFile(path) {
		return
	}
	f.scanned[key] = true
	file, err := os.Open(path)
	if err != nil {
		return
	}
	defer file.Close() // opened for reading
	var files, header []string
	lines := bufio.NewScanner(file)
	for n := 0; n < listSample*(1+len(files)) && len(files) < maxFound && lines.Scan(); n++ {
		if named := f.listedFile(lines.Text(), cwd, path); named != "" {
			files = append(files, named)
			continue
		}
		fields := strings.Split(separators.Replace(lines.Text()), ",")
		if len(fields) == 1 {
			fields = strings.Fields(fields[0])
		}
		before := len(files)
		for i, field := range fields {
			if extensionOf(path) == "jsonl" && i > 0 && isOutputOption(fields[i-1]) || i < len(header) && isOutputOption(header[i]) {
				continue
			}
			if named := f.listedFile(strings.Trim(field, ` "'[]{}`), cwd, path); named != "" {
				files = append(files, named)
			}
		}
		if n == 0 && len(files) == before {
			header = fields
		}
	}
	for _, named := range f.collapseToDirs(files) {
		f.Log.listedIn[named] = path
	}
}
