// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// nodeEnvironment is the value of `environment` with which nothing is built.
	nodeEnvironment = "node"
	// functionMain is the script with which the Python package runs a function.
	functionMain = ".volley-function/main.py"
	// maxEnvironmentBytes bounds the description in the spec.
	maxEnvironmentBytes = 1 << 20
)

var (
	// ownEnvironmentRE matches the commands with which a script gets an environment on the node.
	ownEnvironmentRE = lazyregexp.New(`(?m)\b(conda|mamba|micromamba|module|spack|poetry|pipenv|pixi|pdm|hatch|pyenv|pip[\d.]*|docker|podman|apptainer|singularity) +` +
		`(-\S+ +)*(activate|run|load|add|restore|install|exec|shell)\b|\bPATH=|sh +(-l|--login)|(^|[;&|(]|then|-c)\s*["']?(ml |workon |(\.|source) +("?[/~$]|\S*activate))`)
	// uvSyncOptionRE matches the options of `uv run` that choose packages, and uvOwnOptionRE those with which it needs its own environment.
	uvSyncOptionRE = lazyregexp.New(`--(no-|only-)?(extra|group|package)[ =]\S+|--(all-(extras|groups|packages)|(no-|only-)dev|no-default-groups|frozen|locked|offline)\b`)
	uvOwnOptionRE  = lazyregexp.New(` (-[pfiUP]\b|--(python|isolated|upgrade|resolution|find-links|no-sources|no-editable|\S*index))|--(extra|group|package)( |=)( |$)`)

	// interpreters has a pyenv.Interpreter by program, folder and time: one command may load thousands of jobs.
	interpreters sync.Map
)

func readEnvironment(d *decoder, n *node, path string, _ jobSpec) {
	if !n.isScalar() || n.text == "" || strings.Contains(n.text, "=") {
		d.errorf(n, path, "write `env: {NAME: value}`, or `passEnv: [NAME]` to pass on a variable", "%s: want a file such as requirements.txt", path)
	}
}

// environmentFinder chooses the Python environment of a job whose programs were scanned, and describes it for nodes.
type environmentFinder struct {
	*programInputs
	texts     []programText
	variables map[string]string
	describer *pyenv.Describer
	// use is that of all commands, and python the interpreter that they have here; it is empty if they have none.
	use    project.PythonUse
	python pyenv.Interpreter
	// installedDir is the environment of python, if it has one.
	installedDir string
	// isRecord says that the description is only kept, for `volley get --source`. It then has no settings.
	isRecord bool
}

// newEnvironmentFinder returns a finder that knows which environment is installed for the job, if any.
func newEnvironmentFinder(pi *programInputs, texts []programText) *environmentFinder {
	f := &environmentFinder{programInputs: pi, texts: texts, variables: map[string]string{}}
	for name := range pyenv.Variables(append(os.Environ(), pi.o.environ...)) {
		f.variables[name], _ = pi.o.Getenv(name)
	}
	f.describer = pyenv.NewDescriber(f.variables)
	f.findInstalled()
	return f
}

// chosenEnvironment returns the path that `environment` names; empty: none.
func chosenEnvironment(pd *projectDir, root *node) string {
	n := root.get("environment")
	if n == nil || n.text == nodeEnvironment {
		return ""
	}
	if rest, ok := strings.CutPrefix(n.text, "~/"); ok {
		home, _ := pd.o.Getenv("HOME")
		return filepath.Join(home, rest)
	}
	if filepath.IsAbs(n.text) {
		return filepath.Clean(n.text)
	}
	return filepath.Join(pd.jobDir(), n.text)
}

// chosenEditableDirs returns the search paths that the key `environment` gives to programs.
func chosenEditableDirs(pd *projectDir, root *node) []string {
	path := chosenEnvironment(pd, root)
	if path == "" {
		return nil
	}
	d := pyenv.NewDescriber(nil)
	_ = d.ReadFile(path, "") // addEnvironment reports the error
	ofInstalled, _ := environment.EditableDirs(pd.dir, path)
	return append(d.EditableDirs, ofInstalled...)
}

