// SPDX-License-Identifier: Apache-2.0

package reuse

// Rule is one line of a decision about a Case. The comment above each rule gives its reason.
type Rule[Case, Outcome any] struct {
	// Name is unique in its package, whose tests must have a row of that name.
	Name string
	// When changes nothing that another rule could notice. Nil: the rule always applies.
	When func(Case) bool
	Then Outcome
}

// Rules are tried in their order. The last has no condition, unless every rule that applies counts.
type Rules[Case, Outcome any] []Rule[Case, Outcome]

// Decide returns the first rule that applies.
func (rules Rules[Case, Outcome]) Decide(c Case) *Rule[Case, Outcome] {
	last := len(rules) - 1
	for i := range rules[:last] {
		if rules[i].When(c) {
			return &rules[i]
		}
	}
	return &rules[last]
}

// decide returns the outcome of the first rule that applies to a case of the new job.
func decide[Case, Outcome any](now *Job, rules Rules[Case, Outcome], c Case) Outcome {
	r := rules.Decide(c)
	now.noteRule(r.Name)
	return r.Then
}
