// SPDX-License-Identifier: Apache-2.0

package project

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

// uvProjects is what a Finder knows of the commands of uv.
type uvProjects struct {
	// dirs are the projects that `uv run` is started in.
	dirs []string
	// editableDirs are the search paths of the packages that are installed as editable.
	editableDirs []string
	// needsOwnEnvironment says that commands rely on a .venv in the task's directory.
	needsOwnEnvironment bool
	packages            map[string]*pyproject // those that were added, by directory
}

// pyproject is the part of a pyproject.toml that says which files uv needs.
type pyproject struct {
	Project *struct {
		Name         string
		Readme       any
		License      any
		LicenseFiles any `toml:"license-files"`
		Scripts      map[string]string
	}
	BuildSystem *struct {
		Backend string `toml:"build-backend"`
	} `toml:"build-system"`
	Tool struct {
		Uv struct {
			Package   *bool
			Workspace *struct{ Members []string }
			Sources   map[string]any
			Backend   any `toml:"build-backend"`
		}
		Hatch, Setuptools, Flit, Poetry, Pdm any
	}
}

// pureBackends are the build backends that compile nothing, unless there is a setup.py.
var pureBackends = strings.Fields("uv_build hatchling setuptools flit_core poetry pdm")

const readByUv = "read by uv"

// UvProject returns the project whose environment all tasks can share, and the
// directories from which that imports in place. dir is empty if there is none.
func (f *Finder) UvProject() (dir string, editableDirs []string) {
	if len(f.uv.dirs) != 1 || f.uv.needsOwnEnvironment {
		return "", nil
	}
	return f.uv.dirs[0], f.uv.editableDirs
}

// scanUvCommand adds what uv needs to make the environment of the project in
// or above cwd. words follow the program.
func (f *Finder) scanUvCommand(words []string, cwd string, env map[string]string) {
	option := func(name string) (value string, given bool) {
		for i, w := range words {
			if value, ok := strings.CutPrefix(w, name+"="); ok {
				return value, true
			}
			if w == name {
				return strings.Join(words[i+1:min(i+2, len(words))], ""), true
			}
			if isCode(w) || pythonName.MatchString(w) {
				break // the program's own options follow
			}
		}
		return "", false
	}
	has := func(name string) bool { _, given := option(name); return given }
	isSet := func(name string) bool { return f.getenv(name, env) != "" }
	// uv's lock against two tasks making one environment lies in TMPDIR.
	f.uv.needsOwnEnvironment = f.uv.needsOwnEnvironment || !slices.Contains(words, "run") ||
		slices.ContainsFunc([]string{"--project", "--directory", "--no-sync", "--active"}, has) ||
		slices.ContainsFunc([]string{"UV_PROJECT", "UV_NO_SYNC", "UV_WORKING_DIR", "TMPDIR"}, isSet)
	if has("--no-project") || has("--script") {
		return
	}
	start := cwd
	if dir, _ := option("--project"); dir != "" {
		start, _ = f.resolve(dir, cwd)
	}
	project := ""
	dirs := f.upToTop(start)
	if f.InPlace {
		dirs = append([]string{start}, f.parents(start)...)
	}
	for _, dir := range dirs {
		p := readPyproject(dir)
		isWorkspace := p != nil && p.Tool.Uv.Workspace != nil
		if isWorkspace && (project == "" || slices.Contains(p.members(dir), project)) || project == "" && p != nil && p.Project != nil {
			if project == "" {
				project = dir
			}
			if f.InPlace {
				f.searchOutside(dir, true)
			}
			for _, name := range launchers["uv"] {
				f.Log.addIfExists(filepath.Join(dir, name), readByUv)
			}
			f.addUvPackage(dir, true)
		}
	}
	if project == "" {
		return
	}
	if !slices.Contains(f.uv.dirs, project) {
		f.uv.dirs = append(f.uv.dirs, project)
	}
	for _, dir := range slices.Sorted(maps.Keys(f.uv.packages)) {
		if p := f.uv.packages[dir]; p != nil && p.Project != nil {
			for _, w := range words {
				if module, _, ok := strings.Cut(p.Project.Scripts[w], ":"); ok {
					program := newPyProgram(f, cwd, f.pythonPath(cwd, env))
					for _, file := range program.filesOfModule(module) {
						f.FoundProgram = f.FoundProgram || project == cwd
						f.Log.addSource(file, "has the script "+w)
						program.scanModule(file)
					}
				}
			}
		}
	}
}

// readPyproject returns nil if dir has no valid pyproject.toml. uv reports an invalid one.
func readPyproject(dir string) *pyproject {
	var p pyproject
	if src := readSource(filepath.Join(dir, "pyproject.toml")); src == nil || toml.Unmarshal(src, &p) != nil {
		return nil
	}
	return &p
}

// members returns the directories of the workspace in dir.
func (p *pyproject) members(dir string) (dirs []string) {
	if p.Tool.Uv.Workspace != nil {
		for _, pattern := range p.Tool.Uv.Workspace.Members {
			dirs = append(dirs, slices.DeleteFunc(Glob(filepath.Join(dir, pattern)), isFile)...)
		}
	}
	return dirs
}