// addEnvironment sets JobSpec.environment, and returns Loaded.EnvironmentFiles.
func addEnvironment(ctx context.Context, pi *programInputs, root *node, texts []programText) []string {
	key, chosen := root.get("environment"), chosenEnvironment(pi.projectDir, root)
	if chosen != "" && pi.container != nil {
		pi.report.errorf(key, "environment", "install the packages in the image", "a job with `image` cannot have `environment`")
	}
	if pi.container != nil || chosen == "" && (key != nil || pi.o.Register || !pi.o.Remote && pi.spec.GetPlacement().GetPool() == "") {
		return nil
	}
	f := newEnvironmentFinder(pi, texts)
	source := chosen
	if chosen != "" && environment.Is(chosen) {
		f.installedDir = chosen
	}
	if chosen != "" || f.mayNeedBuild() {
		f.probePython(ctx)
		source = cmp.Or(chosen, f.chooseSource())
	}
	if source == "" {
		return nil
	}
	env := f.describer.Environment
	env.Source, env.Chosen = strings.ToValidUTF8(pi.nameOf(source), "?"), chosen != ""
	files, err := f.describe(ctx, source)
	if err != nil && env.Chosen {
		pi.report.errorf(key, "environment", "", "environment %s: %v", clip(key.text, 200), err)
	} else if err != nil { // nodes may not need it
		env.Problem, env.Sources, env.Tools = strings.ToValidUTF8(err.Error(), "?"), nil, nil
		env.Recipe = &volleyv1.EnvironmentRecipe{Python: env.Recipe.Python, Platform: env.Recipe.Platform, ProvidesUv: env.Recipe.ProvidesUv}
	}
	for _, name := range slices.Sorted(maps.Keys(f.describer.TaskVariables)) {
		if env.Chosen && !slices.ContainsFunc(pi.spec.Env, func(v *volleyv1.EnvVar) bool { return v.GetName() == name }) {
			pi.spec.Env = append(pi.spec.Env, &volleyv1.EnvVar{Name: name, Value: sharding.EscapeTemplate(f.describer.TaskVariables[name])})
		}
	}
	pi.spec.Environment = env
	return files
}

// findInstalled sets use, installedDir and Environment.installed. An environment that the job names wins over the active one.
func (f *environmentFinder) findInstalled() {
	env := f.describer.Environment
	env.SamePython, f.use.Modules = strings.Contains(f.spec.GetRun(), functionMain), map[string]bool{}
	for _, finder := range f.finders {
		f.use.Programs, f.use.UvArgs = append(f.use.Programs, finder.Python.Programs...), append(f.use.UvArgs, finder.Python.UvArgs...)
		for name, isNeeded := range finder.Python.Modules {
			f.use.Modules[name] = f.use.Modules[name] || isNeeded
		}
	}
	if env.SamePython { // a function brings these along
		delete(f.use.Modules, "volley")
		delete(f.use.Modules, "cloudpickle")
	}
	for _, p := range f.use.Programs {
		if dir := filepath.Dir(filepath.Dir(p.Path)); strings.HasPrefix(p.Word, "~/") && environment.Is(dir) {
			f.foundEnvironments = append(f.foundEnvironments, project.Found{Path: dir})
		}
	}
	for _, found := range f.foundEnvironments {
		it, dir := cmp.Or(f.inputs.items[found.Path], &inputItem{}), found.Path
		_, err := os.Lstat(dir + "/bin/python")
		isCondaBase := pyenv.FindProgram(dir+"/condabin", "conda") != "" // it counts as the machine's own Python
		if err != nil || isCondaBase || env.SamePython && !strings.Contains(f.spec.GetRun(), dir+"/bin/") {
			continue
		}
		installed := &volleyv1.InstalledEnvironment{Dir: dir, Input: it.input.GetPath(), Fingerprint: pyenv.Fingerprint(dir)}
		inHome, _ := strings.CutPrefix(dir, f.variables["HOME"])
		for _, text := range []string{dir, "~" + inHome, "$HOME" + inHome, "${HOME}" + inHome} {
			if !env.SamePython && strings.Contains(f.texts[0].text, text+"/bin") {
				installed.Spellings = append(installed.Spellings, text)
			}
		}
		installed.Named = it.kind == packageEnvironment && !env.SamePython && installed.Spellings == nil &&
			(!found.Active || slices.ContainsFunc(f.texts, func(t programText) bool { return strings.Contains(t.text, filepath.Base(dir)+"/bin") }))
		if env.Installed == nil || !isNamedByJob(env.Installed) && isNamedByJob(installed) {
			installed.BasePython = pyenv.BasePython(dir)
			if f.activatesOriginal(dir) {
				installed.BasePython = dir + "/bin/python"
			}
			env.Installed, f.installedDir = installed, dir
		}
	}
}

