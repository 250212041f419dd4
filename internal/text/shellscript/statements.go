// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"fmt"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// What follows a command. `(exit N)` ends the script only where `set -e` would, so none of these changes a script that has
// turned it off, or a function that is called in a condition.
const (
	// unlessOne lets a command succeed that has only found nothing.
	unlessOne = ` || { volley_status=$?; [ "$volley_status" = 1 ] || (exit "$volley_status"); }; }`
	// keepOne leaves the status 1 for the `&&` that follows, and fails with any other.
	keepOne = ` || { volley_status=$?; [ "$volley_status" != 1 ] && (exit "$volley_status"); }; }`
	// failQuietly and failAloud, which takes the command's name, fail with its status.
	failQuietly = ` || (exit $?); }`
	failAloud   = ` || { volley_status=$?; case $- in *e*) echo "` + NotePrefix + `%s has failed with exit status $volley_status` +
		EndsScript + `" >&2 ;; esac; (exit "$volley_status"); }; }`
	// endList goes before `&&`, so that the command before it is the last of a list, for which `set -e` holds.
	endList = `; { (exit $?); } 2>/dev/null `
)

// EndsScript ends the line that names the command at which a script has stopped.
const EndsScript = ", which ends the script"

// rules chooses the edits.
type rules struct {
	// checks adds failures that the shell would miss.
	checks bool
	// excuses takes away failures that only the `set -e` of WithErrexit has brought.
	excuses bool
	// names says which command has ended the script, and changes no result.
	names bool
}

// place says what becomes of a statement's status.
type place struct {
	// isTested says that the script asks for the status, and isCondition that `if`, `while` or `!` does.
	isTested, isCondition bool
	// goesOn says that the status is not the script's or a function's own.
	goesOn bool
	// isLost says that the next command of the same shell replaces it.
	isLost bool
	// isCaptured says that the output goes into a variable or a pipe, and isBeforePipe the latter.
	isCaptured, isBeforePipe bool
	// mayMiss says that the script expects a command before `&&` to fail: it tries again, or notes the success.
	mayMiss      bool
	isInFunction bool
}

func (at place) tested() place {
	at.isTested = true
	at.isBeforePipe = false
	return at
}

// planner collects the edits of one script. It makes those at one offset in the order in which they must stand.
type planner struct {
	rules
	text      string
	functions map[string]*syntax.Stmt
	// free has the descriptors that the script does not name.
	free                             []int
	judgesPipelines, turnsErrexitOff bool
	// readsPipeStatus says that no command may be put after a pipeline.
	readsPipeStatus bool
	edits           []edit
}

func planStatements(text string, file *syntax.File, r rules) []edit {
	p := &planner{rules: r, text: text, functions: map[string]*syntax.Stmt{}}
	p.free = listFreeDescriptors(file)
	p.readsPipeStatus = readsPipeStatus(file)
	p.judgesPipelines = p.readsPipeStatus || setsPipelineOption(text, file)
	for n := range syntax.Preorder(file) {
		switch n := n.(type) {
		case *syntax.FuncDecl:
			if n.Name != nil {
				p.functions[n.Name.Value] = n.Body
			}
		case *syntax.CallExpr:
			p.turnsErrexitOff = p.turnsErrexitOff || refusesErrexitRE.MatchString(strings.Join(wordsOf(n), " "))
		}
	}
	p.visitList(file.Stmts, place{})
	return p.edits
}

func (p *planner) insert(at int, text string) { p.edits = append(p.edits, insertion(at, text)) }

// enclose puts a statement into braces, of which end has the second.
func (p *planner) enclose(s *syntax.Stmt, end string, visitInner func()) {
	p.insert(startOf(s), "{ ")
	visitInner()
	p.insert(endOf(s), end)
}

