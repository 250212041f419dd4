// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// ownProgramRE matches the words of a command that runs a file of the user's. Tools, as in `echo $(git describe)`, may fail harmlessly.
var ownProgramRE = lazyregexp.New(`^(\.\.?/|((ba)?sh|python[\d.]*( -u)?|Rscript|julia|perl|node) [^- ])`)

// findDiscardedProgram returns the only substitution of a statement if it runs the user's own program, and the shell discards
// its status, as in `echo $(./score)`, `export A=$(./score)` or `for f in $(./list)`.
func (p *planner) findDiscardedProgram(s *syntax.Stmt) *syntax.CmdSubst {
	var words syntax.Node
	switch command := s.Cmd.(type) {
	case *syntax.CallExpr:
		if len(command.Args) > 0 {
			words = command
		}
	case *syntax.DeclClause:
		words = command
	case *syntax.ForClause:
		if len(s.Redirs) == 0 { // it would get them too
			words = command.Loop
		}
	}
	if words == nil || readsStatus(s) {
		return nil
	}
	var found []*syntax.CmdSubst
	syntax.Walk(words, func(n syntax.Node) bool {
		inner, isCommand := n.(*syntax.CmdSubst)
		if isCommand {
			found = append(found, inner)
		}
		switch n.(type) {
		case *syntax.CmdSubst, *syntax.ProcSubst, *syntax.ParamExp, *syntax.ArithmExp: // what is within these need not run
			return false
		}
		return true
	})
	if len(found) != 1 || len(found[0].Stmts) != 1 || strings.ContainsAny(sourceOf(p.text, found[0]), "\n\\") {
		return nil
	}
	program := found[0].Stmts[0]
	if p.isQuestion(program) || !ownProgramRE.MatchString(strings.Join(wordsOf(program.Cmd), " ")) {
		return nil
	}
	return found[0]
}

// runFirst moves a substitution into an assignment before its statement, where its status counts.
func (p *planner) runFirst(inner *syntax.CmdSubst, s *syntax.Stmt, at place) {
	then := " && " // the script may have no `set -e`
	if at.isLost {
		then = "; "
	}
	p.insert(startOf(s), "{ volley_value="+sourceOf(p.text, inner)+then)
	p.edits = append(p.edits, edit{int(inner.Pos().Offset()), int(inner.End().Offset()), "${volley_value}"})
	if loop, ok := s.Cmd.(*syntax.ForClause); ok {
		p.visitRounds(loop.Do, at)
	}
	p.insert(endOf(s), "; }")
}