// activatesOriginal reports whether the job sources an activate script that knows dir by another path, such as
// through a link. A copy of that script does not lead to the copy of dir.
func (f *environmentFinder) activatesOriginal(dir string) bool {
	script := string(readPrefix(dir+"/bin/activate", maxScriptBytes))
	return strings.Contains(script, "VIRTUAL_ENV=") && !strings.Contains(script, `"$SCRIPT_PATH")`) && // a relocatable one of uv finds itself
		!slices.ContainsFunc([]string{"=", `"`, "'"}, func(before string) bool { return strings.Contains(script, before+dir) }) &&
		slices.ContainsFunc(f.texts, func(t programText) bool { return strings.Contains(t.text, filepath.Base(dir)+"/bin/activate") })
}

func isNamedByJob(e *volleyv1.InstalledEnvironment) bool {
	return e.GetNamed() || len(e.GetSpellings()) > 0
}

// mayNeedBuild is false for a job that runs no Python, or that sees to its environment on the node.
func (f *environmentFinder) mayNeedBuild() bool {
	if isNamedByJob(f.describer.Environment.Installed) {
		return true
	}
	return len(f.use.Programs)+len(f.use.UvArgs) > 0 &&
		!slices.ContainsFunc(f.use.Programs, func(p project.PythonProgram) bool {
			return p.Word[0] == '~' || filepath.IsAbs(p.Word) && pyenv.FindProgram("", p.Word) == ""
		}) &&
		!slices.ContainsFunc(f.spec.GetEnv(), func(v *volleyv1.EnvVar) bool { return v.GetName() == "PATH" }) &&
		(f.use.UvArgs != nil || !slices.ContainsFunc(f.texts, func(t programText) bool { return t.isShell && findOwnEnvironment(t.text) != "" }))
}

// probePython sets python, and removes its library from the modules.
func (f *environmentFinder) probePython(ctx context.Context) {
	var programs []string
	for _, p := range f.use.Programs {
		if project.IsInterpreter(p.Word) {
			programs = append(programs, p.Path)
		}
	}
	path := pyenv.FindProgram(f.variables["PATH"], append(programs, "python3")...)
	if f.installedDir != "" {
		path = f.installedDir + "/bin/python"
	}
	info, err := os.Lstat(path)
	if err != nil {
		return
	}
	known, _ := interpreters.LoadOrStore(fmt.Sprint(path, f.dir, info.ModTime()), sync.OnceValue(func() pyenv.Interpreter {
		python, _ := pyenv.Probe(context.WithoutCancel(ctx), path, f.dir, nil, "") // a file may yet describe the environment
		return python
	}))
	f.python = known.(func() pyenv.Interpreter)()
	for _, name := range f.python.Standard {
		delete(f.use.Modules, name)
	}
}