func (p *planner) visitList(list []*syntax.Stmt, outer place) {
	for i, s := range list {
		if i == len(list)-1 {
			p.visit(s, outer)
			return
		}
		at := outer
		use := findUseOfStatus(list[i+1])
		at.goesOn = use == statusUnused
		at.isLost = true
		isHandled := use == statusHandled || (use == statusPassedOn && p.isQuestion(s))
		switch {
		case isHandled && !s.Background:
			p.visit(s, at.tested())
			if p.excuses && !p.readsPipeStatus {
				p.insert(endOf(s), " && :")
			}
		case p.needsName(s, at) && programOf(list[i+1].Cmd) != "exit": // FindBackground must see a last command as it is
			p.enclose(s, failWithName(s, at), func() { p.visit(s, at) })
		default:
			p.visit(s, at)
		}
	}
}

// needsName is for what may fail without a word, and is no function: before `||`, that would go on after failures.
func (p *planner) needsName(s *syntax.Stmt, at place) bool {
	words := wordsOf(s.Cmd)
	if !p.names || len(words) == 0 || p.functions[words[0]] != nil {
		return false
	}
	if s.Background || s.Negated || at.isTested {
		return false
	}
	if !at.mayWriteNotes() || p.readsPipeStatus || p.isExcused(s, at) {
		return false
	}
	return mayBeSilentRE.MatchString(words[0])
}

func (at place) mayWriteNotes() bool { return !at.isCaptured && !at.isInFunction }

func failWithName(s *syntax.Stmt, at place) string {
	if !at.mayWriteNotes() {
		return failQuietly
	}
	name := nameCommand(s)
	if name == "" {
		name = fmt.Sprintf("a command in line %d", s.Pos().Line())
	}
	return fmt.Sprintf(failAloud, name)
}

func (p *planner) isExcused(s *syntax.Stmt, at place) bool {
	mayExcuse := p.excuses || (p.checks && at.isBeforePipe)
	isAsked := at.isTested && !at.isBeforePipe
	if !mayExcuse || isAsked || !at.goesOn {
		return false
	}
	return mayFindNothing(s, at.isCaptured)
}

func (p *planner) visit(s *syntax.Stmt, at place) {
	if s.Negated {
		at = at.tested()
		at.isCondition = true
	}
	if s.Background {
		at.isLost = false
		at.isTested = at.isTested || isAnd(s.Cmd) // `&` must keep the whole list
	}
	if !s.Background && p.isExcused(s, at) {
		p.enclose(s, unlessOne, func() {})
		return
	}
	mayMove := p.checks && !p.turnsErrexitOff && !s.Background
	if inner := p.findDiscardedProgram(s); inner != nil && mayMove && !at.isTested {
		p.runFirst(inner, s, at)
		return
	}
	switch command := s.Cmd.(type) {
	case *syntax.CallExpr:
		p.visitCall(command, at)
	case *syntax.BinaryCmd:
		if isPipe(command) {
			p.visitPipeline(p.newPipeline(s), at)
			return
		}
		left := at
		left.mayMiss = at.mayMiss || steers(command.Y)
		p.visitLeft(command, left)
		p.visit(command.Y, at)
	case *syntax.TimeClause:
		p.visitTimed(command, at)
	case *syntax.Block:
		p.visitList(command.Stmts, at)
	case *syntax.Subshell:
		p.visitSubshell(command.Stmts, at)
	case *syntax.IfClause:
		for clause := command; clause != nil; clause = clause.Else {
			p.visitList(clause.Cond, place{isTested: true, isCondition: true})
			p.visitList(clause.Then, at)
		}
	case *syntax.CaseClause:
		for _, item := range command.Items {
			p.visitList(item.Stmts, at)
		}
	case *syntax.ForClause:
		p.visitRounds(command.Do, at)
	case *syntax.WhileClause:
		p.visitList(command.Cond, place{isTested: true, isCondition: true})
		isOverLines := slices.ContainsFunc(command.Cond, func(s *syntax.Stmt) bool { return strings.Contains(sourceOf(p.text, s), "read") })
		at.mayMiss = at.mayMiss || command.Until || !isOverLines
		p.visitRounds(command.Do, at)
	case *syntax.FuncDecl:
		p.visit(command.Body, place{isInFunction: true})
	}
}

