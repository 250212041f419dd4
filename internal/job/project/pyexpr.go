// SPDX-License-Identifier: Apache-2.0

package project

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// The placeholders of `%` and of str.format.
var (
	pyVerb  = lazyregexp.New(`%[-+ #0-9.]*[a-z]`)
	pyField = lazyregexp.New(`\{[^{}]*\}`)
)

// pyExpr evaluates the tokens [i, to) of f by recursive descent.
type pyExpr struct {
	ev    *pyEvaluator
	f     *pyFile
	i, to int
	depth int
}

func (e *pyExpr) at(n int) pyToken {
	if e.i+n >= e.to {
		return pyToken{kind: pyNewline}
	}
	return e.f.at(e.i + n)
}

func combine(a, b []string, f func(a, b string) string) []string {
	var out []string
	for _, x := range a {
		for _, y := range b {
			if s := f(x, y); len(out) < maxValues && !slices.Contains(out, s) {
				out = append(out, s)
			}
		}
	}
	return out
}

func each(a []string, f func(string) string) []string {
	return combine(a, []string{""}, func(x, _ string) string { return f(x) })
}

// pyJoin is os.path.join.
func pyJoin(a, b string) string {
	if filepath.IsAbs(b) || a == "" {
		return b
	}
	return a + "/" + b
}

func (e *pyExpr) sum() []string {
	v := e.term()
	for {
		switch {
		case e.at(0).is("/") && !e.at(1).is("/"):
			e.i++
			v = combine(v, e.term(), pyJoin)
		case e.at(0).is("+"):
			e.i++
			v = combine(v, e.term(), func(a, b string) string { return a + b })
		case e.at(0).isName("or"): // either may be meant
			e.i++
			v = append(slices.Clip(v), e.sum()...)
		default:
			return v
		}
	}
}

// term evaluates one operand. When evaluating patterns, an unknown one is `*`.
func (e *pyExpr) term() []string {
	v := e.operand()
	if !e.ev.patterns {
		return v
	}
	known := len(v) > 0
	for e.i < e.to && !e.at(0).is("/") && !e.at(0).is("+") && !e.at(0).is("%") && !e.at(0).is(")") && !e.at(0).is(",") && !e.at(0).isName("or") {
		if known = false; bracket(e.at(0)) > 0 {
			e.skipBrackets()
		} else {
			e.i++
		}
	}
	if !known {
		v = []string{"*"}
	}
	if e.at(0).is("%") {
		v = each(v, func(s string) string { return pyVerb.ReplaceAllString(s, "*") })
		e.i = e.to
	}
	return v
}

func (e *pyExpr) operand() []string {
	var v []string
	switch t := e.at(0); {
	case t.kind == pyString:
		var b strings.Builder
		for ; e.at(0).kind == pyString; e.i++ {
			b.WriteString(e.at(0).text)
		}
		v = []string{b.String()}
	case len(t.parts) > 0:
		v = []string{t.parts[0]}
		for i := 1; i < len(t.parts); i += 2 {
			expr, _, _ := strings.Cut(t.parts[i], "!")
			sub := &pyFile{path: e.f.path, tokens: pyTokens(expr), parents: []int{0}, bound: map[int]map[string][]pyBinding{}, aliases: e.f.aliases}
			sub.scopes = make([]int, len(sub.tokens))
			inner := &pyExpr{ev: e.ev, f: sub, to: len(sub.tokens) - 1, depth: e.depth + 1}
			var got []string
			if name, end := sub.dotted(0); end == inner.to {
				got = e.lookup(name)
			} else {
				got = inner.sum()
			}
			if e.ev.patterns && len(got) == 0 {
				got = []string{"*"}
			}
			v = combine(v, got, func(a, b string) string { return a + b })
			v = each(v, func(s string) string { return s + t.parts[i+1] })
		}
		e.i++
	case t.is("("):
		e.i++
		v = e.sum()
		if !e.at(0).is(")") {
			return nil
		}
		e.i++
	case t.kind == pyName:
		name, end := e.f.dotted(e.i)
		for ; end > e.to; end -= 2 { // in paths.RAW.glob(…) the method is not part of the name
			name, _, _ = cutLast(name)
		}
		// Attributes of paths are not part of the name.
		for {
			head, last, ok := cutLast(name)
			if !ok || head == "os.path" || !slices.Contains([]string{"parent", "parents", "resolve", "absolute", "joinpath", "with_name", "with_suffix", "as_posix", "expanduser"}, last) {
				break
			}
			name, end = head, end-2
		}
		e.i = end
		switch {
		case e.at(0).is("("):
			v = e.call(name)
		case strings.HasSuffix(name, "environ") && e.at(0).is("[") && e.at(1).kind == pyString:
			if value := e.ev.program.Env[e.at(1).text]; value != "" {
				v = []string{value}
			}
			e.skipBrackets()
		case e.ev.arguments && (name == "sys.argv" || name == "argv") && e.at(0).is("[") && e.at(2).is("]"):
			if n, err := strconv.Atoi(e.at(1).text); err == nil && n > 0 && n < len(e.ev.argv()) && e.ev.argv()[n] != "" {
				v = []string{e.ev.argv()[n]}
			}
			e.skipBrackets()
		default:
			v = e.lookup(name)
		}
	default:
		return nil
	}
	return e.trailers(v)
}

