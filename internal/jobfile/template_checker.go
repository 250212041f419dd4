// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// templateChecker checks the placeholders of command, run and env against a
// scope.
type templateChecker struct {
	*report
	spec  *volleyv1.JobSpec
	scope scope
	// used are the names that placeholders have referred to so far.
	used map[string]bool
}

func newTemplateChecker(r *report, spec *volleyv1.JobSpec, sc scope) *templateChecker {
	return &templateChecker{report: r, spec: spec, scope: sc, used: map[string]bool{}}
}

// checkAll checks every value that may have placeholders.
func (c *templateChecker) checkAll(root *node) {
	c.checkMapping(root, "")
	for i, g := range listItems(root.get("multiNode").get("groups")) {
		c.checkMapping(g, indexPath("multiNode.groups", i))
	}
}

func (c *templateChecker) checkMapping(n *node, path string) {
	for i, it := range listItems(n.get("command")) {
		c.checkTemplate(it, indexPath(keyPath(path, "command"), i), false)
	}
	if run := n.get("run"); run != nil && !c.checkShebang(run, keyPath(path, "run")) {
		c.checkTemplate(run, keyPath(path, "run"), true)
	}
	if env := n.get("env"); env != nil {
		for _, e := range env.entries {
			c.checkTemplate(e.val, keyPath(keyPath(path, "env"), e.key.text), false)
		}
	}
}

func (c *templateChecker) checkTemplate(n *node, path string, shell bool) {
	if !n.isScalar() {
		return
	}
	list := sharding.Placeholders(n.text)
	wrong := false
	for _, p := range list {
		switch p.Kind {
		case sharding.PlaceholderLiteral:
			continue
		case sharding.PlaceholderVariable:
			if msg, hint := c.scope.checkShellVariable(n.text, p.Name, shell); msg != "" {
				c.used[p.Name] = true // one warning is enough
				c.warn(n.diagIn(p.From-1, p.To, path, msg, hint))
			}
			continue
		case sharding.PlaceholderValue:
		}
		c.used[p.Name] = true
		msg, hint := c.scope.checkName(p.Name)
		if msg == "" {
			continue
		}
		diag := n.diagIn(p.From, p.To, path, msg, hint)
		if c.scope.open && !slices.Contains(mapPlaceholders, p.Name) {
			c.warn(diag)
			continue
		}
		c.add(diag)
		wrong = true
	}
	if wrong {
		return
	}
	parse := sharding.ParseTemplate
	if shell { // in some positions a value cannot be quoted safely
		parse = sharding.ParseShellTemplate
	}
	var e *sharding.Error
	if _, err := parse(n.text); errors.As(err, &e) && e.Offset >= 0 {
		end := e.Offset + 1
		for _, p := range list {
			if p.From == e.Offset {
				end = p.To
			}
		}
		c.add(n.diagIn(e.Offset, end, path, e.Msg, ""))
	}
}

// checkShebang checks the `#!` line of a `run` text. It reports whether the
// text is not a shell script: its braces are literal then, and parameters come
// from the environment.
func (c *templateChecker) checkShebang(n *node, path string) bool {
	s, err := sharding.ScriptOf(n.text)
	if err != nil {
		line, _, _ := strings.Cut(n.text, "\n")
		c.add(n.diagIn(0, len(line), path, fmt.Sprintf("%s: %s", path, err), ""))
		return true
	}
	if s.Shell {
		return false
	}
	if strings.Contains(n.text, "VOLLEY_PARAM") {
		return true
	}
	array := c.spec.GetSpace().GetArray() > 0 && !strings.Contains(n.text, "VOLLEY_") && !strings.Contains(n.text, "AWS_BATCH_")
	for _, p := range sharding.Placeholders(n.text) {
		if array && p.Kind == sharding.PlaceholderValue && p.Name == "index" {
			array = false // one warning is enough
			c.warn(n.diagIn(p.From, p.To, path, fmt.Sprintf("{index} is plain text in a script for %s", s.Program), "read the variable VOLLEY_INDEX there"))
		}
		if p.Kind == sharding.PlaceholderValue && slices.Contains(c.scope.params, p.Name) && !c.used[p.Name] {
			// The script does not read the variables, so the parameter was
			// meant.
			c.used[p.Name] = true
			c.add(n.diagIn(p.From, p.To, path,
				fmt.Sprintf("{%s} is plain text in a script for %s: values are inserted into shell scripts only", p.Name, s.Program),
				fmt.Sprintf("read the variable VOLLEY_PARAM_%s there, or VOLLEY_PARAMS, which has all parameters as JSON", strings.ToUpper(p.Name))))
		}
	}
	return true
}

// warnOfUnused warns of parameters that the command never uses. A `repeat`
// parameter need not be used.
func (c *templateChecker) warnOfUnused(root *node, sw *volleyv1.Sweep) {
	if strings.Contains(strings.Join(c.spec.GetCommand(), " ")+c.spec.GetRun(), "VOLLEY_PARAM") {
		return
	}
	params := root.get("sweep").get("params")
	for _, p := range sw.GetParams() {
		e := params.entry(p.GetName())
		if e == nil || c.used[p.GetName()] {
			continue
		}
		if _, ok := p.GetAxis().(*volleyv1.Param_Repeat); ok {
			continue
		}
		path := keyPath("sweep.params", p.GetName())
		c.warn(e.key.diag(path,
			fmt.Sprintf("parameter %q is not used in command, run or env", p.GetName()),
			fmt.Sprintf("write {%s} where the value is needed; tasks also get it in VOLLEY_PARAM_%s", p.GetName(), strings.ToUpper(p.GetName()))))
	}
}

