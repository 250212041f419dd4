// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// maxTerms is the most boolean terms that one expression may have.
const maxTerms = 3

// changingCalls are names of functions and methods that change state, whatever their arguments.
var changingCalls = []string{
	"CompareAndSwap", "CompareAndDelete", "Swap", "LoadOrStore", "LoadAndDelete", "TryLock", "TryRLock", "TryAcquire",
	"Close", "Flush", "Sync", "Scan", "Send", "Kill", "Signal", "Stop", "Run", "Wait", "Pop", "Delete", "Unmarshal", "Decode",
	"Chmod", "Link", "Mkdir", "MkdirAll", "Remove", "RemoveAll", "Rename", "Symlink", "WriteFile",
}

// checkGo returns the findings of a Go file. Generated files have none.
func checkGo(source string) []finding {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return []finding{syntaxFinding(err)}
	}
	if ast.IsGenerated(file) {
		return nil
	}
	c := goChecker{source: source, file: files.File(file.Pos()), counted: make(map[ast.Expr]bool)}
	ast.Inspect(file, c.visit)
	return c.findings
}

func syntaxFinding(err error) finding {
	line := 1
	if list, ok := errors.AsType[scanner.ErrorList](err); ok {
		line = list[0].Pos.Line
	}
	return finding{Rule: badSyntax, Line: line, LastLine: line, Text: err.Error()}
}

// goChecker collects the findings of one file.
type goChecker struct {
	source string
	file   *token.File
	// counted has the expressions whose terms were counted as part of a larger one.
	counted map[ast.Expr]bool
	// effects has the side effects that were reported, since nested operators reach one several times.
	effects  []ast.Node
	findings []finding
}

func (c *goChecker) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.BinaryExpr:
		c.checkTerms(n)
		c.checkParentheses(n)
		c.checkLaterTerm(n)
	case *ast.AssignStmt:
		if len(n.Rhs) > 1 && !isSwap(n) {
			c.report(manyAssignments, n, n)
		}
	case *ast.ValueSpec:
		if len(n.Values) > 1 {
			c.report(manyAssignments, n, n)
		}
	case *ast.IfStmt:
		c.checkHeader(n.Init, n.Cond)
	case *ast.TypeSwitchStmt:
		c.checkHeader(n.Init, n.Body)
	case *ast.SwitchStmt:
		c.checkSwitch(n)
	}
	return true
}

func (c *goChecker) report(r rule, first, last ast.Node) {
	from := c.file.PositionFor(first.Pos(), false)
	to := c.file.PositionFor(last.End(), false)
	c.findings = append(c.findings, finding{Rule: r, Line: from.Line, LastLine: to.Line, Text: c.source[from.Offset:to.Offset]})
}

func (c *goChecker) checkSwitch(s *ast.SwitchStmt) {
	if s.Tag != nil {
		c.checkHeader(s.Init, s.Tag)
		return
	}
	c.checkHeader(s.Init, s.Body)
	// Without a tag, the commas of a case mean "or".
	for _, clause := range s.Body.List {
		if alternatives := clause.(*ast.CaseClause).List; len(alternatives) > 0 {
			c.checkTerms(alternatives...)
		}
	}
}

// checkTerms counts the terms of expressions that make one condition together.
func (c *goChecker) checkTerms(parts ...ast.Expr) {
	if c.counted[parts[0]] {
		return
	}
	terms := 0
	for _, part := range parts {
		terms += c.countTerms(part)
	}
	if terms > maxTerms {
		c.report(manyTerms, parts[0], parts[len(parts)-1])
	}
}

// countTerms looks through parentheses and negations. The arguments of a call are expressions of their own.
func (c *goChecker) countTerms(e ast.Expr) int {
	c.counted[e] = true
	switch e := e.(type) {
	case *ast.ParenExpr:
		return c.countTerms(e.X)
	case *ast.UnaryExpr:
		return c.countTerms(e.X)
	case *ast.BinaryExpr:
		comparesConditions := isLogical(e.X) || isLogical(e.Y)
		if isLogical(e) || comparesConditions {
			return c.countTerms(e.X) + c.countTerms(e.Y)
		}
	}
	return 1
}