func cutLast(name string) (head, last string, ok bool) {
	before, after, ok := strings.CutLast(name, ".")
	if !ok {
		return "", name, false
	}
	return before, after, true
}

// args evaluates the arguments of the call whose bracket is next, and skips it.
func (e *pyExpr) args() [][]string {
	var out [][]string
	for _, a := range e.f.arguments(e.i) {
		if a.name == "" {
			out = append(out, e.ev.eval(e.f, a.from, a.to, e.depth+1))
		}
	}
	e.skipBrackets()
	return out
}

func (e *pyExpr) skipBrackets() {
	for depth := 0; e.i < e.to; {
		depth += bracket(e.f.at(e.i))
		if e.i++; depth == 0 {
			return
		}
	}
}

// abs evaluates os.path.abspath.
func (e *pyExpr) abs(path string) string {
	e.ev.relative = e.ev.relative || !filepath.IsAbs(path)
	return e.ev.program.abs(path)
}

// realPath is abs, but follows the link if path is the program itself.
func (e *pyExpr) realPath(path string) string {
	if path != e.f.path {
		return e.abs(path)
	}
	target := e.ev.program.followLink(path)
	e.ev.relative = e.ev.relative && e.ev.program.inside(target)
	return target
}

// withEnding replaces the extension of paths. For an unknown path it returns a
// pattern.
func (e *pyExpr) withEnding(paths, endings []string) []string {
	if e.ev.patterns && (len(paths) == 0 || paths[0] == "*") {
		paths = []string{"*/*"}
	}
	return combine(paths, endings, func(path, ending string) string { return strings.TrimSuffix(path, filepath.Ext(path)) + ending })
}

// call evaluates a function that builds a path.
func (e *pyExpr) call(name string) []string {
	ranges := e.f.arguments(e.i)
	args := e.args()
	first := func() []string {
		if len(args) == 0 {
			return nil
		}
		return args[0]
	}
	_, last, _ := cutLast(name)
	switch last {
	case "Path", "PurePath", "PosixPath", "join":
		if len(args) == 0 {
			return []string{"."}
		}
		v := args[0]
		for _, a := range args[1:] {
			v = combine(v, a, pyJoin)
		}
		return v
	case "home":
		if name == "Path.home" || name == "pathlib.Path.home" {
			return []string{e.ev.program.expandHome("~/")}
		}
	case "expanduser":
		return each(first(), e.ev.program.expandHome)
	case "str", "fspath", "normpath", "to_absolute_path":
		return first()
	case "abspath":
		return each(first(), e.abs)
	case "realpath":
		return each(first(), e.realPath)
	case "replace": // path.replace(".jpg", ".txt")
		if len(args) == 2 && len(args[1]) == 1 && filepath.Ext(args[1][0]) != "" {
			return e.withEnding(nil, args[1])
		}
	case "split":
		if strings.HasSuffix(name, "path.split") && e.at(0).is("[") && e.at(1).text == "0" {
			e.skipBrackets()
			return each(first(), filepath.Dir)
		}
	case "dirname":
		return each(first(), filepath.Dir)
	case "get", "getenv": // of a variable, with a default
		if key := first(); len(key) == 1 && strings.Contains(name, "env") && e.ev.program.Env[key[0]] != "" {
			return []string{e.ev.program.Env[key[0]]}
		}
		if len(args) == 2 {
			return args[1]
		}
	case "getcwd", "cwd":
		return []string{e.ev.program.cwd}
	case "files": // importlib.resources
		if len(ranges) == 1 {
			return e.ev.packageDirs(e.f, ranges[0], e.depth+1)
		}
	}
	return nil
}

