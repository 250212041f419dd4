// SPDX-License-Identifier: Apache-2.0

package source

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/sys/plainfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// templateWriter turns the texts of a JobSpec into those of a job file for one task, on any machine.
type templateWriter struct {
	// fixed has the values that replace their placeholders, since the new job would give others.
	fixed map[string]string
	// written has the names of parameters in the job file, by their aliases.
	written map[string]string
	// replacements turn the submitter's paths into those of the export.
	replacements []replacement
	// keptPaths are the absolute paths of data, which stay as they are.
	keptPaths []string
}

type replacement struct {
	from *regexp.Regexp
	to   string
}

// beforePath and afterPath match what may stand around a whole path in a word or a script.
const (
	beforePath = `(^|[\s"'=:;,(|&<>\[])`
	afterPath  = `($|[\s"':;,)|&\]])`
)

// replacePaths makes the texts use the environment that is built, and the exported project. topDir is the submitter's
// folder that the export stands for, and startDir where tasks started.
func (w *templateWriter) replacePaths(env *volleyv1.Environment, topDir, startDir string) {
	add := func(from, to string) {
		w.replacements = append(w.replacements, replacement{regexp.MustCompile(beforePath + from), "${1}" + to})
	}
	installed := env.GetInstalled()
	for _, dir := range slices.Concat(installed.GetSpellings(), []string{installed.GetDir(), installed.GetInput()}) {
		if dir != "" {
			bin := `(?:\./)?` + regexp.QuoteMeta(dir) + "/bin/"
			add(`(?:\.|source) +["']?`+bin+`activate["']?`, "true")
			add(bin, "")
		}
	}
	for _, program := range env.GetPrograms() {
		if strings.HasPrefix(program, "/") {
			add(regexp.QuoteMeta(program)+afterPath, "python${2}")
		}
	}
	for _, dir := range slices.Compact([]string{startDir, topDir}) {
		if rel := relativePath(startDir, dir); dir != "/" && dir != "" {
			add(regexp.QuoteMeta(dir)+"/", rel+"/")
			add(regexp.QuoteMeta(dir)+afterPath, rel+"${2}")
		}
	}
}

func (w *templateWriter) rewritePaths(text string) string {
	// No command has a NUL, and no replacement matches behind one.
	const guard = "\x00"
	for _, path := range findAbsolutePaths("", text) {
		holdsData := slices.ContainsFunc(w.keptPaths, func(kept string) bool { return plainfile.IsWithin(kept, path) })
		if holdsData || plainfile.IsWithinAny(path, w.keptPaths) {
			text = regexp.MustCompile(regexp.QuoteMeta(path)+`/?($|[^\w./-])`).ReplaceAllString(text, guard+"${0}")
		}
	}
	for _, r := range w.replacements {
		text = r.from.ReplaceAllString(text, r.to)
	}
	return strings.ReplaceAll(text, guard, "")
}

// rewriteTemplate is for a text in which braces are placeholders.
func (w *templateWriter) rewriteTemplate(text string) string {
	for _, p := range slices.Backward(sharding.Placeholders(text)) {
		if p.Kind != sharding.PlaceholderVariable {
			text = text[:p.From] + w.rewritePlaceholder(p, text[p.From:p.To]) + text[p.To:]
		}
	}
	return w.rewritePaths(text)
}

func (w *templateWriter) rewritePlaceholder(p sharding.Placeholder, text string) string {
	pairs := strings.Count(text, "{")
	inBraces := func(n int, inner string) string { return strings.Repeat("{", n) + inner + strings.Repeat("}", n) }
	if value, ok := w.fixedValue(p); ok {
		return inBraces(pairs/2, value)
	}
	name := p.Name
	if p.Kind == sharding.PlaceholderValue {
		name = cmp.Or(w.written[name], name)
	}
	isPlainArgs := name == sharding.AllParams && p.Format == "argparse" && w.written[name] == ""
	if p.Format != "" && !isPlainArgs {
		name += ":" + p.Format
	}
	return inBraces(pairs, name)
}

func (w *templateWriter) fixedValue(p sharding.Placeholder) (string, bool) {
	value, ok := w.fixed[p.Name]
	if !ok || p.Kind != sharding.PlaceholderValue {
		return "", false
	}
	format, hasFormat := sharding.ParseFormat(p.Format)
	if p.Format == "" || !hasFormat {
		return value, true
	}
	formatted, err := format.Apply(value)
	return formatted, err == nil && !format.MakesWords()
}

// rewriteScript is for the value of `run`, which has placeholders only if it is for a shell.
func (w *templateWriter) rewriteScript(run string) string {
	if script, err := sharding.ScriptOf(run); err == nil && script.Shell {
		return w.rewriteTemplate(run)
	}
	first, rest, _ := strings.Cut(run, "\n")
	if program := strings.TrimSpace(w.rewritePaths(" " + first[len("#!"):])); !strings.HasPrefix(program, "/") {
		first = "#!/usr/bin/env " + program
	}
	return first + "\n" + w.rewritePaths(rest)
}
