// SPDX-License-Identifier: Apache-2.0

package cloudformation

import (
	"cmp"
	"slices"
	"strconv"
)

// CheckRules returns an error for the first assertion of the section Rules that is false. One that depends on an
// unknown value is not checked, such as whether a subnet is in a VPC.
func CheckRules(e *Evaluator) error {
	for _, rule := range e.template.sectionEntries("Rules") {
		if err := checkRule(e, rule); err != nil {
			return e.template.withFile(err)
		}
	}
	return nil
}

func checkRule(e *Evaluator, rule Member) error {
	assertions := rule.Value.Get("Assertions")
	if rule.Value.Get("Fn::Transform") != nil || rule.Key == "Fn::Transform" {
		return nil
	}
	if assertions == nil || assertions.Kind != List {
		return errorAt(rule.Line, "the rule %.80q needs a list of Assertions", rule.Key)
	}
	if condition := rule.Value.Get("RuleCondition"); condition != nil {
		if applies, err := e.evalCondition(condition); err != nil || applies.Text != "true" {
			return err
		}
	}
	for _, assertion := range assertions.Items {
		if assertion.Get("Assert") == nil {
			return errorAt(assertion.Line, "an assertion of the rule %.80q has no Assert", rule.Key)
		}
		holds, err := e.evalCondition(assertion.Get("Assert"))
		if err != nil {
			return err
		}
		if holds.Text == "false" {
			return errorAt(assertion.Line, "the parameters break the rule %.80s: %.500s", rule.Key, cmp.Or(textOf(assertion.Get("AssertDescription")), "this assertion is false"))
		}
	}
	return nil
}

// evalMembership evaluates Fn::Contains, Fn::EachMemberEquals and Fn::EachMemberIn, whose two arguments are
// evaluated already.
func evalMembership(function string, line int, arguments *Value) (*Value, error) {
	if err := checkArguments(function, line, arguments, 2); err != nil {
		return nil, err
	}
	list, other, otherKind := arguments.Items[0], arguments.Items[1], Scalar
	if function == "Fn::EachMemberIn" {
		otherKind = List
	}
	if err := cmp.Or(checkKind(function, List, list), checkKind(function, otherKind, other)); err != nil {
		return nil, err
	}
	if u := unknownOf(line, list, other); u != nil {
		return u, nil
	}
	allowed := map[string]bool{other.Text: other.Kind == Scalar}
	for _, item := range other.Items {
		allowed[item.Text] = true
	}
	holds := slices.ContainsFunc(list.Items, func(v *Value) bool { return allowed[v.Text] })
	if function != "Fn::Contains" {
		holds = !slices.ContainsFunc(list.Items, func(v *Value) bool { return !allowed[v.Text] })
	}
	return newScalar(line, strconv.FormatBool(holds)), nil
}
