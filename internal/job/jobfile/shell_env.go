// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/job/shellenv"
	"github.com/volley-batch/volley/internal/text/secretvar"
)

func readShellEnv(d *decoder, n *node, path string, _ jobSpec) {
	if n.kind != kindList {
		d.boolean(n, path)
		return
	}
	if slices.ContainsFunc(d.variableNames(n, path), isVariablePattern) {
		d.errorf(n, path, "write each name, or put the pattern into passEnv", "%s takes no patterns", path)
	}
}

func wantsShellEnv(root *node) bool {
	n := root.get("shellEnv")
	return n != nil && (n.b || n.kind == kindList)
}

func isListedInShellEnv(root *node, name string) bool {
	return slices.ContainsFunc(listItems(root.get("shellEnv")), func(n *node) bool { return n.text == name })
}

// canGetShell reports whether a job is meant for this machine, and has no image with variables of its own.
func canGetShell(o Options, spec jobSpec) bool {
	return !o.Remote && spec.GetPlacement().GetPool() == "" && spec.GetContainer() == nil
}

// countShellVariables adds the digests of the variables that a job with `shellEnv` reads, and returns Loaded.GetsShell.
func countShellVariables(o Options, spec jobSpec, root *node, texts []programText) (getsShell bool) {
	if !wantsShellEnv(root) || o.Register || hasVariable(spec, sbatch.EnvSecret) {
		return false
	}
	if !canGetShell(o, spec) && !inheritsThisShell(o, spec) {
		return false
	}
	if isMadeByPython(texts[0].text) { // what that script reads to find a Python is no input of the function
		texts = texts[1:]
	}
	names := listCountableVariables(o, spec)
	texts = withCalledFunctions(o, names, texts)
	libraries := libraryReaders(names, texts)
	for _, name := range names {
		value, _ := o.Getenv(name)
		isSettingOfLibrary := libraries[name] != "" && secretvar.WithoutSecrets(name, value) != ""
		isSetting := isSettingOfLibrary || isSettingOfInterpreter(texts, name)
		isUsed := namesVariable(texts, name) || callsFunction(texts, name)
		if isListedInShellEnv(root, name) || isSetting || isUsed {
			spec.Env = append(spec.Env, shellenv.NewDigest(name, value))
		}
	}
	return canGetShell(o, spec)
}

// withCalledFunctions adds the exported functions that the texts call, also through one another: they are part of the program.
func withCalledFunctions(o Options, variables []string, texts []programText) []programText {
	texts = slices.Clone(texts)
	uncalled := slices.Clone(variables)
	for {
		i := slices.IndexFunc(uncalled, func(variable string) bool { return callsFunction(texts, variable) })
		if i < 0 {
			return texts
		}
		body, _ := o.Getenv(uncalled[i])
		texts = append(texts, programText{name: uncalled[i], text: body, isShell: true})
		uncalled = slices.Delete(uncalled, i, i+1)
	}
}

// callsFunction reports whether a variable holds an exported function whose name is a word of a script.
func callsFunction(texts []programText, variable string) bool {
	name := shellenv.FunctionName(variable)
	if name == "" {
		return false
	}
	word := regexp.MustCompile(`(^|[^\w./-])` + regexp.QuoteMeta(name) + `($|[^\w./-])`)
	return slices.ContainsFunc(texts, func(t programText) bool { return t.isScript() && word.MatchString(t.text) })
}

// countWholeShell is for the job of a definition, whose programs are not here to be read.
func countWholeShell(o Options, spec jobSpec) {
	var digests strings.Builder
	for _, name := range listCountableVariables(o, spec) {
		value, _ := o.Getenv(name)
		digests.WriteString(shellenv.NewDigest(name, value).GetValue())
	}
	spec.Env = append(spec.Env, shellenv.NewDigest(shellenv.WholeShell, digests.String()))
}

func listCountableVariables(o Options, spec jobSpec) []string {
	return slices.DeleteFunc(shellVariables(o), func(name string) bool {
		return hasVariable(spec, name) || !shellenv.CanCount(name) || !utf8.ValidString(name)
	})
}

// namesVariable finds more than a warning should, since a variable that is missed here leaves a stale result.
func namesVariable(texts []programText, name string) bool {
	if !strings.ContainsFunc(name, unicode.IsLetter) { // nearly every script has "$" or "/", and means no variable of that name
		return false
	}
	if reader, _ := findVariableUse(name, texts); reader != "" {
		return true
	}
	return slices.ContainsFunc(texts, func(t programText) bool { return hasVariableName(t, name) || hasVariablePrefix(t, name) })
}

// hasVariableName looks for the name after a dollar sign, in arithmetic, or later in a line that has "env".
func hasVariableName(t programText, name string) bool {
	return strings.Contains(t.text, name) && regexp.MustCompile(`(\$[{(]*|\(\(.*\b|(?i:env).*\b)`+regexp.QuoteMeta(name)+`\b`).MatchString(t.text)
}

// hasVariablePrefix finds "APP_" for APP_RATE, with which a program selects its settings.
func hasVariablePrefix(t programText, name string) bool {
	for i, letter := range name {
		if letter != '_' || i == 0 || !strings.Contains(t.text, name[:i+1]) {
			continue
		}
		if regexp.MustCompile(`["'^!]` + regexp.QuoteMeta(name[:i+1]) + `\W`).MatchString(t.text) {
			return true
		}
	}
	return false
}

// interpreterSettings are the variables that choose a program's code or change its results, although it does not name them.
var interpreterSettings = []struct{ program, extension, variables string }{
	{"python", ".py", "PYTHONPATH PYTHONHASHSEED PYTHONOPTIMIZE"},
	{"perl", ".pl", "PERL5LIB PERLLIB"},
	{"node", ".js", "NODE_PATH"},
	{"ruby", ".rb", "RUBYLIB"},
	{"Rscript", ".R", "R_LIBS R_LIBS_USER"},
	{"julia", ".jl", "JULIA_PROJECT JULIA_LOAD_PATH"},
	{"java", ".java", "CLASSPATH"},
}

func isSettingOfInterpreter(texts []programText, name string) bool {
	for _, row := range interpreterSettings {
		if slices.Contains(strings.Fields(row.variables), name) {
			return slices.ContainsFunc(texts, func(t programText) bool {
				return path.Ext(t.name) == row.extension || (t.isScript() && strings.Contains(t.text, row.program))
			})
		}
	}
	return false
}

// setShellPaths tells the finder of the shell's variables that lead into the project, as PYTHONPATH=src does. It gets no
// other value, since what it finds is stored in the clear.
func setShellPaths(f *project.Finder, o Options, spec jobSpec) {
	isInProject := func(name string) bool {
		_, err := os.Stat(filepath.Join(f.Base, name))
		return filepath.IsLocal(name) && err == nil
	}
	for _, name := range listCountableVariables(o, spec) {
		value, _ := o.Getenv(name)
		if !secretvar.IsSecret(name, value) && slices.ContainsFunc(filepath.SplitList(value), isInProject) {
			f.SetVariable(name, value)
		}
	}
}