// addUvPackage adds the package in dir and the local ones that it depends on.
// Of an editable one, the build needs few files; programs import the others.
func (f *Finder) addUvPackage(dir string, editable bool) {
	if _, seen := f.uv.packages[dir]; seen || !f.follows(dir) {
		return
	}
	if f.uv.packages == nil {
		f.uv.packages = map[string]*pyproject{}
	}
	p := readPyproject(dir)
	if f.uv.packages[dir] = p; p == nil {
		f.addBuiltByUv(dir)
		return
	}
	f.Log.addIfExists(filepath.Join(dir, "pyproject.toml"), readByUv)
	for _, member := range p.members(dir) {
		if isFile(filepath.Join(member, "pyproject.toml")) {
			f.addUvPackage(member, true)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Tool.Uv.Sources)) {
		alternatives, ok := p.Tool.Uv.Sources[name].([]any)
		if !ok {
			alternatives = []any{p.Tool.Uv.Sources[name]}
		}
		for _, alternative := range alternatives {
			source, _ := alternative.(map[string]any)
			if text, ok := source["path"].(string); ok {
				path, _ := f.resolve(text, dir)
				if f.Log.addIfExists(path, readByUv); isDir(path) {
					f.addUvPackage(path, source["editable"] == true)
				}
			}
		}
	}
	isPackage := p.BuildSystem != nil || !editable
	if p.Tool.Uv.Package != nil {
		isPackage = *p.Tool.Uv.Package
	}
	backend := "setuptools"
	if p.BuildSystem != nil && p.BuildSystem.Backend != "" {
		backend, _, _ = strings.Cut(p.BuildSystem.Backend, ".")
	}
	switch {
	case !isPackage || p.Project == nil:
	case !editable || !slices.Contains(pureBackends, backend) || isFile(filepath.Join(dir, "setup.py")):
		f.addBuiltByUv(dir)
	default:
		f.addEditablePackage(dir, p)
	}
}

// addBuiltByUv adds a package of which the build may read any file.
func (f *Finder) addBuiltByUv(dir string) {
	const why = "built by uv"
	if !f.isTop(dir) || dir == f.Base {
		f.Log.addDirectory(dir, why)
		return
	}
	for name := range f.listDir(dir).names {
		if path := filepath.Join(dir, name); !strings.HasPrefix(name, ".") && !f.looksLikeOutput(path) {
			f.Log.addData(path, why)
		}
	}
}

// addEditablePackage puts a package on Python's search path, and adds what its
// build backend insists on: the files that pyproject.toml names, and its top module.
func (f *Finder) addEditablePackage(dir string, p *pyproject) {
	module := strings.ToLower(strings.NewReplacer("-", "_", ".", "_").Replace(p.Project.Name))
	top := dir
	if src := filepath.Join(dir, "src"); isDir(src) && !isFile(filepath.Join(src, "__init__.py")) && !isFile(filepath.Join(dir, module, "__init__.py")) {
		top = src
	}
	files := []string{filepath.Join(top, module+".py"), filepath.Join(top, module, "__init__.py")}
	if top != dir {
		files = append(files, Glob(filepath.Join(top, "*", "__init__.py"))...)
	}
	tops := []string{top}
	for _, text := range stringsIn([]any{p.Project.Readme, p.Project.License, p.Project.LicenseFiles}) {
		for _, file := range Glob(filepath.Join(dir, text)) {
			f.Log.metadata[file] = readByUv
		}
	}
	for _, text := range stringsIn([]any{p.Tool.Uv.Backend, p.Tool.Hatch, p.Tool.Setuptools, p.Tool.Flit, p.Tool.Poetry, p.Tool.Pdm}) {
		if !filepath.IsLocal(text) {
			continue
		}
		path := filepath.Join(dir, text)
		inits := Glob(filepath.Join(path, "*", "__init__.py"))
		switch marker := filepath.Join(path, "__init__.py"); {
		case isFile(marker): // packages = ["lib/net"]
			files = append(files, marker)
			if !strings.Contains(text, "/") || !isFile(filepath.Join(filepath.Dir(path), "__init__.py")) {
				tops = append(tops, filepath.Dir(path))
			}
		case len(inits) > 0: // where = ["lib"]
			files, tops = append(files, inits...), append(tops, path)
		default: // the file with the version
			files = append(files, path)
		}
	}
	for _, file := range files {
		f.Log.addIfExists(file, readByUv)
	}
	for _, top := range tops {
		if !slices.Contains(f.uv.editableDirs, top) {
			f.uv.editableDirs, f.editableDirs = append(f.uv.editableDirs, top), append(f.editableDirs, top)
		}
	}
}

// stringsIn returns the strings in a value of TOML, at any depth.
func stringsIn(value any) (list []string) {
	switch value := value.(type) {
	case string:
		return []string{value}
	case []any:
		for _, item := range value {
			list = append(list, stringsIn(item)...)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			list = append(list, stringsIn(value[key])...)
		}
	}
	return list
}