func (p *planner) visitRounds(body []*syntax.Stmt, at place) {
	at.goesOn = true
	at.isLost = true
	p.visitList(body, at)
}

// visitTimed puts nothing between `time` and its command, since that is a program to some shells.
func (p *planner) visitTimed(timed *syntax.TimeClause, at place) {
	switch {
	case timed.Stmt == nil:
	case isPipe(timed.Stmt.Cmd):
		line := p.newPipeline(timed.Stmt)
		line.start = int(timed.Pos().Offset())
		p.visitPipeline(line, at)
	case !p.isExcused(timed.Stmt, at) && p.findDiscardedProgram(timed.Stmt) == nil:
		p.visit(timed.Stmt, at)
	}
}

// visitSubshell is for statements whose last status `set -e` sees, even that of `TEST && COMMAND`.
func (p *planner) visitSubshell(list []*syntax.Stmt, at place) {
	mayExcuse := p.excuses || (p.checks && at.isBeforePipe)
	isUnasked := at.goesOn && !at.isTested
	at.isLost = mayExcuse && isUnasked && p.endsWithGuard(list)
	p.visitList(list, at)
	if at.isLost {
		p.insert(endOf(list[len(list)-1]), "; :")
	}
}

// visitCall leaves out the substitutions whose status the shell discards, as in `echo $(a | b)`.
func (p *planner) visitCall(call *syntax.CallExpr, at place) {
	if len(call.Args) > 0 {
		if p.checks && !at.isTested {
			p.edits = append(p.edits, planInnerShell(p.text, call)...)
		}
		return
	}
	at.isCaptured = true
	syntax.Walk(call, func(n syntax.Node) bool {
		inner, isCommand := n.(*syntax.CmdSubst)
		if !isCommand {
			_, isProcess := n.(*syntax.ProcSubst)
			return !isProcess
		}
		if inner.Backquotes && strings.Contains(sourceOf(p.text, inner), `\`) { // the parser's offsets ignore those escapes
			return false
		}
		mayStop := p.excuses && !p.turnsErrexitOff && !at.isTested
		if mayStop && (p.goesOnWithin(inner) || p.endsWithGuard(inner.Stmts)) { // bash turns it off here
			p.insert(int(inner.Stmts[0].Pos().Offset()), Errexit)
		}
		p.visitSubshell(inner.Stmts, at)
		return false
	})
}

// visitLeft is for all before the operator of `A && B` or `A || B`. A failure before `&&` counts, unless it is an answer.
func (p *planner) visitLeft(list *syntax.BinaryCmd, at place) {
	asked := at.tested()
	if !p.checks || at.isTested || list.Op == syntax.OrStmt {
		p.visit(list.X, asked)
		return
	}
	last := list.X
	if earlier, ok := last.Cmd.(*syntax.BinaryCmd); ok && !isPipe(earlier) {
		p.visitLeft(earlier, at)
		last = earlier.Y
	}
	isCompound := p.goesOnWithin(last)
	matters := canFail(last) && (at.isLost || isCompound)
	switch {
	case !matters, at.mayMiss, p.isQuestion(last):
		p.visit(last, asked)
		return
	case isPipe(last.Cmd) && searchRE.MatchString(programOf(lastStageOf(last).Cmd)):
		line := p.newPipeline(last)
		line.reservesOne = true
		p.enclose(last, keepOne, func() { p.visitPipeline(line, asked) })
	case isCompound, isPipe(last.Cmd):
		p.visit(last, at)
	default: // a file that it sources goes on after failures, as it does before `&&`
		p.enclose(last, failWithName(last, at), func() { p.visit(last, at) })
	}
	p.insert(int(list.OpPos.Offset()), endList)
}

// goesOnWithin reports whether a command of the script's own text can follow one that has failed within the node.
func (p *planner) goesOnWithin(root syntax.Node) bool {
	return slices.ContainsFunc(slices.Collect(syntax.Preorder(root)), func(n syntax.Node) bool {
		if words := wordsOf(n); len(words) > 0 {
			return p.functions[words[0]] != nil
		}
		return goesOnAfterFailure(n)
	})
}
