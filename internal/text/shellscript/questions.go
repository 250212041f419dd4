// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// This file tells the commands whose status is an answer from those for which it is a failure.

var (
	// searchRE matches the programs whose status 1 is an answer: nothing was found, or the files differ.
	searchRE = lazyregexp.New(`^(\w*grep|rg|diff|cmp)$`)
	// questionRE matches the other programs that are run for their status.
	questionRE = lazyregexp.New(`^(\[|test|false|expr|read|getopts|which|type|hash|ls|stat|id|getent|ps|pidof|p?kill|killall|` +
		`mountpoint|ping|nc|tty|nvidia-smi|rocm-smi|rev-parse)$`)
	// probeRE matches the words of a command that asks whether something is there.
	probeRE = lazyregexp.New(`^command -[vV] | --version$| -c import [\w., ]+$|^\S*pip3? show |^jq -e `)
	// mayBeSilentRE matches the programs that need not say that they have failed. The usual tools name themselves.
	mayBeSilentRE = lazyregexp.New(`/|^(\[|test|false|which|\w*grep|diff|cmp|timeout|(ba)?sh|python[\d.]*|Rscript|julia|perl|node|java|curl)$`)
	quietOptionRE = lazyregexp.New(`^(-[a-zA-Z]*q[a-zA-Z]*|--quiet|--silent)$`)
	countsRE      = lazyregexp.New(`^(\+\+|--|[-+*/%]?=)$`)
	jumps         = []string{"break", "continue", "exit", "return"}
)

// isQuestion reports whether a command before `&&` is a test.
func (p *planner) isQuestion(s *syntax.Stmt) bool {
	if s.Negated || discards(s, "2") {
		return true
	}
	switch command := s.Cmd.(type) {
	case *syntax.TestClause, *syntax.ArithmCmd, *syntax.LetClause:
		return true
	case *syntax.BinaryCmd:
		if !isPipe(command) {
			return p.isQuestion(command.X) || p.isQuestion(command.Y)
		}
		if searchRE.MatchString(programOf(command.Y.Cmd)) {
			return isQuiet(command.Y) || p.isQuestion(command.X)
		}
		return p.isQuestion(command.Y)
	case *syntax.Block:
		return p.endsInQuestion(command.Stmts)
	case *syntax.Subshell:
		return p.endsInQuestion(command.Stmts)
	case *syntax.CallExpr:
		return p.isQuestionCall(command)
	}
	return false
}

func (p *planner) endsInQuestion(list []*syntax.Stmt) bool {
	return len(list) > 0 && p.isQuestion(list[len(list)-1])
}

func (p *planner) isQuestionCall(call *syntax.CallExpr) bool {
	words := wordsOf(call)
	if len(words) == 0 {
		return slices.ContainsFunc(slices.Collect(syntax.Preorder(call)), func(n syntax.Node) bool {
			inner, ok := n.(*syntax.CmdSubst)
			return ok && p.endsInQuestion(inner.Stmts)
		})
	}
	if body := p.functions[words[0]]; body != nil {
		delete(p.functions, words[0]) // it may call itself
		defer func() { p.functions[words[0]] = body }()
		return strings.Contains(sourceOf(p.text, body), "return") || p.isQuestion(body)
	}
	if words[0] == "" && len(words) == 1 { // `$VERBOSE && …`
		return true
	}
	program := programOf(call)
	if strings.HasPrefix(words[0], "./") {
		program = "" // `./test` is the user's own
	}
	return searchRE.MatchString(program) || questionRE.MatchString(program) || probeRE.MatchString(strings.Join(words, " "))
}

// endsWithGuard reports whether the last status of the statements can be that of the test in `TEST && COMMAND`.
func (p *planner) endsWithGuard(list []*syntax.Stmt) bool {
	if len(list) == 0 || list[len(list)-1].Background {
		return false
	}
	switch command := list[len(list)-1].Cmd.(type) {
	case *syntax.BinaryCmd:
		return isAnd(command) && p.isQuestion(command.X)
	case *syntax.Block:
		return p.endsWithGuard(command.Stmts)
	case *syntax.ForClause:
		return p.endsWithGuard(command.Do)
	case *syntax.WhileClause:
		return p.endsWithGuard(command.Do)
	case *syntax.IfClause:
		return p.endsWithGuard(command.Then)
	}
	return false
}