func (c *goChecker) checkParentheses(e *ast.BinaryExpr) {
	if e.Op != token.LOR {
		return
	}
	for _, side := range []ast.Expr{e.X, e.Y} {
		if inner, ok := side.(*ast.BinaryExpr); ok && inner.Op == token.LAND {
			c.report(mixedOperators, e, e)
			return
		}
	}
}

// checkLaterTerm looks for side effects to the right of && or ||, where they happen only sometimes.
func (c *goChecker) checkLaterTerm(e *ast.BinaryExpr) {
	if !isLogical(e) {
		return
	}
	ast.Inspect(e.Y, func(n ast.Node) bool {
		if changesState(n) && !slices.Contains(c.effects, n) {
			c.effects = append(c.effects, n)
			c.report(effectInTerm, e, n)
		}
		_, isFunction := n.(*ast.FuncLit)
		return !isFunction
	})
}

// checkHeader checks the statement before the semicolon of an if or a switch. test is the code that decides.
func (c *goChecker) checkHeader(header ast.Stmt, test ast.Node) {
	if header == nil {
		return
	}
	if assignment, ok := header.(*ast.AssignStmt); ok {
		if assignment.Tok == token.DEFINE || assignsTestedOutcome(assignment, test) {
			return
		}
	}
	c.report(effectInHeader, header, header)
}

// assignsTestedOutcome accepts `if v, err = f(); err != nil`: plain variables take the results of one
// operation, and the last of them is the err or ok that the condition tests.
func assignsTestedOutcome(a *ast.AssignStmt, test ast.Node) bool {
	if a.Tok != token.ASSIGN || !hasOutcome(a.Rhs[0]) {
		return false
	}
	var last string
	for _, target := range a.Lhs {
		variable, ok := target.(*ast.Ident)
		if !ok {
			return false
		}
		last = variable.Name
	}
	return isOutcomeName(last) && mentions(test, last)
}

// hasOutcome is true for a call and for the forms that give a value and an ok.
func hasOutcome(e ast.Expr) bool {
	switch e.(type) {
	case *ast.CallExpr, *ast.IndexExpr, *ast.TypeAssertExpr:
		return true
	}
	return isReceive(e)
}

func isOutcomeName(name string) bool {
	return slices.Contains([]string{"err", "ok", "found"}, name) || strings.HasSuffix(name, "Err")
}

func mentions(code ast.Node, name string) bool {
	for n := range ast.Preorder(code) {
		if variable, ok := n.(*ast.Ident); ok && variable.Name == name {
			return true
		}
	}
	return false
}

// isSwap is true if both sides of an assignment have the same expressions.
func isSwap(a *ast.AssignStmt) bool {
	return a.Tok == token.ASSIGN && slices.Equal(sortedTexts(a.Lhs), sortedTexts(a.Rhs))
}

func sortedTexts(list []ast.Expr) []string {
	var texts []string
	for _, e := range list {
		texts = append(texts, types.ExprString(e))
	}
	slices.Sort(texts)
	return texts
}

func isLogical(e ast.Expr) bool {
	binary, ok := ast.Unparen(e).(*ast.BinaryExpr)
	return ok && (binary.Op == token.LAND || binary.Op == token.LOR)
}

func isReceive(n ast.Node) bool {
	unary, ok := n.(*ast.UnaryExpr)
	return ok && unary.Op == token.ARROW
}

func changesState(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return isReceive(n)
	}
	callee, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	switch callee.Sel.Name {
	case "Add":
		// A counter gets a plain number, and a time gets a duration.
		return len(call.Args) == 1 && isNumber(call.Args[0])
	case "Next":
		// An iterator advances, whereas a calendar is asked for the time after its argument.
		return len(call.Args) == 0
	}
	return slices.Contains(changingCalls, callee.Sel.Name)
}

func isNumber(e ast.Expr) bool {
	if signed, ok := e.(*ast.UnaryExpr); ok {
		e = signed.X
	}
	_, ok := e.(*ast.BasicLit)
	return ok
}