// trailers applies the methods and attributes that follow a path.
func (e *pyExpr) trailers(v []string) []string {
	for e.at(0).is(".") {
		method := e.at(1).text
		e.i += 2
		switch method {
		case "parent":
			v = each(v, filepath.Dir)
		case "parents":
			n, err := strconv.Atoi(e.at(1).text)
			if err != nil || n > 40 {
				return nil
			}
			e.skipBrackets()
			v = each(v, func(s string) string {
				for range n + 1 {
					s = filepath.Dir(s)
				}
				return s
			})
		case "resolve":
			e.skipBrackets()
			v = each(v, e.realPath)
		case "with_suffix":
			a := e.args()
			if len(a) != 1 {
				return nil
			}
			v = e.withEnding(v, a[0])
		case "absolute":
			e.skipBrackets()
			v = each(v, e.abs)
		case "as_posix":
			e.skipBrackets()
		case "expanduser":
			e.skipBrackets()
			v = each(v, e.ev.program.expandHome)
		case "joinpath":
			for _, a := range e.args() {
				v = combine(v, a, pyJoin)
			}
		case "format":
			if e.skipBrackets(); !e.ev.patterns {
				return nil
			}
			v = each(v, func(s string) string { return pyField.ReplaceAllString(s, "*") })
		case "with_name":
			if a := e.args(); len(a) == 1 {
				v = combine(v, a[0], func(p, name string) string { return filepath.Join(filepath.Dir(p), name) })
			}
		default:
			if v = e.ev.option(method); v == nil { // parse_args().data
				return nil
			}
		}
	}
	return v
}

// lookup returns the values of a name: from the enclosing scopes, innermost
// first, then from the module that it was imported from.
func (e *pyExpr) lookup(name string) []string {
	switch name {
	case "__file__":
		e.ev.relative = e.ev.relative || e.ev.program.inside(e.f.path)
		return []string{e.f.path}
	case "os.pardir":
		return []string{".."}
	}
	scope := 0
	if e.i-1 < len(e.f.scopes) && e.i > 0 {
		scope = e.f.scopes[e.i-1]
	}
	for {
		if list := e.f.bound[scope][name]; len(list) > 0 {
			var v []string
			for _, b := range list {
				for _, s := range e.ev.eval(e.f, b.from, b.to, e.depth+1) {
					if len(v) < maxValues && !slices.Contains(v, s) {
						v = append(v, s)
					}
				}
			}
			return v
		}
		if scope == 0 {
			break
		}
		scope = e.f.parents[scope]
	}
	head, rest, dotted := strings.Cut(name, ".")
	m, ok := e.f.aliases[head]
	if _, last, _ := cutLast(name); dotted && !ok {
		return e.ev.option(last)
	}
	if !ok || e.depth > maxDepth {
		return nil
	}
	if len(m.names) == 1 && !dotted { // from config import DATA
		rest = m.names[0]
	} else if !dotted {
		return nil
	}
	for _, file := range e.ev.program.resolveImport(e.f, m) {
		if g := e.ev.program.parsePythonFile(file); g != nil && g != e.f && len(g.bound[0][rest]) > 0 {
			b := g.bound[0][rest][len(g.bound[0][rest])-1]
			return e.ev.eval(g, b.from, b.to, e.depth+1)
		}
	}
	return nil
}
