// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

var (
	// handlesFailureRE matches a script whose author has thought about failures.
	handlesFailureRE = lazyregexp.New(`(^#!|\bset\b)[^\n;]* [-+]([a-zA-Z]*e|o errexit)|\$\?|\btrap\b.*\bERR\b`)
	changesFolderRE  = lazyregexp.New(`\b(cd|pushd)\s`)
	anyBracesRE      = lazyregexp.New(`\{[^{}]*\}`)
	// harmlessCommands hardly fail, or are tests.
	harmlessCommands = []string{"echo", "printf", "date", "sleep", "set", "unset", "umask", "trap", "true", ":", "pwd", "test", "[", "exec", "exit", "mkdir", "touch"}
)

// warnOfUnattendedScript warns of what lets the `run` of a step or a schedule succeed although its work is lost.
func warnOfUnattendedScript(r *report, spec jobSpec, root *node) {
	run := root.get("run")
	if r.late == nil || run == nil {
		return
	}
	if kind, err := sharding.ScriptOf(run.text); err != nil || !kind.Shell {
		return
	}
	script, err := syntax.NewParser().Parse(strings.NewReader(run.text), "")
	if err != nil {
		return // the shell will say what is wrong
	}
	warnAt := func(n syntax.Node, kind *finding.Kind, format string) {
		line, _, _ := strings.Cut(shellSource(run.text, n), "\n")
		from := int(n.Pos().Offset())
		r.warn(run.locationOf(from, from+len(line)), kind.New(clip(line, 60), fmt.Sprintf(format, clip(line, 60))))
	}
	if line := findUncheckedLine(script); line != nil && root.get("errexit") == nil && !handlesFailureRE.MatchString(run.text) {
		warnAt(line, finding.UncheckedCommand, "if `%s` fails, the script goes on and may succeed")
	}
	if !r.late.isScheduled || spec.GetWorkdir() != "" || spec.GetCheckpoint() != nil || changesFolderRE.MatchString(run.text) {
		return
	}
	if spec.GetKeepsWritten() {
		return
	}
	for n := range syntax.Preorder(script) {
		redirect, ok := n.(*syntax.Redirect)
		if ok && isLostRedirect(spec, run.text, redirect) {
			warnAt(redirect.Word, finding.RedirectNotKept, "%s is written in the task's own folder, and never reaches the project")
			return
		}
	}
}

func shellSource(script string, n syntax.Node) string {
	return script[n.Pos().Offset():n.End().Offset()]
}

// findUncheckedLine returns the first command before the last line whose failure nothing looks at, or nil.
func findUncheckedLine(script *syntax.File) *syntax.Stmt {
	for _, statement := range script.Stmts {
		if statement.Pos().Line() < script.Stmts[len(script.Stmts)-1].Pos().Line() && mayFailUnnoticed(statement) {
			return statement
		}
	}
	return nil
}

func mayFailUnnoticed(statement *syntax.Stmt) bool {
	switch command := statement.Cmd.(type) {
	case *syntax.CallExpr:
		return !statement.Background && len(command.Args) > 0 && !slices.Contains(harmlessCommands, command.Args[0].Lit())
	case *syntax.BinaryCmd:
		return command.Op != syntax.OrStmt && mayFailUnnoticed(command.Y)
	case *syntax.ForClause:
		return slices.ContainsFunc(command.Do, mayFailUnnoticed)
	case *syntax.IfClause:
		return slices.ContainsFunc(command.Then, mayFailUnnoticed)
	}
	return false
}

// isLostRedirect reports whether a redirect writes a relative path that is no output, and that the script does not use.
func isLostRedirect(spec jobSpec, script string, redirect *syntax.Redirect) bool {
	if !slices.Contains([]syntax.RedirOperator{syntax.RdrOut, syntax.AppOut, syntax.RdrAll, syntax.AppAll}, redirect.Op) {
		return false
	}
	file := strings.NewReplacer(`"`, "", "'", "").Replace(shellSource(script, redirect.Word))
	mayBeAbsolute := strings.IndexAny(file, "/$~`>{") == 0 && !strings.HasPrefix(file, "{day") || strings.HasPrefix(file, "Ref::")
	if file == "" || mayBeAbsolute || path.Clean(file) == "results.json" {
		return false
	}
	unquoted := strings.NewReplacer(`"`, "", "'", "", " ", "").Replace(script)
	if strings.Count(unquoted, file) > strings.Count(unquoted, ">"+file) {
		return false
	}
	var outputs []string
	for _, output := range spec.GetOutputs().GetFiles() {
		outputs = append(outputs, path.Join("/", anyBracesRE.ReplaceAllString(output, "*")))
	}
	return !slices.Contains(outputs, "/") && !provenance.Ignores(outputs, path.Join("/", anyBracesRE.ReplaceAllString(file, "x")))
}
