// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"strings"

	"github.com/expr-lang/expr/ast"
)

// compiler turns one expression into closures, checking types on the way.
type compiler struct {
	path, src string
	scope     scope
	vars      []int
	nodes     int
	tests     []equalityTest
}

func (c *compiler) fail(n ast.Node, format string, args ...any) error {
	e := errAt(c.path, c.src, format, args...)
	e.Offset = byteOffset(c.src, n.Location().From)
	return e
}

func (c *compiler) compile(n ast.Node) (evalFunc, kindSet, error) {
	c.nodes++
	if c.isNilLiteral(n) {
		return nil, 0, c.fail(n, "%s can only be compared with == and !=", n)
	}
	if name := dottedName(n); name != "" {
		return c.compileName(n, name)
	}
	switch n := n.(type) {
	case *ast.IntegerNode:
		return constant(IntValue(int64(n.Value)))
	case *ast.FloatNode:
		if err := checkFinite("", n.Value); err != nil {
			return nil, 0, c.fail(n, "is not a finite number")
		}
		return constant(FloatValue(n.Value))
	case *ast.StringNode:
		return constant(StringValue(n.Value))
	case *ast.BoolNode:
		return constant(BoolValue(n.Value))
	case *ast.ArrayNode:
		return nil, 0, c.fail(n, "a list is only allowed after in")
	case *ast.UnaryNode:
		return c.compileUnary(n)
	case *ast.BinaryNode:
		return c.compileBinary(n)
	case *ast.CallNode, *ast.BuiltinNode:
		return nil, 0, c.fail(n, "functions are not available in the expressions of a sweep")
	}
	return nil, 0, c.fail(n, "only parameters, numbers, strings, lists and operators are available in the expressions of a sweep")
}

func constant(v Value) (evalFunc, kindSet, error) {
	return func([]Value) Value { return v }, kindSetOf(v), nil
}

// dottedName returns the name that n is, such as lr or model.depth, or "".
func dottedName(n ast.Node) string {
	switch n := n.(type) {
	case *ast.IdentifierNode:
		return n.Value
	case *ast.MemberNode:
		if member, ok := n.Property.(*ast.StringNode); ok {
			if owner := dottedName(n.Node); owner != "" {
				return owner + "." + member.Value
			}
		}
	}
	return ""
}

func (c *compiler) compileName(n ast.Node, name string) (evalFunc, kindSet, error) {
	i, ok := c.scope.index[name]
	if !ok && c.scope.declare != nil {
		kinds, err := c.scope.declare(name)
		if err != nil {
			return nil, 0, c.fail(n, "%v", err)
		}
		i, ok = len(c.scope.kinds), true
		c.scope.index[name], c.scope.kinds = i, append(c.scope.kinds, kinds)
	}
	if !ok {
		return nil, 0, c.fail(n, "%s is not a parameter of the sweep (%s); strings are written in quotes",
			clipText(name), clipText(strings.Join(c.scope.names, ", ")))
	}
	c.vars = append(c.vars, i)
	kinds := c.scope.kinds[i]
	if kinds == 0 { // a column without a single cell
		kinds = kindAny
	}
	return func(env []Value) Value { return env[i] }, kinds, nil
}

func (c *compiler) compileUnary(n *ast.UnaryNode) (evalFunc, kindSet, error) {
	f, k, err := c.compile(n.Node)
	if err != nil {
		return nil, 0, err
	}
	switch n.Operator {
	case "not", "!":
		if k != kindBool {
			return nil, 0, c.fail(n, "%s needs true or false, but got %s", n.Operator, k)
		}
		return func(env []Value) Value {
			v := f(env)
			if v.kind != KindBool {
				return Value{}
			}
			return BoolValue(v.bits == 0)
		}, kindBool, nil
	case "-", "+":
		if k&kindNumber == 0 {
			return nil, 0, c.fail(n, "%s needs a number, but got %s", n.Operator, k)
		}
		if n.Operator == "+" {
			return numberOnly(f), k & kindNumber, nil
		}
		return func(env []Value) Value { return arithmetic('-', IntValue(0), f(env)) }, kindNumber, nil
	}
	return nil, 0, c.fail(n, "operator %s is not available here", n.Operator)
}

func numberOnly(f evalFunc) evalFunc {
	return func(env []Value) Value {
		if v := f(env); v.isNumber() {
			return v
		}
		return Value{}
	}
}

