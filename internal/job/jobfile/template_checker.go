// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/text/finding"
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
	// translated has the new text of each value that names a column or has a format.
	translated map[*node]string
	formats    []formatUse
}

func newTemplateChecker(r *report, spec *volleyv1.JobSpec, sc scope) *templateChecker {
	sc.late = r.late
	return &templateChecker{report: r, spec: spec, scope: sc, used: map[string]bool{}}
}

// checkAll checks every value that may have placeholders. Where those name
// columns or have formats, it translates them, in root and in the spec.
func (c *templateChecker) checkAll(root *node) {
	checkOutputTemplates(c.report, c.spec, c.scope, root)
	warnOfEmptyBraces(c.report, c.scope, root)
	c.checkMapping(root, "")
	for i, g := range listItems(root.get("multiNode").get("groups")) {
		c.checkMapping(g, indexPath("multiNode.groups", i))
	}
	forResumeTemplates(root, c.spec.GetCheckpoint(), func(n *node, path string, inSpec *string) {
		c.checkTemplate(n, path, inVariable)
		if text, ok := c.translated[n]; ok {
			n.text, *inSpec = text, text
		}
	})
	if len(c.translated) == 0 {
		return
	}
	c.applyTranslations(root, c.spec.GetCommand(), &c.spec.Run, c.spec.GetEnv())
	for i, n := range listItems(root.get("multiNode").get("groups")) {
		g := c.spec.GetMultiNode().GetGroups()[i]
		c.applyTranslations(n, g.GetCommand(), &g.Run, g.GetEnv())
	}
}

// applyTranslations changes the program of a job or of a node group, whose mapping is owner.
func (c *templateChecker) applyTranslations(owner *node, command []string, run *string, env []*volleyv1.EnvVar) {
	apply := func(n *node, inSpec *string) {
		if text, ok := c.translated[n]; ok {
			n.text, *inSpec = text, text
		}
	}
	for i, n := range listItems(owner.get("command")) {
		apply(n, &command[i])
	}
	apply(owner.get("run"), run)
	written := owner.get("env").entriesByKey()
	for _, v := range env {
		if e := written[v.GetName()]; e != nil {
			apply(e.val, &v.Value)
		}
	}
}

// checkColumnBraces reports text in braces that is not replaced by a column, but
// was probably meant to be.
func (c *templateChecker) checkColumnBraces(n *node, path string) {
	columns := c.scope.columns
	if len(columns.labels) == 0 && !c.scope.open {
		return
	}
	for _, b := range bracedTexts(n.text) {
		alias, isColumn := columns.aliasOf(b.name)
		name := clip(b.name, 60)
		switch {
		case !b.isValue():
		case isColumn:
			if !columns.keepsMeaning(b.name) || c.scope.manyRecords != "" {
				continue
			}
			hint := fmt.Sprintf("write {%s} for the column", alias)
			if !sharding.BuiltinName(b.name) {
				c.warn(n.locationOf(b.from, b.to), finding.PlaceholderNotReplaced.NewWithRemedy(name,
					fmt.Sprintf("{%s} is plain text, as in a regular expression, not the column %s", name, name), hint))
			} else if msg, _ := c.scope.checkName(b.name); msg == "" {
				c.warn(n.locationOf(b.from, b.to), finding.PlaceholderNotReplaced.NewWithRemedy(name,
					fmt.Sprintf("{%s} is Volley's own placeholder, not the column %s", name, name), hint))
			}
		case c.scope.isLate(b.name):
		case c.scope.open:
			if aliases, err := sharding.ColumnAliases([]string{b.name}); err == nil && aliases[0] != b.name &&
				!columns.keepsMeaning(b.name) && looksLikeName(b.name) && !awkAction.MatchString(b.name) {
				c.warn(n.locationOf(b.from, b.to), finding.PlaceholderNotReplaced.NewWithRemedy(name,
					fmt.Sprintf("{%s} is not replaced by a field: the records have too many different keys to list", name),
					fmt.Sprintf("write {%s} for the field", aliases[0])))
			}
		case sharding.ValidName(b.name): // see checkName
		case parseFormatted(c.scope, n.text, b).isPlaceholder():
		default:
			if near := columns.nearest(b.name); near != "" {
				c.add(n.diagIn(b.from, b.to, path, fmt.Sprintf("{%s} is not defined", name), fmt.Sprintf("did you mean {%s}? For a literal {%s} write {{%s}}", near, name, name)))
			} else if looksLikeName(b.name) && !awkAction.MatchString(b.name) {
				c.warn(n.locationOf(b.from, b.to), finding.PlaceholderNotReplaced.NewWithRemedy(name,
					fmt.Sprintf("{%s} is plain text: no column has this name", name), c.scope.listParams()))
			}
		}
	}
}

