// SPDX-License-Identifier: Apache-2.0

package sharding

// Condition is an expression in the language of a sweep's `exclude`, over other values than a point's.
type Condition struct {
	expression *expression
}

// CompileCondition compiles src, whose errors are of type *Error and begin with path. declare is called once
// for each name in src. It returns one value of each kind that the name may have, or why it is unknown.
func CompileCondition(path, src string, declare func(name string) ([]Value, error)) (*Condition, error) {
	sc := scope{index: map[string]int{}, declare: func(name string) (kinds kindSet, err error) {
		examples, err := declare(name)
		for _, v := range examples {
			kinds |= kindSetOf(v)
		}
		return kinds, err
	}}
	list, err := compileExpression(path, src, sc, false)
	if err != nil {
		return nil, err
	}
	return &Condition{list[0]}, nil
}

// Holds reports whether the condition is true of values, which are in the order in which their names were
// declared. A comparison with an absent value is neither true nor false.
func (c *Condition) Holds(values []Value) bool { return c.expression.isTrue(values) }
