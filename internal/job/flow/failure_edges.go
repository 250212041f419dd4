// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"slices"
)

// StepsNamedForFailure returns the steps whose failure a condition asks for, as `load.failed` and `not load` do.
func StepsNamedForFailure(after string) (names []string) {
	root, err := parseCondition(scanOperands(after))
	if err != nil {
		return nil
	}
	for pending := []*condition{root}; len(pending) > 0; pending = slices.Concat(pending[0].parts, pending[1:]) {
		leaf := pending[0]
		if len(leaf.operands) != 1 || leaf.comparison != "" || leaf.operands[0].kind != ofOutcome {
			continue
		}
		holdsIn := leaf.operands[0].outcomes
		if leaf.negated {
			holdsIn = ^holdsIn
		}
		if holdsIn&(succeeded|failed) == failed {
			names = append(names, leaf.operands[0].owner)
		}
	}
	return names
}

// stepsThatMayFail returns the steps after whose failure a part of a condition, which may be nil, can hold. Besides
// those of StepsNamedForFailure, these are the steps in `load.ended` and `load.exit > 1`.
func (c *condition) stepsThatMayFail() (names []string) {
	if c == nil {
		return nil
	}
	for _, part := range c.parts {
		names = append(names, part.stepsThatMayFail()...)
	}
	for _, o := range c.operands {
		holdsIn := o.outcomes
		if o.kind == ofOutcome && c.negated {
			holdsIn = ^holdsIn
		}
		if holdsIn&failed != 0 {
			names = append(names, o.owner)
		}
	}
	return names
}