func (c *compiler) compileBinary(n *ast.BinaryNode) (evalFunc, kindSet, error) {
	switch n.Operator {
	case "==", "!=":
		if f, ok, err := c.compileNilCheck(n); ok || err != nil {
			return f, kindBool, err
		}
	case "in":
		f, err := c.compileIn(n)
		return f, kindBool, err
	}
	l, lk, err := c.compile(n.Left)
	if err != nil {
		return nil, 0, err
	}
	r, rk, err := c.compile(n.Right)
	if err != nil {
		return nil, 0, err
	}
	both := func(want kindSet) error {
		for _, side := range []struct {
			node ast.Node
			kind kindSet
		}{{n.Left, lk}, {n.Right, rk}} {
			if side.kind&want == 0 || (want == kindBool && side.kind != kindBool) {
				return c.fail(side.node, "%s needs %s on both sides, but this is %s", n.Operator, want, side.kind)
			}
		}
		return nil
	}
	switch n.Operator {
	case "and", "&&":
		return func(env []Value) Value { return kleeneAnd(l, r, env) }, kindBool, both(kindBool)
	case "or", "||":
		return func(env []Value) Value { return kleeneOr(l, r, env) }, kindBool, both(kindBool)
	case "==", "!=":
		if !lk.comparable(rk) {
			return nil, 0, c.fail(n, "%s is never equal to %s", lk, rk)
		}
		c.noteEquality(n.Left, n.Right)
		c.noteEquality(n.Right, n.Left)
		negate := n.Operator == "!="
		return func(env []Value) Value { return equal(l(env), r(env), negate) }, kindBool, nil
	case "<", "<=", ">", ">=":
		if lk.widen()&rk.widen()&(kindNumber|kindString) == 0 {
			return nil, 0, c.fail(n, "%s compares two numbers or two strings, not %s and %s", n.Operator, lk, rk)
		}
		test := orderTests[n.Operator]
		return func(env []Value) Value { return compareOrdered(l(env), r(env), test) }, kindBool, nil
	case "contains", "startsWith", "endsWith":
		test := stringTests[n.Operator]
		return func(env []Value) Value { return stringTest(l(env), r(env), test) }, kindBool, both(kindString)
	case "+", "-", "*", "/", "%", "**", "^":
		op := n.Operator[0]
		if n.Operator == "**" {
			op = '^'
		}
		return func(env []Value) Value { return arithmetic(op, l(env), r(env)) }, kindNumber, both(kindNumber)
	case "??":
		return func(env []Value) Value {
			if v := l(env); !v.isNil() {
				return v
			}
			return r(env)
		}, lk | rk, nil
	}
	return nil, 0, c.fail(n, "operator %s is not available in the expressions of a sweep", n.Operator)
}

// noteEquality records a comparison if it is one of a parameter with a string.
func (c *compiler) noteEquality(name, literal ast.Node) {
	param, isParam := c.scope.index[dottedName(name)]
	if text, isText := literal.(*ast.StringNode); isParam && isText {
		c.tests = append(c.tests, equalityTest{param: param, text: text.Value, path: c.path, src: c.src, offset: byteOffset(c.src, text.Location().From)})
	}
}

// isNilLiteral reports whether n is nil, or null unless a parameter has that name.
func (c *compiler) isNilLiteral(n ast.Node) bool {
	_, isNil := n.(*ast.NilNode)
	_, isParam := c.scope.index["null"]
	return isNil || !isParam && dottedName(n) == "null"
}

// compileNilCheck compiles `x == nil` and `x != nil`.
func (c *compiler) compileNilCheck(n *ast.BinaryNode) (f evalFunc, ok bool, err error) {
	side := n.Left
	if !c.isNilLiteral(n.Right) {
		if !c.isNilLiteral(n.Left) {
			return nil, false, nil
		}
		side = n.Right
	}
	x, _, err := c.compile(side)
	if err != nil {
		return nil, false, err
	}
	want := n.Operator == "!="
	return func(env []Value) Value { return BoolValue(x(env).isNil() != want) }, true, nil
}

// compileIn compiles `x in [a, b]`.
func (c *compiler) compileIn(n *ast.BinaryNode) (evalFunc, error) {
	x, xk, err := c.compile(n.Left)
	if err != nil {
		return nil, err
	}
	list, ok := n.Right.(*ast.ArrayNode)
	if !ok {
		return nil, c.fail(n.Right, "in needs a list to its right: in [1, 2]")
	}
	if len(list.Nodes) == 0 {
		return nil, c.fail(list, "the list is empty, so nothing is in it")
	}
	elements := make([]evalFunc, len(list.Nodes))
	for i, node := range list.Nodes {
		f, k, err := c.compile(node)
		if err != nil {
			return nil, err
		}
		if !xk.comparable(k) {
			return nil, c.fail(node, "%s is never equal to %s", xk, k)
		}
		c.noteEquality(n.Left, node)
		elements[i] = f
	}
	return func(env []Value) Value {
		v := x(env)
		unknown := false
		for _, f := range elements {
			got := equal(v, f(env), false)
			if got.Bool() {
				return got
			}
			unknown = unknown || !got.Present()
		}
		if unknown {
			return Value{}
		}
		return BoolValue(false)
	}, nil
}

var orderTests = map[string]func(int) bool{
	"<":  func(c int) bool { return c < 0 },
	"<=": func(c int) bool { return c <= 0 },
	">":  func(c int) bool { return c > 0 },
	">=": func(c int) bool { return c >= 0 },
}

var stringTests = map[string]func(s, part string) bool{
	"contains":   strings.Contains,
	"startsWith": strings.HasPrefix,
	"endsWith":   strings.HasSuffix,
}