func (c *templateChecker) checkMapping(n *node, path string) {
	for i, it := range listItems(n.get("command")) {
		c.checkTemplate(it, indexPath(keyPath(path, "command"), i), inCommand)
	}
	if run := n.get("run"); run != nil && !c.checkShebang(run, keyPath(path, "run")) {
		c.checkTemplate(run, keyPath(path, "run"), inShellScript)
	}
	if env := n.get("env"); env != nil {
		for _, e := range env.entries {
			c.checkTemplate(e.val, keyPath(keyPath(path, "env"), e.key.text), inVariable)
		}
	}
}

// templatePlace is where a text with placeholders stands.
type templatePlace int

const (
	inCommand templatePlace = iota
	inShellScript
	inVariable
)

func (c *templateChecker) checkTemplate(n *node, path string, place templatePlace) {
	shell := place == inShellScript
	if !n.isScalar() {
		return
	}
	text, shifts := n.text, []shift(nil)
	if !n.isLiteral {
		c.checkColumnBraces(n, path)
		warnOfPlainBraces(c.report, c.scope, n)
		warnOfAlmostLate(c.report, c.scope, n)
		text, shifts = c.scope.translate(n.text)
	} else {
		text = c.late.escape(text)
	}
	if text != n.text {
		if c.translated == nil {
			c.translated = map[*node]string{}
		}
		c.translated[n] = text
	}
	locate := func(from, to int) *volleyv1.FilePosition {
		return n.locationOf(originalOffset(from, shifts), originalOffset(to, shifts))
	}
	diagIn := func(from, to int, msg, hint string) Diagnostic {
		return newDiagnostic(locate(from, to), path, msg, hint)
	}
	list := sharding.Placeholders(text)
	wrong := false
	for _, p := range list {
		switch p.Kind {
		case sharding.PlaceholderLiteral:
			continue
		case sharding.PlaceholderVariable:
			if msg, hint := c.scope.checkShellVariable(n.text, p.Name, shell); msg != "" {
				c.used[p.Name] = true // one warning is enough
				c.warn(locate(p.From-1, p.To), finding.VariableNotExpanded.NewWithRemedy(p.Name, msg, hint))
			}
			continue
		case sharding.PlaceholderValue:
		}
		c.used[p.Name] = true
		if format, ok := sharding.ParseFormat(p.Format); ok {
			c.formats = append(c.formats, formatUse{p.Name, format, diagIn(p.From, p.To, "", "")})
			if format.MakesWords() && c.scope.meansAllParams(p.Name) {
				for _, name := range c.scope.params {
					c.used[name] = true
				}
				continue
			}
		}
		msg, hint := c.scope.checkName(p.Name)
		if msg == "" {
			continue
		}
		if c.scope.open && !slices.Contains(mapPlaceholders, p.Name) {
			c.warn(locate(p.From, p.To), finding.PlaceholderNotReplaced.NewWithRemedy(p.Name, msg, hint))
			continue
		}
		c.add(diagIn(p.From, p.To, msg, hint))
		wrong = true
		if len(c.errors) > maxExplained {
			return
		}
	}
	if wrong {
		return
	}
	parse := sharding.ParseTemplate
	if shell { // in some positions a value cannot be quoted safely
		parse = sharding.ParseShellTemplate
	}
	template, err := parse(text)
	if err == nil {
		err = template.CheckWords(place == inCommand)
	}
	if e, ok := errors.AsType[*sharding.Error](err); ok && e.Offset >= 0 {
		end := e.Offset + 1
		for _, p := range list {
			if p.From == e.Offset {
				end = p.To
			}
		}
		c.add(diagIn(e.Offset, end, e.Msg, ""))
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
	for _, p := range c.late.placeholdersIn(n.text) {
		if p.IsValue() && c.scope.isLate(p.Name) && (p.Name != binding.Day || !strings.Contains(n.text, sharding.DayVariable)) {
			c.warn(n.locationOf(p.From, p.To), finding.PlaceholderNotReplaced.NewWithRemedy(p.Name,
				fmt.Sprintf("{%s} is plain text in a script for %s", p.Name, s.Program), "give it to a variable in `env`, and read that"))
		}
	}
	if strings.Contains(n.text, "VOLLEY_PARAM") {
		return true
	}
	for _, b := range bracedTexts(n.text) {
		if _, ok := c.scope.columns.aliasOf(b.name); ok && b.isValue() && !sharding.ValidName(b.name) && !c.scope.columns.keepsMeaning(b.name) {
			c.warn(n.locationOf(b.from, b.to), finding.PlaceholderNotReplaced.NewWithRemedy(b.name,
				fmt.Sprintf("{%s} is plain text in a script for %s", b.name, s.Program),
				"read the variable VOLLEY_PARAMS there, which has all parameters as JSON"))
		}
	}
	array := c.spec.GetSpace().GetArray() > 0 && !strings.Contains(n.text, "VOLLEY_") && !strings.Contains(n.text, "AWS_BATCH_")
	for _, b := range bracedTexts(n.text) {
		if f := parseFormatted(c.scope, n.text, b); b.isValue() && f.isPlaceholder() {
			c.warn(n.locationOf(b.from, b.to), finding.PlaceholderNotReplaced.NewWithRemedy(b.name,
				fmt.Sprintf("{%s} is plain text in a script for %s", b.name, s.Program), "read the variables VOLLEY_INDEX and VOLLEY_PARAMS there"))
		}
	}
	for _, p := range sharding.Placeholders(n.text) {
		if array && p.Kind == sharding.PlaceholderValue && p.Name == "index" {
			array = false // one warning is enough
			c.warn(n.locationOf(p.From, p.To), finding.PlaceholderNotReplaced.NewWithRemedy(p.Name,
				fmt.Sprintf("{index} is plain text in a script for %s", s.Program), "read the variable VOLLEY_INDEX there"))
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
	if configPaths(root) != nil { // see configLoader.completeSpec
		return
	}
	if strings.Contains(strings.Join(c.spec.GetCommand(), " ")+c.spec.GetRun(), "VOLLEY_PARAM") {
		return
	}
	params := root.get("sweep").get("params").entriesByKey()
	for _, p := range sw.GetParams() {
		written := sharding.WrittenName(p)
		e := params[written]
		if e == nil || e.key.isLiteral || c.used[p.GetName()] {
			continue
		}
		if _, ok := p.GetAxis().(*volleyv1.Param_Repeat); ok {
			continue
		}
		c.warn(e.key.location(), finding.ParameterUnused.NewWithRemedy(written,
			fmt.Sprintf("parameter %q is not used in command, run or env", written),
			fmt.Sprintf("write {%s} where the value is needed; tasks also get it in VOLLEY_PARAM_%s", written, strings.ToUpper(p.GetName()))))
	}
}

// scope is what placeholders may name.
type scope struct {
	// params of the sweep or aliases of the table's columns, in order.
	params  []string
	columns columnNames
	// noun is what messages call them.
	noun string
	// isMap admits {records}, {first} and {count}.
	isMap bool
	// manyRecords is the key and value, for messages, by which a process gets
	// several records. Their fields cannot be placeholders then.
	manyRecords string
	// open says that the parameters cannot be listed (JSON records with varying
	// keys), so an unknown name is only a warning.
	open bool
	// guessedTable says that map.over is one file, read as a table because the
	// job has no map.format.
	guessedTable bool
	late         *lateNames
}

var (
	builtinPlaceholders = []string{"index", "attempt", "job", "size"}
	mapPlaceholders     = []string{"records", "first", "count"}
	filePlaceholders    = []string{"path", "file", "stem"}
)

// aliasOf returns what a template has for a name in braces, or "" if tasks have no such placeholder.
func (sc scope) aliasOf(name string) string {
	if alias, ok := sc.columns.aliasOf(name); ok && !sc.columns.keepsMeaning(name) {
		name = alias
	}
	isBuiltin := slices.Contains(builtinPlaceholders, name) || sc.isMap && slices.Contains(mapPlaceholders, name)
	if isBuiltin && (sc.manyRecords != servesRecords || name == "job") || sc.manyRecords == "" && slices.Contains(sc.params, name) {
		return name
	}
	return ""
}

// isLate reports whether a text in braces is left to package binding.
func (sc scope) isLate(content string) bool {
	list := sc.late.placeholdersIn("{" + content + "}")
	return len(list) > 0 && sc.aliasOf(list[0].Name) == ""
}

// meansAllParams reports whether name is {args} in a sweep that has no parameter of that name.
func (sc scope) meansAllParams(name string) bool {
	return name == sharding.AllParams && !sc.isMap && len(sc.params) > 0 && sc.aliasOf(name) == ""
}

// translate returns the template for a text of the job file: it has aliases in place of the names of
// columns, and sharding.FormatMark before formats.
func (sc scope) translate(text string) (string, []shift) {
	var out strings.Builder
	var shifts []shift
	done := 0
	for _, b := range bracedTexts(text) {
		name, isColumn := sc.columns.aliasOf(b.name)
		f, pairs := parseFormatted(sc, text, b), b.pairs
		switch {
		case sc.columns.keepsMeaning(b.name), sc.isLate(b.name):
			continue
		case b.isValue() && isColumn:
		case b.isValue() && sc.meansAllParams(b.name):
			name = b.name + sharding.FormatMark + "argparse"
		case b.isValue() && f.isPlaceholder():
			name = f.alias + sharding.FormatMark + f.spec
		case !b.isValue() && !sharding.ValidName(b.name) && (isColumn || f.isPlaceholder() || sc.columns.nearest(b.name) != ""):
			name, pairs = b.name, pairs/2 // workers halve only the braces of their own placeholders
		default:
			continue
		}
		out.WriteString(text[done:b.from] + strings.Repeat("{", pairs) + name + strings.Repeat("}", pairs))
		done = b.to
		shifts = append(shifts, shift{from: out.Len(), by: out.Len() - done})
	}
	return out.String() + text[done:], shifts
}

// checkShellVariable returns a warning if `${name}` was probably meant as
// `{name}`: a parameter has that name, and the text sets no such variable.
func (sc scope) checkShellVariable(text, name string, shell bool) (msg, hint string) {
	if !slices.Contains(sc.params, name) || sc.manyRecords != "" || setsVariable(text, name) {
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
	if sc.manyRecords == servesRecords && name != "job" && sharding.BuiltinName(name) {
		return fmt.Sprintf("{%s} belongs to one task, but with `%s` the command is started once for many", name, servesRecords),
			"remove it: the program gets its records on VOLLEY_SOCKET or on standard input"
	}
	if slices.Contains(builtinPlaceholders, name) || sc.isLate(name) {
		return "", ""
	}
	if slices.Contains(mapPlaceholders, name) {
		if sc.isMap {
			return "", ""
		}
		return fmt.Sprintf("{%s} is only defined in a job with `map`", name), literalHint(name)
	}
	if slices.Contains(sc.params, name) {
		if sc.manyRecords == "" {
			return "", ""
		}
		hint = "let the program read the file {records}, or remove `shard`"
		if sc.manyRecords == servesRecords {
			hint = "the program gets the fields of each record on VOLLEY_SOCKET"
		}
		return fmt.Sprintf("{%s} is a field of one record, but with `%s` a task gets several", sc.columns.labelOf(name), sc.manyRecords), hint
	}
	candidates := slices.Concat(sc.params, builtinPlaceholders)
	if sc.isMap {
		candidates = append(candidates, mapPlaceholders...)
	}
	switch near := cmp.Or(sc.columns.nearest(name), sc.columns.labelOf(sharding.NearestWord(name, candidates))); {
	case sc.guessedTable && slices.Contains(filePlaceholders, name):
		hint = sc.listParams() + "; " + oneFileHint + "; f"
	case name == binding.Day && near == "":
		hint = "it is the business day in a file with `schedule` or `steps`; f"
	case sc.late != nil && near == "" && dateWordRE.MatchString(name):
		hint = datesHint + "; f"
	case name == sharding.AllParams:
		hint = "it stands for all parameters in a job with `sweep`; f"
	case near != "":
		hint = fmt.Sprintf("did you mean {%s}? F", near)
	case len(sc.params) > 0:
		hint = sc.listParams() + "; f"
	default:
		hint = fmt.Sprintf("this job has no parameters; add `sweep: {params: {%s: […]}}`; f", clip(name, 60))
	}
	return fmt.Sprintf("{%s} is not defined", clip(name, 60)), hint + literalHint(name)[1:]
}

// listParams is a hint that names what placeholders may name.
func (sc scope) listParams() string {
	names := sc.params
	if len(sc.columns.labels) > 0 {
		names = sc.columns.labels
	}
	return fmt.Sprintf("the %s: %s", sc.noun, clip(strings.Join(names, ", "), 200))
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
	sc.params = slices.Clone(sw.GetTable().GetColumns())
	for _, p := range sw.GetParams() {
		sc.params = append(sc.params, p.GetName())
	}
	headers := sharding.WrittenNames(sw)
	if sw.GetSampler() == volleyv1.Sampler_SAMPLER_FILE || !slices.Equal(headers, sc.params) {
		sc.columns = newColumnNames(headers, sc.params, true)
	}
	return sc
}

// specScope is the scope of a job whose table or data set has been read.
func specScope(spec *volleyv1.JobSpec) scope {
	if m := spec.GetSpace().GetMap(); m != nil {
		return mapScope(m, m.GetData().GetColumns(), m.GetData().GetOpenColumns())
	}
	return sweepScope(spec.GetSpace().GetSweep())
}

const servesRecords = "serve: true"

// mapScope is the scope of a map with these columns, named as in the header.
func mapScope(m *volleyv1.Map, columns []string, open bool) scope {
	sc := scope{noun: "fields of a record", isMap: true, open: open}
	switch by := m.GetShard().GetBy().(type) {
	case *volleyv1.Shard_Rows:
		if by.Rows > 1 {
			sc.manyRecords = fmt.Sprintf("shard: {rows: %d}", by.Rows)
		}
	case *volleyv1.Shard_Bytes:
		sc.manyRecords = "shard: {bytes: …}"
	case *volleyv1.Shard_TargetMs:
		sc.manyRecords = "shard: {target: …}"
	}
	if m.GetServe() {
		sc.manyRecords = servesRecords
	}
	if aliases, err := sharding.ColumnAliases(columns); err == nil { // else reading the data has failed
		sc.params = aliases
		sc.columns = newColumnNames(columns, aliases, sc.manyRecords == "")
	}
	return sc
}