// scope is what placeholders may name.
type scope struct {
	// params of the sweep or columns of the map, in order.
	params []string
	// noun is what messages call them.
	noun string
	// isMap admits {records}, {first} and {count}.
	isMap bool
	// multiRecordShard is the value of `shard`, for messages, if a task gets
	// several records. Their fields cannot be placeholders then.
	multiRecordShard string
	// open says that the parameters cannot be listed (JSON records with varying
	// keys), so an unknown name is only a warning.
	open bool
}

var (
	builtinPlaceholders = []string{"index", "attempt", "job", "size"}
	mapPlaceholders     = []string{"records", "first", "count"}
)

// checkShellVariable returns a warning if `${name}` was probably meant as
// `{name}`: a parameter has that name, and the text sets no such variable.
func (sc scope) checkShellVariable(text, name string, shell bool) (msg, hint string) {
	if !slices.Contains(sc.params, name) || sc.multiRecordShard != "" || setsVariable(text, name) {
		return "", ""
	}
	if shell {
		return fmt.Sprintf("${%s} is a shell variable, not the parameter", name), fmt.Sprintf("write {%s}, or $VOLLEY_PARAM_%s", name, strings.ToUpper(name))
	}
	return fmt.Sprintf("${%s} is passed on literally; it is not the parameter", name), fmt.Sprintf("write {%s}", name)
}

// setsVariable reports whether a shell script seems to set the variable:
// `name=`, or name after for, read, export or local.
func setsVariable(text, name string) bool {
	setter := false
	for _, w := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\n;|&()`\"'", r) }) {
		switch w {
		case "for", "read", "export", "local", "readonly", "unset":
			setter = true
		case name:
			if setter {
				return true
			}
		default:
			setter = setter && !strings.HasPrefix(w, "$")
		}
		if strings.HasPrefix(w, name+"=") || strings.HasPrefix(w, name+"+=") {
			return true
		}
	}
	return false
}

func (sc scope) checkName(name string) (msg, hint string) {
	if slices.Contains(builtinPlaceholders, name) {
		return "", ""
	}
	if slices.Contains(mapPlaceholders, name) {
		if sc.isMap {
			return "", ""
		}
		return fmt.Sprintf("{%s} is only defined in a job with `map`", name), literalHint(name)
	}
	if slices.Contains(sc.params, name) {
		if sc.multiRecordShard == "" {
			return "", ""
		}
		return fmt.Sprintf("{%s} is a field of one record, but with `shard: %s` a task gets several", name, sc.multiRecordShard), "let the program read the file {records}, or remove `shard`"
	}
	candidates := append(append([]string{}, sc.params...), builtinPlaceholders...)
	if sc.isMap {
		candidates = append(candidates, mapPlaceholders...)
	}
	switch near := sharding.NearestWord(name, candidates); {
	case near != "":
		hint = fmt.Sprintf("did you mean {%s}? F", near)
	case len(sc.params) > 0:
		hint = fmt.Sprintf("the %s: %s; f", sc.noun, clip(strings.Join(sc.params, ", "), 200))
	default:
		hint = fmt.Sprintf("this job has no parameters; add `sweep: {params: {%s: […]}}`; f", clip(name, 60))
	}
	return fmt.Sprintf("{%s} is not defined", clip(name, 60)), hint + literalHint(name)[1:]
}

// literalHint says how to write braces that are not a placeholder.
func literalHint(name string) string {
	name = clip(name, 60)
	return fmt.Sprintf("for a literal {%s} write {{%s}}; in the shell ${%s} is left alone", name, name, name)
}

// hasPlaceholder reports whether s has a placeholder for a value.
func hasPlaceholder(s string) bool {
	for _, p := range sharding.Placeholders(s) {
		if p.Kind == sharding.PlaceholderValue {
			return true
		}
	}
	return false
}

// sweepScope is the scope of a sweep whose parameters are known.
func sweepScope(sw *volleyv1.Sweep) scope {
	sc := scope{noun: "parameters of the sweep"}
	for _, p := range sw.GetParams() {
		sc.params = append(sc.params, p.GetName())
	}
	sc.params = append(sc.params, sw.GetTable().GetColumns()...)
	return sc
}

// mapScope is the scope of a map with these columns.
func mapScope(m *volleyv1.Map, columns []string, open bool) scope {
	sc := scope{params: columns, noun: "fields of a record", isMap: true, open: open}
	switch by := m.GetShard().GetBy().(type) {
	case *volleyv1.Shard_Rows:
		if by.Rows > 1 {
			sc.multiRecordShard = fmt.Sprintf("{rows: %d}", by.Rows)
		}
	case *volleyv1.Shard_Bytes:
		sc.multiRecordShard = "{bytes: …}"
	case *volleyv1.Shard_TargetMs:
		sc.multiRecordShard = "{target: …}"
	}
	return sc
}
