// SPDX-License-Identifier: Apache-2.0

package cloudformation

import (
	"fmt"
	"testing"
)

func TestRules(t *testing.T) {
	t.Parallel()
	const head = `Parameters:
  Stage: {Type: String, Default: dev}
  Types: {Type: CommaDelimitedList, Default: "a,b"}
  Subnets: {Type: "List<AWS::EC2::Subnet::Id>"}
  Bootstrap: {Type: "AWS::SSM::Parameter::Value<String>", Default: /cdk/version}
Resources: {R: {Type: T}}
Rules:
  R: `
	const broken = "t.yaml:8: the parameters break the rule R: this assertion is false"
	assert := func(text string) string { return "{Assertions: [{Assert: " + text + "}]}" }
	for _, c := range [][2]string{
		{assert(`!Contains [[dev, prod], !Ref Stage]`), "<nil>"},
		{assert(`!Contains [[prod], !Ref Stage]`), broken},
		{assert(`!EachMemberEquals [[a, a], a]`), "<nil>"},
		{assert(`!EachMemberEquals [!Ref Types, a]`), broken},
		{assert(`!EachMemberIn [!Ref Types, [c, b, a]]`), "<nil>"},
		{assert(`!EachMemberIn [[""], [a]]`), broken},
		{assert(`!Or [!Equals [!Ref AWS::Region, x], !Not [!Equals [!Ref Stage, dev]]]`), broken},
		{assert(`!If [!Equals [!Ref Stage, dev], !Equals [a, b], !Equals [a, a]]`), broken},
		{`{RuleCondition: !Equals [!Ref Stage, prod], Assertions: [{Assert: !Equals [a, b]}]}`, "<nil>"},
		{
			`{RuleCondition: !Equals [!Ref Stage, dev], Assertions: [{Assert: !Equals [a, a]}, {Assert: !Equals [a, b], AssertDescription: too small}]}`,
			"t.yaml:8: the parameters break the rule R: too small",
		},

		// Only AWS knows these. The first is in every template of the CDK.
		{assert(`!Not [!Contains [["1", "2"], !Ref Bootstrap]]`), "<nil>"},
		{assert(`!EachMemberIn [!ValueOfAll ["AWS::EC2::Subnet::Id", VpcId], !RefAll "AWS::EC2::VPC::Id"]`), "<nil>"},
		{`{RuleCondition: !Contains [!ValueOf [Subnets, VpcId], x], Assertions: [{Assert: !Equals [a, b]}]}`, "<nil>"},

		{`{}`, `t.yaml:8: the rule "R" needs a list of Assertions`},
		{`{Assertions: [a]}`, `t.yaml:8: an assertion of the rule "R" has no Assert`},
		{assert(`!Contains [a, a]`), "t.yaml:8: Fn::Contains needs a list here, not a single value"},
		{assert(`!Contains [[a]]`), "t.yaml:8: Fn::Contains takes a list of 2 values"},
	} {
		template, err := Parse("t.yaml", []byte(head+c[0]))
		if err != nil {
			t.Fatal(err)
		}
		e, err := NewEvaluator(template, Inputs{Region: "eu-west-1"})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(CheckRules(e)); got != c[1] {
			t.Errorf("%s:\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}
