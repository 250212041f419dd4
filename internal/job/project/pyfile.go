// SPDX-License-Identifier: Apache-2.0

package project

import (
	"slices"
	"strings"
)

// pyImport is one import statement, or an equivalent call.
type pyImport struct {
	// level is the number of leading dots.
	level int
	// module is the name after `from`, or after a plain `import`.
	module string
	// names are imported from it. They may be modules themselves, or "*".
	names []string
	// isUnconditional: it is at the top of its module. isGuarded: it is in a try statement.
	isUnconditional, isGuarded bool
	// isInMain: it runs whenever its module is the program.
	isInMain bool
}

// pyBinding is an expression that is assigned to a name.
type pyBinding struct {
	from, to int // tokens
	scope    int
}

// pyFile is a parsed module. Its paths are evaluated later, because they depend
// on other modules.
type pyFile struct {
	path    string
	tokens  []pyToken
	scopes  []int // by token: the enclosing function
	parents []int // by scope; 0 is the module
	// bound are the assignments, by scope and name.
	bound   map[int]map[string][]pyBinding
	imports []pyImport
	// aliases are the names that imports give to modules and what is in them.
	aliases map[string]pyImport
	// defined are the names of its functions and classes.
	defined map[string]bool
	// skip marks the tokens that only type checkers see. nested marks those
	// inside brackets, where no statement begins.
	skip, nested []bool
}

func parsePython(path string, src []byte) *pyFile {
	f := &pyFile{
		path: path, tokens: pyTokens(pyText(src)), parents: []int{0},
		bound: map[int]map[string][]pyBinding{}, aliases: map[string]pyImport{}, defined: map[string]bool{},
	}
	f.assignScopes()
	try, branch := -1, -1 // indentation of the outermost open `try`, and of the outermost block that a program may skip
	for i := range f.tokens {
		if f.nested[i] || f.skip[i] || !f.startsStatement(i) {
			continue
		}
		t, startsLine, known := f.tokens[i], f.at(i-1).kind == pyNewline, len(f.imports)
		if startsLine && t.indent <= try && !t.isName("except") {
			try = -1
		}
		if startsLine && t.indent <= branch {
			branch = -1
		}
		if branch < 0 && f.opensBranch(i) {
			branch = t.indent
		}
		switch {
		case t.isName("try") && try < 0:
			try = t.indent
		case t.isName("def"), t.isName("class"):
			f.defined[f.at(i+1).text] = true
		case t.isName("import"):
			f.importNames(i + 1)
		case t.isName("from"):
			f.importFrom(i + 1)
		case t.isName("lazy") && f.at(i+1).isName("import"):
			f.importNames(i + 2)
		case t.isName("lazy") && f.at(i+1).isName("from"):
			f.importFrom(i + 2)
		case t.kind == pyName:
			f.assignment(i)
		}
		for n := known; n < len(f.imports); n++ {
			f.imports[n].isUnconditional, f.imports[n].isGuarded = t.indent == 0 && !f.at(i-1).is(":"), try >= 0
			f.imports[n].isInMain = branch < 0
			if t.isName("lazy") { // it runs only if its name is used
				f.imports[n].isUnconditional = false
				f.imports[n].isInMain = false
			}
		}
	}
	return f
}

// functionUses is the file in which the Python package gathers the code that a function refers to.
const functionUses = "volley_function_uses.py"

var branchKeywords = strings.Fields("if elif else for while try except finally match def async class")

// opensBranch reports whether the statement at token i begins a block that may not run although the file is the program.
func (f *pyFile) opensBranch(i int) bool {
	t, next := f.at(i), f.at(i+1)
	isDefinition := t.isName("def") || t.isName("async") || t.isName("class")
	alwaysRuns := t.isName("if") && next.isName("__name__") || isDefinition && (next.isName("main") || strings.HasSuffix(f.path, functionUses))
	return !alwaysRuns && slices.ContainsFunc(branchKeywords, t.isName)
}

func (f *pyFile) at(i int) pyToken {
	if i < 0 || i >= len(f.tokens) {
		return pyToken{kind: pyNewline}
	}
	return f.tokens[i]
}

// startsStatement reports whether a statement may begin at token i.
func (f *pyFile) startsStatement(i int) bool {
	before := f.at(i - 1)
	return before.kind == pyNewline || before.is(";") || before.is(":")
}

// assignScopes assigns each token to its function, and marks those below
// `if TYPE_CHECKING:`, whose imports never run.
func (f *pyFile) assignScopes() {
	type block struct{ indent, scope int }
	open := []block{{indent: -1}}
	typing := -1 // indentation of the `if` being skipped
	f.scopes, f.skip, f.nested = make([]int, len(f.tokens)), make([]bool, len(f.tokens)), make([]bool, len(f.tokens))
	depth := 0
	for i, t := range f.tokens {
		if f.at(i-1).kind == pyNewline {
			for len(open) > 1 && t.indent <= open[len(open)-1].indent {
				open = open[:len(open)-1]
			}
			if t.indent <= typing {
				typing = -1
			}
			if t.isName("if") && (f.at(i+1).isName("TYPE_CHECKING") && f.at(i+2).is(":") || f.at(i+2).is(".") && f.at(i+3).isName("TYPE_CHECKING") && f.at(i+4).is(":")) {
				typing = t.indent
			}
			def := i
			if t.isName("async") {
				def++
			}
			if f.at(def).isName("def") {
				f.parents = append(f.parents, open[len(open)-1].scope)
				open = append(open, block{t.indent, len(f.parents) - 1})
				f.bindDefaults(def+2, len(f.parents)-1)
			}
		}
		if depth = max(depth+bracket(t), 0); t.kind == pyNewline {
			depth = 0
		}
		f.nested[i] = depth > 0
		f.scopes[i], f.skip[i] = open[len(open)-1].scope, typing >= 0
	}
}

