// SPDX-License-Identifier: Apache-2.0

package trialfiles

// rule is a row of a table in which the first that applies decides. applies is nil in the last.
type rule[Case, Outcome any] struct {
	name    string
	applies func(Case) bool
	outcome Outcome
}

func decide[Case, Outcome any](rules []rule[Case, Outcome], c Case) rule[Case, Outcome] {
	last := len(rules) - 1
	for _, r := range rules[:last] {
		if r.applies(c) {
			return r
		}
	}
	return rules[last]
}