// steers reports whether what follows `&&` only notes the success, as in `fetch && break` or `build && ok=1`.
func steers(s *syntax.Stmt) bool {
	switch command := s.Cmd.(type) {
	case *syntax.Block:
		return len(command.Stmts) > 0 && steers(command.Stmts[len(command.Stmts)-1])
	case *syntax.CallExpr:
		return slices.Contains(jumps, programOf(command)) || (len(command.Args) == 0 && !canFail(s))
	}
	return false
}

// statusUse says what a statement does with the status of the one before it.
type statusUse int

const (
	statusUnused statusUse = iota
	// statusPassedOn is for a status that is printed or returned, which handles no failure.
	statusPassedOn
	// statusHandled is for one that is kept or tested.
	statusHandled
)

func findUseOfStatus(s *syntax.Stmt) statusUse {
	var first syntax.Node
	switch command := s.Cmd.(type) {
	case *syntax.BinaryCmd:
		return findUseOfStatus(command.X)
	case *syntax.IfClause:
		if len(command.Cond) > 0 {
			return findUseOfStatus(command.Cond[0])
		}
	case *syntax.CaseClause:
		first = command.Word
	case *syntax.CallExpr, *syntax.DeclClause, *syntax.TestClause, *syntax.ArithmCmd:
		first = command
	}
	program := programOf(first)
	leaves := program == "exit" || program == "return"
	switch {
	case leaves && len(wordsOf(first)) == 1:
		return statusPassedOn
	case first == nil, !readsStatus(first):
		return statusUnused
	case leaves, program == "echo", program == "printf":
		return statusPassedOn
	}
	return statusHandled
}

// mayFindNothing reports whether a command is run for its output or its effect, and exits with 1 if that is empty or 0.
func mayFindNothing(s *syntax.Stmt, isCaptured bool) bool {
	switch s.Cmd.(type) {
	case *syntax.ArithmCmd, *syntax.LetClause:
		return slices.ContainsFunc(slices.Collect(syntax.Preorder(s.Cmd)), isCounting)
	}
	isKept := isCaptured || slices.ContainsFunc(s.Redirs, func(r *syntax.Redirect) bool { return redirects(r, "1") })
	switch program := programOf(s.Cmd); {
	case isQuiet(s), slices.Contains(wordsOf(s.Cmd), "xargs"):
		return false
	case program == "diff", program == "cmp", program == "expr":
		return isKept
	default:
		return searchRE.MatchString(program) || isFindWithSearch(s)
	}
}

func isCounting(n syntax.Node) bool {
	switch n := n.(type) {
	case *syntax.UnaryArithm:
		return countsRE.MatchString(n.Op.String())
	case *syntax.BinaryArithm:
		return countsRE.MatchString(n.Op.String())
	}
	return false
}

// isFindWithSearch matches `find … -exec grep … {} +`, which exits with 1 if grep does.
func isFindWithSearch(s *syntax.Stmt) bool {
	words := wordsOf(s.Cmd)
	i := slices.Index(words, "-exec")
	if programOf(s.Cmd) != "find" || i < 0 || !slices.Contains(words[i:], "+") {
		return false
	}
	return searchRE.MatchString(words[i+1])
}

// isQuiet reports whether a search is run only for its status.
func isQuiet(s *syntax.Stmt) bool {
	return discards(s, "1") || slices.ContainsFunc(wordsOf(s.Cmd), quietOptionRE.MatchString)
}

// discards reports whether a statement sends the descriptor "1" or "2" to /dev/null.
func discards(s *syntax.Stmt, descriptor string) bool {
	return slices.ContainsFunc(s.Redirs, func(r *syntax.Redirect) bool {
		if descriptor == "2" && r.Op == syntax.DplOut && r.Word.Lit() == "1" {
			return discards(s, "1")
		}
		return redirects(r, descriptor) && r.Word.Lit() == "/dev/null"
	})
}

// redirects reports whether what is written to the descriptor goes into a file.
func redirects(r *syntax.Redirect, descriptor string) bool {
	switch {
	case r.Op == syntax.RdrAll, r.Op == syntax.AppAll:
		return true
	case r.Op != syntax.RdrOut && r.Op != syntax.AppOut:
		return false
	case r.N == nil:
		return descriptor == "1"
	}
	return r.N.Value == descriptor
}