func (f *pyFile) bind(scope int, name string, from, to int) {
	if f.bound[scope] == nil {
		f.bound[scope] = map[string][]pyBinding{}
	}
	f.bound[scope][name] = append(f.bound[scope][name], pyBinding{from, to, scope})
}

// bindDefaults binds the parameters of a function to their default values.
func (f *pyFile) bindDefaults(open, scope int) {
	for _, a := range f.arguments(open) {
		if a.name != "" {
			f.bind(scope, a.name, a.from, a.to)
			continue
		}
		for i := a.from; i < a.to; i++ {
			if f.at(i).is("=") {
				f.bind(scope, f.at(a.from).text, i+1, a.to)
				break
			}
		}
	}
}

// assignment binds the names of `a = …`, `a: T = …`, `self.a = …` and `with … as a`.
func (f *pyFile) assignment(i int) {
	name, j := f.dotted(i)
	if f.at(j).is(":") { // an annotation
		for depth := 0; ; j++ {
			t := f.at(j)
			if t.kind == pyNewline || depth == 0 && t.is("=") {
				break
			}
			depth += bracket(t)
		}
	}
	if !f.at(j).is("=") || f.at(j+1).is("=") {
		return
	}
	end := f.statementEnd(j + 1)
	scope := 0 // attributes are visible in all functions
	if !strings.Contains(name, ".") {
		scope = f.scopes[i]
	}
	f.bind(scope, name, j+1, end)
}

// statementEnd returns the index of the token that ends the statement at i.
func (f *pyFile) statementEnd(i int) int {
	for depth := 0; ; i++ {
		t := f.at(i)
		if t.kind == pyNewline || depth == 0 && t.is(";") {
			return i
		}
		depth += bracket(t)
	}
}

func bracket(t pyToken) int {
	if t.kind != pyOp {
		return 0
	}
	switch t.text {
	case "(", "[", "{":
		return 1
	case ")", "]", "}":
		return -1
	}
	return 0
}

// dotted reads a.b.c at token i, and returns the index after it.
func (f *pyFile) dotted(i int) (string, int) {
	if f.at(i).kind != pyName {
		return "", i
	}
	parts := []string{f.at(i).text}
	for i++; f.at(i).is(".") && f.at(i+1).kind == pyName; i += 2 {
		parts = append(parts, f.at(i+1).text)
	}
	return strings.Join(parts, "."), i
}

func (f *pyFile) importNames(i int) {
	for {
		name, next := f.dotted(i)
		if name == "" {
			return
		}
		f.imports = append(f.imports, pyImport{module: name})
		alias, _, _ := strings.Cut(name, ".")
		module := alias
		if f.at(next).isName("as") {
			alias, module, next = f.at(next+1).text, name, next+2
		}
		f.aliases[alias] = pyImport{module: module}
		if !f.at(next).is(",") {
			return
		}
		i = next + 1
	}
}

func (f *pyFile) importFrom(i int) {
	var m pyImport
	for f.at(i).is(".") {
		m.level++
		i++
	}
	if !f.at(i).isName("import") {
		m.module, i = f.dotted(i)
	}
	if !f.at(i).isName("import") {
		return
	}
	if i++; f.at(i).is("(") {
		i++
	}
	if f.at(i).is("*") {
		m.names = []string{"*"}
	}
	for f.at(i).kind == pyName {
		name, alias := f.at(i).text, f.at(i).text
		if i++; f.at(i).isName("as") {
			alias = f.at(i + 1).text
			i += 2
		}
		m.names = append(m.names, name)
		f.aliases[alias] = pyImport{level: m.level, module: m.module, names: []string{name}}
		if f.at(i).is(",") {
			i++
		}
	}
	f.imports = append(f.imports, m)
}

// pyRange is an argument of a call.
type pyRange struct {
	name     string // of a keyword argument
	from, to int
}

// arguments splits the contents of the brackets that open at token i.
func (f *pyFile) arguments(i int) []pyRange {
	if bracket(f.at(i)) != 1 {
		return nil
	}
	var out []pyRange
	from, depth := i+1, 0
	for i++; i < len(f.tokens); i++ {
		t := f.tokens[i]
		depth += bracket(t)
		if depth < 0 || depth == 0 && t.is(",") {
			if i > from {
				a := pyRange{from: from, to: i}
				if f.at(from).kind == pyName && f.at(from+1).is("=") && !f.at(from+2).is("=") {
					a.name, a.from = f.at(from).text, from+2
				}
				out = append(out, a)
			}
			if from = i + 1; depth < 0 {
				break
			}
		}
	}
	return out
}

// exportedNames returns what `from module import *` imports: the names in
// __all__.
func (f *pyFile) exportedNames() []string {
	var names []string
	for _, b := range f.bound[0]["__all__"] {
		for _, t := range f.tokens[b.from:b.to] {
			if t.kind == pyString && !slices.Contains(names, t.text) {
				names = append(names, t.text)
			}
		}
	}
	return names
}
