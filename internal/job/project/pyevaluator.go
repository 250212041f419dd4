// SPDX-License-Identifier: Apache-2.0

package project

import (
	"path/filepath"
	"slices"
	"strings"
)

// pyEvaluator computes the paths that the expressions of a pyProgram stand for.
type pyEvaluator struct {
	program *pyProgram
	steps   int // left for the current evaluation
	// relative says that a path of the current call was built from the
	// program's or the working directory. It is different for tasks that do
	// not run in place.
	relative bool
	// patterns makes the unknown parts of a path `*`, and arguments substitutes
	// the command's arguments: see patternsOf.
	patterns, arguments bool
	// options are the values of argparse options, by attribute. positional
	// counts the positional arguments declared so far.
	options    map[string][]string
	positional int
}

const (
	maxValues = 8    // of one expression
	maxDepth  = 12   // of names bound to other names
	maxTokens = 400  // of an expression that is a path
	maxSteps  = 2000 // of one evaluation, since names may refer to each other
)

// eval returns the possible values of a path expression, as far as the source
// determines them: literals, __file__, os.path, pathlib, and names bound to
// those. It returns nil if the value is unknown.
func (ev *pyEvaluator) eval(f *pyFile, from, to, depth int) []string {
	if depth == 0 {
		ev.steps = maxSteps
	}
	if ev.steps--; ev.steps < 0 || depth > maxDepth || to-from > maxTokens || from >= to {
		return nil
	}
	e := &pyExpr{ev: ev, f: f, i: from, to: to, depth: depth}
	v := e.sum()
	if e.i != to {
		return nil
	}
	return v
}

// patternsOf evaluates a path with `*` for its unknown parts. If arguments is
// set, it substitutes the arguments of the first command that runs the program.
// Other commands may differ, so that result only adds to the one without them.
func (ev *pyEvaluator) patternsOf(eval func() []string, arguments bool) []string {
	ev.patterns, ev.arguments = true, arguments
	defer func() { ev.patterns, ev.arguments = false, false }()
	return eval()
}

// receiver evaluates the object of the method call whose bracket is token open.
func (ev *pyEvaluator) receiver(f *pyFile, open int) []string {
	if !f.at(open - 2).is(".") {
		return nil
	}
	i := open - 3
	for {
		switch t := f.at(i); {
		case bracket(t) == -1:
			for depth := 0; i >= 0; i-- {
				if depth -= bracket(f.at(i)); depth == 0 {
					break
				}
			}
			if before := f.at(i - 1); before.kind == pyName && !slices.Contains(pyKeywords, before.text) {
				i--
			}
		case t.kind != pyName && t.kind != pyString:
			return nil
		}
		if i <= 0 || !f.at(i-1).is(".") {
			return ev.eval(f, max(i, 0), open-2, 0)
		}
		i -= 2
	}
}

// packageDirs returns the directories of a package that an argument names: as a
// string, by __name__ or __package__, or as a module.
func (ev *pyEvaluator) packageDirs(f *pyFile, a pyRange, depth int) []string {
	if t := f.at(a.from); t.isName("__name__") || t.isName("__package__") {
		return []string{filepath.Dir(f.path)}
	}
	files, dirs := []string(nil), []string(nil)
	if names := ev.eval(f, a.from, a.to, depth); len(names) > 0 {
		files, dirs = ev.program.findModule(ev.program.paths, names[0])
	} else if a.to == a.from+1 {
		files = ev.program.resolveImport(f, f.aliases[f.at(a.from).text])
	}
	if len(dirs) == 0 && len(files) > 0 {
		dirs = []string{filepath.Dir(files[len(files)-1])}
	}
	return dirs
}

// argv returns sys.argv as far as the command determines it. An empty word is
// unknown.
func (ev *pyEvaluator) argv() []string {
	words := slices.Clone(ev.program.words)
	for i, w := range words {
		if w == "{path}" { // the record of a map, as `run` writes it
			words[i] = ""
		}
	}
	for i, w := range words {
		if strings.HasSuffix(w, ".py") || i > 0 && (words[i-1] == "-m" || words[i-1] == "-c") {
			return words[i:]
		}
	}
	return words
}

// declareOption records the value of an option declared by add_argument: from
// the command, or its default. Positional arguments are known only up to the
// first option, which may or may not take a value.
func (ev *pyEvaluator) declareOption(f *pyFile, args []pyRange) {
	var flags, values []string
	dest := ""
	for _, a := range args {
		switch t := f.at(a.from); {
		case a.name == "default":
			values = ev.eval(f, a.from, a.to, 0)
		case t.kind != pyString:
		case a.name == "dest":
			dest = t.text
		case a.name == "":
			if flags = append(flags, t.text); len(flags) == 1 || strings.HasPrefix(t.text, "--") && !strings.HasPrefix(flags[0], "--") {
				dest = strings.ReplaceAll(strings.TrimLeft(t.text, "-"), "-", "_")
			}
		}
	}
	if len(flags) == 0 {
		return
	}
	argv := ev.argv()
	if !strings.HasPrefix(flags[0], "-") {
		ev.positional++
		if n := ev.positional; n < len(argv) && !slices.ContainsFunc(argv[1:n+1], func(w string) bool { return strings.HasPrefix(w, "-") }) {
			values = argv[n : n+1]
		}
	}
	for i, w := range argv {
		switch flag, value, joined := strings.Cut(w, "="); {
		case !strings.HasPrefix(flag, "-") || !slices.Contains(flags, flag):
		case joined:
			values = []string{value}
		case i+1 < len(argv):
			values = argv[i+1 : i+2]
		}
	}
	if !slices.Contains(values, "") {
		ev.options[dest] = slices.Clip(values)
	}
}

// option returns the value of an attribute such as args.data, if arguments are
// being substituted.
func (ev *pyEvaluator) option(name string) []string {
	if !ev.arguments {
		return nil
	}
	return ev.options[name]
}
