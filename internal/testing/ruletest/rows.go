// SPDX-License-Identifier: Apache-2.0

package ruletest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// CheckRows fails for a rule of the package under test that is not among the names of the rows, that has no comment
// with its reason, or whose name is taken.
func CheckRows(t *testing.T, rows []string) {
	t.Helper()
	paths, _ := filepath.Glob("*.go") // the pattern is valid
	isSeen := map[string]bool{}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		for _, r := range readRules(t, path) {
			switch {
			case isSeen[r.name]:
				t.Errorf("%s: another rule is called %s too", path, r.name)
			case !slices.Contains(rows, r.name):
				t.Errorf("%s: the rule %s needs a row in this test", path, r.name)
			case !r.hasReason:
				t.Errorf("%s: the rule %s needs a comment with its reason", path, r.name)
			}
			isSeen[r.name] = true
		}
	}
	for _, name := range rows {
		if !isSeen[name] {
			t.Errorf("no rule is called %s", name)
		}
	}
}

type rule struct {
	name      string
	hasReason bool
}

// readRules returns the elements of the literals of a type Rules[Case, Outcome] in a file.
func readRules(t *testing.T, path string) (rules []rule) {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	endsComment := map[int]bool{} // by line
	for _, comment := range file.Comments {
		endsComment[files.Position(comment.End()).Line] = true
	}
	for node := range ast.Preorder(file) {
		list, ok := node.(*ast.CompositeLit)
		if !ok || !isRules(list.Type) {
			continue
		}
		for _, element := range list.Elts {
			rules = append(rules, rule{firstString(element), endsComment[files.Position(element.Pos()).Line-1]})
		}
	}
	return rules
}

func isRules(typ ast.Expr) bool {
	generic, ok := typ.(*ast.IndexListExpr)
	return ok && strings.HasSuffix("."+types.ExprString(generic.X), ".Rules")
}

func firstString(e ast.Expr) string {
	for node := range ast.Preorder(e) {
		if literal, ok := node.(*ast.BasicLit); ok {
			text, _ := strconv.Unquote(literal.Value) // a number gives "", which no row has
			return text
		}
	}
	return ""
}