// chooseSource returns a file, installedDir, the interpreter or "uv"; empty: any node with Python will do.
func (f *environmentFinder) chooseSource() string {
	env := f.describer.Environment
	if f.use.UvArgs != nil && !isNamedByJob(env.Installed) {
		env.Programs = []string{"uv"}
		dir := f.spec.GetLayout().GetUvProject()
		isWorkspaceMember := filepath.Base(pyenv.FindFile(filepath.Join(f.dir, dir))) != "uv.lock"
		if dir == "" || isWorkspaceMember || uvOwnOptionRE.MatchString(strings.Join(f.use.UvArgs, " ")) {
			return "uv"
		}
		return filepath.Join(f.dir, dir, "uv.lock")
	}
	lacking := pyenv.ModulesOutside(f.python.Sites, f.use.Modules)
	source := cmp.Or(pyenv.FindFile(f.jobDir()), pyenv.FindFile(f.dir))
	isComplete := f.python.Path != "" && !slices.ContainsFunc(lacking, func(name string) bool { return f.use.Modules[name] })
	if source == "" || isNamedByJob(env.Installed) || f.installedDir != "" && isComplete {
		source = cmp.Or(f.installedDir, f.python.Path)
		if !isComplete { // the job counts on the node's packages, which a branch must not cost it
			maps.DeleteFunc(f.use.Modules, func(_ string, isNeeded bool) bool { return !isNeeded })
		}
		for _, name := range lacking { // a build would not bring them
			delete(f.use.Modules, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.use.Modules)) {
		if f.use.Modules[name] {
			env.Modules = append(env.Modules, name)
		} else {
			env.LateModules = append(env.LateModules, name)
		}
	}
	for _, finder := range f.finders {
		env.Modules = append(env.Modules, finder.Python.EditableModules...)
	}
	for _, p := range f.use.Programs {
		if filepath.IsAbs(p.Word) || !strings.Contains(p.Word, "/") {
			env.Programs = append(env.Programs, p.Word)
		}
	}
	if len(env.Modules)+len(env.LateModules) == 0 && source == f.python.Path && slices.Equal(env.Programs, []string{"python3"}) {
		return ""
	}
	return source
}

// describe completes the environment, adds the secret with its settings, and returns the paths of its files.
func (f *environmentFinder) describe(ctx context.Context, source string) (files []string, err error) {
	d, env := f.describer, f.describer.Environment
	env.Recipe.ProvidesUv = f.use.UvArgs != nil
	switch {
	case source == "uv":
	case source != f.installedDir && source != f.python.Path:
		err = d.ReadFile(source, f.python.Version)
		if env.Recipe.ProvidesUv {
			env.Recipe.UvArgs = strings.Fields(strings.Join(uvSyncOptionRE.FindAllString(strings.Join(f.use.UvArgs, " "), -1), " "))
		}
	case f.python.Path == "":
		env.Recipe.Platform, err = pyenv.Platform, errors.New("its Python does not run on the submitter's machine")
	default:
		for _, p := range f.use.Programs { // such as pytest, which is named after its module
			f.use.Modules[p.Word] = true
		}
		err = d.ReadInstalled(f.installedDir, f.python, f.use.Modules)
	}
	if env.SamePython && len(f.use.Programs) > 0 && !pyenv.IsRecipeFile(source) {
		env.Recipe.Python, env.Recipe.AnyPython, env.Programs = f.python.Version, false, []string{f.use.Programs[0].Word}
	}
	wereScanned := env.Chosen || env.Recipe.ProvidesUv || source == f.installedDir // else tasks get no modules from there
	for _, dir := range slices.Compact(d.EditableDirs) {
		if rel, relErr := filepath.Rel(f.base, dir); relErr == nil && f.contains(dir) && (wereScanned || rel == ".") {
			env.EditableDirs = append(env.EditableDirs, rel)
		} else {
			err = cmp.Or(err, d.SendSources(dir))
		}
	}
	settings := pyenv.Settings{}
	hasSettings := !f.o.Register && !f.isRecord // others submit a definition
	usesIndex := len(env.Recipe.Packages.Requirements)+len(env.Recipe.Packages.Conda) > 0 || env.Recipe.UvProject != "" || env.Recipe.ProvidesUv
	if hasSettings && usesIndex {
		settings = pyenv.ReadSettings(f.variables, f.dir, cmp.Or(f.installedDir, f.jobDir()))
	}
	d.Finish(settings, f.dir)
	if f.o.Remote || f.spec.GetPlacement().GetPool() != "" {
		d.SendTools(f.python)
	}
	if err != nil {
		return nil, err
	}
	if files, err = f.digestFiles(ctx); err != nil {
		return nil, err
	}
	secret, _ := json.Marshal(settings) // strings only
	if proto.Size(env) > maxEnvironmentBytes || len(secret) > maxVariable {
		return nil, errors.New("its list of packages has more than 1 MiB, or its settings more than 96 KiB")
	}
	if len(settings) > 0 && hasSettings {
		f.spec.Secrets = append(f.spec.Secrets, &volleyv1.Secret{Name: sharding.PackageSettingsSecret, Value: string(secret)})
	}
	return files, nil
}

func (f *environmentFinder) digestFiles(ctx context.Context) (paths []string, _ error) {
	d := digester{projectDir: &projectDir{o: Options{FileBytes: math.MaxInt32}}, cache: openDigestCache(f.o, "/")}
	defer d.cache.save()
	for _, file := range sharding.EnvironmentFiles(f.describer.Environment) {
		path := f.describer.PathOf(file)
		hashed, err := d.hashFile(ctx, &inputItem{abs: path, name: outsideName(path)})
		if err != nil {
			return nil, err
		}
		file.Digest, file.Size, paths = hashed.digest, hashed.info.Size(), append(paths, path)
	}
	return paths, nil
}

// builtEnvironmentHint says what to do about a module that tasks have missed; empty: env is not the cause.
func builtEnvironmentHint(env *volleyv1.Environment, module string) string {
	switch {
	case env == nil, env.GetRecipe().GetProvidesUv(), env.GetInstalled() == nil && env.GetRecipe().GetPlatform() != "":
		return ""
	case env.GetChosen(), isNamedByJob(env.GetInstalled()), slices.Contains(env.GetModules(), module):
		return fmt.Sprintf("add the package that has %s to %s", module, env.GetSource())
	}
	return fmt.Sprintf("if %s has %s, write `environment: %[1]s`, so that no node uses its own Python", env.GetSource(), module)
}
