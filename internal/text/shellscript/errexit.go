// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// Errexit is what WithErrexit puts before the first command of a script.
	Errexit = "set -e; "
	// checksMark follows it in a script that needs WithChecks.
	checksMark = "volley_checks=1; "
	// excusesMark takes its place where that `set -e` is not the script's own, and would stop it at what is no failure.
	excusesMark = "volley_checks=2; "
)

// What this file makes of a script is part of a job's identity: another rule would run finished tasks again.
var (
	choosesErrexitRE = lazyregexp.New(`^(#![^\n;]*|set([ \t]+[-+]?[a-zA-Z]+)*)[ \t]+[-+]([a-zA-Z]*e|[a-zA-Z]*o errexit)`)
	refusesErrexitRE = lazyregexp.New(`^(#![^\n;]*|set([ \t]+[-+]?[a-zA-Z]+)*)[ \t]+\+([a-zA-Z]*e|[a-zA-Z]*o errexit)`)
	// leadingCommentsRE matches the lines that must stay first, for the interpreter and for Slurm.
	leadingCommentsRE  = lazyregexp.New(`^(\s*#.*\n)*\s*`)
	infallibleCommands = []string{"echo", "set", "true", ":"}
	// sourcingCommands run further commands in the same shell.
	sourcingCommands = []string{".", "source", "eval"}
)

// WithErrexit puts `set -e` and the mark for WithChecks before the first command of a script, in the same line, so that the
// shell's errors keep their numbers. A script in which neither can matter stays as it is, and so keeps its results.
func WithErrexit(text string) string {
	at := len(leadingCommentsRE.FindString(text))
	file, err := parse(text)
	choice := findErrexitChoice(text, file)
	added := ""
	choosesAtOnce := choosesErrexitRE.MatchString(text[at:]) // even if the parser has failed
	mayGoOn := err != nil || slices.ContainsFunc(slices.Collect(syntax.Preorder(file)), goesOnAfterFailure)
	if choice == "" && !choosesAtOnce && mayGoOn {
		added = Errexit
	}
	if err == nil && !refusesErrexitRE.MatchString(choice) && WithoutChecksMark(text) == text {
		added += chooseMark(text, file, added == Errexit)
	}
	if added == checksMark && strings.HasPrefix(text[at:], Errexit) {
		at += len(Errexit)
	}
	return text[:at] + added + text[at:]
}

func chooseMark(text string, file *syntax.File, addsErrexit bool) string {
	checks := len(planChecks(text, file, rules{checks: true}))
	switch {
	case addsErrexit && len(planChecks(text, file, rules{checks: true, excuses: true})) > checks:
		return excusesMark
	case checks > 0:
		return checksMark
	}
	return ""
}

// Strict is WithErrexit and WithChecks, for a script that is not stored.
func Strict(text string) string { return WithChecks(WithErrexit(text)) }

// WithoutChecksMark undoes that part of WithErrexit.
func WithoutChecksMark(text string) string {
	return strings.Replace(strings.Replace(text, checksMark, "", 1), excusesMark, "", 1)
}

// findErrexitChoice returns the text with which a script turns errexit on or off before anything can fail, or "". file may be nil.
func findErrexitChoice(text string, file *syntax.File) string {
	if choice := choosesErrexitRE.FindString(text); choice != "" || file == nil {
		return choice
	}
	for _, statement := range file.Stmts {
		if choice := choosesErrexitRE.FindString(sourceOf(text, statement)); choice != "" || canFail(statement) {
			return choice
		}
	}
	return ""
}

// goesOnAfterFailure looks at one node of a script, and not at those within it.
func goesOnAfterFailure(n syntax.Node) bool {
	var list []*syntax.Stmt
	switch n := n.(type) {
	case *syntax.ForClause, *syntax.WhileClause, *syntax.CaseClause:
		return true
	case *syntax.CallExpr:
		return len(n.Args) > 0 && slices.Contains(sourcingCommands, n.Args[0].Lit())
	case *syntax.File:
		list = n.Stmts
	case *syntax.Block:
		list = n.Stmts
	case *syntax.Subshell:
		list = n.Stmts
	case *syntax.CmdSubst:
		list = n.Stmts
	case *syntax.ProcSubst:
		list = n.Stmts
	case *syntax.IfClause:
		list = n.Then
	}
	return len(list) > 1 && slices.ContainsFunc(list[:len(list)-1], canFail)
}

func canFail(statement *syntax.Stmt) bool {
	for n := range syntax.Preorder(statement) {
		switch n.(type) {
		case *syntax.Redirect, *syntax.CmdSubst:
			return true
		}
	}
	switch command := statement.Cmd.(type) {
	case *syntax.CallExpr:
		return len(command.Args) > 0 && !slices.Contains(infallibleCommands, command.Args[0].Lit())
	case *syntax.DeclClause:
		return command.Variant.Value != "export"
	case *syntax.BinaryCmd:
		return command.Op != syntax.OrStmt || canFail(command.Y)
	}
	return true
}
