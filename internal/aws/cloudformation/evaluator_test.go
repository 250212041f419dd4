// SPDX-License-Identifier: Apache-2.0

package cloudformation

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// format writes a value on one line; an unknown one as ?NAME.
func format(v *Value) string {
	var parts []string
	for _, item := range v.Items {
		parts = append(parts, format(item))
	}
	for _, m := range v.Members {
		parts = append(parts, m.Key+"="+format(m.Value))
	}
	for _, m := range v.Missing {
		parts = append(parts, "?"+[]string{"parameter", "import", "attribute", "aws"}[m.Source]+":"+m.Name)
	}
	return fmt.Sprintf([]string{"none%s", v.ShownText() + "%s", "[%s]", "{%s}", "%s"}[v.Kind], strings.Join(parts, " "))
}

// evaluateTest returns the properties of the resource Test, or the error.
func evaluateTest(text string, parameters map[string]string) string {
	t, err := Parse("t.yaml", []byte(text))
	if err != nil {
		return err.Error()
	}
	e, err := NewEvaluator(t, Inputs{
		Parameters: parameters, Imports: map[string]string{"net-vpc": "vpc-1", "ssm:/key": "stored"},
		StackName: "net", Partition: "aws", Region: "eu-west-1", Account: "123456789012",
	})
	if err != nil {
		return err.Error()
	}
	e.SetAttribute("Role.RoleId", "id-1")
	v, err := e.Evaluate(t.Resource("Test").Body.Get("Properties"))
	if err != nil {
		return err.Error()
	}
	return format(v)
}

// head ends on line 27, where the value under test follows.
const head = `Parameters:
  Size: {Type: Number, Default: 4, MinValue: 1, MaxValue: 8}
  Stage: {Type: String, Default: dev, AllowedValues: [dev, prod]}
  Spot: {Type: String, Default: No, AllowedValues: [Yes, No]}
  Words: {Type: CommaDelimitedList, Default: "a, b,c"}
  Subnets: {Type: "List<AWS::EC2::Subnet::Id>"}
  Name: {Type: String}
  Stored: {Type: "AWS::SSM::Parameter::Value<String>", Default: /key}
  Pin: {Type: Number, NoEcho: true}
Mappings:
  Sizes: {dev: {Cpus: 1, Yes: [x, y]}}
Conditions:
  Dev: !Equals [!Ref Stage, dev]
  Prod: !Not [!Condition Dev]
  Named: !Not [!Equals [!Ref Name, ""]]
  Either: !Or [{Condition: Named}, {Condition: Dev}]
  Both: {"Fn::And": [!Condition Named, !Condition Prod]}
  Open: !And [!Condition Dev, !Condition Named]
  Loop: !Not [!Condition Loop]
  Word: maybe
Resources:
  Role: {Type: "AWS::IAM::Role"}
  Bucket: {Type: "AWS::S3::Bucket", Properties: {BucketName: !Sub "data-${Stage}"}}
  Self: {Type: "AWS::S3::Bucket", Properties: {BucketName: !Ref Self}}
  Test:
    Type: Test
    Properties: `

func TestFunctions(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{`[1.10, 007, "No", No, True, ~, 2010-09-09, "Ref::x", !!str yes]`, `[1.10 007 No false true 2010-09-09 Ref::x yes]`},
		{`[!Ref Size, {Ref: Stage}, !Ref Words, !Ref Spot]`, `[4 dev [a b c] false]`},
		{`[!Ref Name, !Ref Stored, !Ref Role]`, `[?parameter:Name ?parameter:Stored ?attribute:Role]`},
		{`{a: !Ref AWS::NoValue, b: [!Ref "AWS::NoValue", c]}`, `{b=[c]}`},
		{`!Sub ${AWS::Partition} ${AWS::Region} ${AWS::AccountId} ${AWS::StackName} ${AWS::URLSuffix}`, `aws eu-west-1 123456789012 net amazonaws.com`},
		{`!Select [1, !Split [/, !Ref AWS::StackId]]`, `net`},
		{`!Sub "${!HOME} $HOME ${ Stage } ${Role.RoleId} ${open"`, `${HOME} $HOME dev id-1 ${open`},
		{`!Sub ["${Stage}-${n}", {Stage: own, n: !Ref Size, unused: !Ref Name}]`, `own-4`},
		{`!Sub "${Name}/${Role.Arn}/${Name}"`, `?parameter:Name ?attribute:Role.Arn`},
		{`[!GetAtt Role.RoleId, !GetAtt [Role, RoleId], {Fn::GetAtt: [Role, Outputs.X]}]`, `[id-1 id-1 ?attribute:Role.Outputs.X]`},
		{`[!Ref Bucket, !GetAtt Bucket.Arn]`, `[data-dev ?attribute:Bucket.Arn]`},
		{`[!Join ["-", !Ref Words], !Join ["", [a, !Ref AWS::NoValue, 1]], !Join [",", !Ref Subnets]]`, `[a-b-c a1 ?parameter:Subnets]`},
		{`[!Select ["1", [!Ref Name, b]], !Select [0, !Ref Subnets], !Length [a, b]]`, `[b ?parameter:Subnets 2]`},
		{"\n      a: !GetAZs\n      b: !Base64 {Fn::Sub: '${Stage}'}", `{a=?aws:Fn::GetAZs b=ZGV2}`},
		{`[!If [Dev, a, !Ref Nothing], !If [Prod, a, b], !If [Either, a, b], !If [Both, a, b], !If [Open, a, b]]`, `[a b a b ?parameter:Name]`},
		{`[!FindInMap [Sizes, !Ref Stage, Cpus], !FindInMap [Sizes, dev, Yes], !FindInMap [Sizes, x, y, {DefaultValue: z}]]`, `[1 [x y] z]`},
		{`!FindInMap [Sizes, !Ref AWS::Region, Ami]`, `?aws:Mappings.Sizes.eu-west-1`},
		{`[{Fn::ImportValue: !Sub "${AWS::StackName}-vpc"}, !ImportValue other]`, `[vpc-1 ?import:other]`},
		{`["<{{resolve:ssm:/key}}>", !Sub "{{resolve:ssm:/${Stage}}}", "{{resolve:"]`, `[<stored> ?import:ssm:/dev {{resolve:]`},
		{`{Fn::Transform: {Name: AWS::Include}, a: b}`, `?aws:Fn::Transform`},
		{`[&a {x: 1, y: !Ref Size}, &b {x: 2, z: 3}, {<<: [*a, *b], y: 5, y: 6}]`, `[{x=1 y=4} {x=2 z=3} {x=1 z=3 y=6}]`},

		{`!ToJsonString {z: [1, "1", 1.50, 007, Yes, "true", {}], a: !Sub '<"${Stage}">', n: !Ref Size, o: !Ref AWS::NoValue}`, `{"z":[1,"1",1.50,"007",true,"true",{}],"a":"<\"dev\">","n":"4"}`},
		{`!ToJsonString [{a: !Ref Name}]`, `?parameter:Name`},

		{`!ToJsonString a`, `t.yaml:27: Fn::ToJsonString needs a mapping or a list, not a single value`},
		{`!Ref Nothing`, `t.yaml:27: the template has no parameter or resource "Nothing"`},
		{`!Ref [a]`, `t.yaml:27: Ref needs a single value here, not a list`},
		{`!Reff Size`, `t.yaml:27: "Fn::Reff" is not a function of CloudFormation`},
		{`!GetAtt Role`, `t.yaml:27: Fn::GetAtt takes RESOURCE.ATTRIBUTE, not "Role"`},
		{`!Sub ${Words}`, `t.yaml:27: Fn::Sub: "Words" is a list; make a text of it with Fn::Join`},
		{`!Sub [a, b]`, `t.yaml:27: Fn::Sub needs a mapping here, not a single value`},
		{`!Join [a, b]`, `t.yaml:27: Fn::Join needs a list here, not a single value`},
		{`!Join a`, `t.yaml:27: Fn::Join takes a list of 2 values`},
		{`!Split ["", a]`, `t.yaml:27: Fn::Split has an empty separator`},
		{`!Select [3, !Ref Words]`, `t.yaml:27: Fn::Select: a list of 3 values has no index "3"`},
		{`!FindInMap [Sizes, prod, Cpus]`, `t.yaml:27: Fn::FindInMap: "Mappings.Sizes" has no key "prod"`},
		{`!If [Rain, a, b]`, `t.yaml:27: the template has no condition "Rain"`},
		{`!If [Loop, a, b]`, `t.yaml:19: the condition "Loop" depends on itself`},
		{`!If [Word, a, b]`, `t.yaml:20: this is not a condition: use Fn::Equals, Fn::Not, Fn::And, Fn::Or or Condition`},
		{`!Ref Self`, `t.yaml:24: this value refers to itself, or is nested more than 400 levels deep`},
		{`&a [*a]`, `t.yaml:27: the alias "a" is inside its own anchor`},
		{`{{ name }}`, `t.yaml:27: a key must be plain text; quote a value that begins with { or [`},
	} {
		if got := evaluateTest(head+c[0], nil); got != c[1] {
			t.Errorf("%s\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}

func TestGivenParameters(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"Size", "8", "8"},
		{"Name", "", ""},
		{"Spot", "Yes", "true"},
		{"Subnets", "a, b", "[a b]"},
		{"Stored", "value", "value"},
		{"Size", "big", `t.yaml:2: parameter Size: "big" is not a number`},
		{"Size", "0", `t.yaml:2: parameter Size: "0" is less than MinValue, 1`},
		{"Size", "9", `t.yaml:2: parameter Size: "9" is more than MaxValue, 8`},
		{"Stage", "test", `t.yaml:3: parameter Stage: "test" is not one of ["dev" "prod"]`},
		{"Pin", "secret", `t.yaml:9: parameter Pin: its value is not a number`},
		{"size", "1", `t.yaml: the template has no parameter "size"; it has: Name, Pin, Size, Spot, Stage, Stored, Subnets, Words`},
	} {
		if got := evaluateTest(head+"!Ref "+c[0], map[string]string{c[0]: c[1]}); got != c[2] {
			t.Errorf("%s=%s\n got %s\nwant %s", c[0], c[1], got, c[2])
		}
	}
}

func TestConstraintsOfTexts(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{`Type: String, AllowedPattern: "a|b+"`, "bb", "bb"},
		{`Type: String, AllowedPattern: "a|b+"`, "ab", `t.yaml:1: parameter P: "ab" does not match AllowedPattern, a|b+`},
		{`Type: String, MinLength: 2, NoEcho: "True"`, "b", `t.yaml:1: parameter P: its value is shorter than MinLength, 2`},
		{`Type: String, AllowedPattern: "a", NoEcho: true`, "b", `t.yaml:1: parameter P: its value does not match AllowedPattern, a`},
		{`Type: String, AllowedPattern: "(?!x).*"`, "x", "x"},
		{`Type: CommaDelimitedList, AllowedPattern: "[a-c]"`, "a, c", "[a c]"},
		{`Type: CommaDelimitedList, AllowedPattern: "[a-c]"`, "a,d", `t.yaml:1: parameter P: "d" does not match AllowedPattern, [a-c]`},
		{`Type: String, MinLength: 2, MaxLength: 2`, "äö", "äö"},
		{`Type: String, MinLength: 2`, "a", `t.yaml:1: parameter P: "a" is shorter than MinLength, 2`},
		{`Type: String, MaxLength: 2`, "abc", `t.yaml:1: parameter P: "abc" is longer than MaxLength, 2`},
	} {
		if got := evaluateTest("Parameters: {P: {"+c[0]+"}}\nResources: {Test: {Type: T, Properties: !Ref P}}", map[string]string{"P": c[1]}); got != c[2] {
			t.Errorf("%s with %s\n got %s\nwant %s", c[0], c[1], got, c[2])
		}
	}
}

func TestSecretsStayHidden(t *testing.T) {
	t.Parallel()
	const head = `Parameters: {Key: {Type: String, NoEcho: "True"}, Keys: {Type: CommaDelimitedList, NoEcho: true, Default: "k,l"}, Empty: {Type: String, NoEcho: true, Default: ""}}
Mappings: {Map: {a: {b: c}}}
Conditions: {HasKey: !Not [!Equals [!Ref Key, ""]]}
Resources: {Test: {Type: Test, Properties: `
	for _, c := range [][2]string{
		{`[!Ref Key, !Ref Keys, !Sub "<${Empty}>", a-b]`, `[**** [**** ****] <> a-b]`},
		{`[!Base64 {Ref: Key}, !Split ["-", !Ref Key], !Join [!Ref Key, [x, y]], !Join ["", !Ref Keys], !ToJsonString {k: [!Ref Key]}]`, `[**** [**** ****] **** **** ****]`},
		{`[!Sub "${Key}", !Sub ["${k}", {k: !Ref Key}], {Fn::Sub: !Ref Key}, !Sub "${Key}{{resolve:ssm:/key}}"]`, `[**** **** **** ****]`},
		{`[!If [HasKey, given, no], !Select [0, [plain, !Ref Key]], !Select [1, [plain, !Ref Key]], !Length {Ref: Keys}]`, `[given plain **** 2]`},
		{`{Fn::ImportValue: !Ref Key}`, `?import:****`},
		{`!FindInMap [Map, !Ref Key, b]`, `t.yaml:4: Fn::FindInMap: "Mappings.Map" has no key "****"`},
		{`!Select [!Ref Key, [a]]`, `t.yaml:4: Fn::Select: a list of 1 values has no index "****"`},
	} {
		if got := evaluateTest(head+c[0]+"}}", map[string]string{"Key": "a-b"}); got != c[1] {
			t.Errorf("%s:\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}

func TestSecretsByName(t *testing.T) {
	t.Parallel()
	const text = `Resources:
  Named: {Type: "AWS::SecretsManager::Secret", Properties: {Name: !Sub "${AWS::StackName}/db"}}
  Unnamed: {Type: "AWS::SecretsManager::Secret"}
  Attached: {Type: "AWS::SecretsManager::SecretTargetAttachment", Properties: {SecretId: !Ref Named}}
  Test: {Type: T, Properties: [!Sub "${Named}:user::", !GetAtt Named.Id, !Ref Attached, !Ref Unnamed]}`
	const arn = "arn:aws:secretsmanager:eu-west-1:123456789012:secret:net/db-volley"
	if got, want := evaluateTest(text, nil), "["+arn+":user:: "+arn+" "+arn+" ?attribute:Unnamed]"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestSyntax(t *testing.T) {
	t.Parallel()
	const inYAML = "---\nResources:\n  Test:\n    Type: Test\n    Properties:\n      - 1.50\n      - |-\n        a/😀\n        b\n      - !Ref %s\n...\n"
	const inJSON = "{\n\t\"Resources\": {\n\t\t\"Test\": {\n\t\t\t\"Type\": \"Test\",\n\t\t\t\"Properties\": [\n1.50,\nnull,\n\"a\\/\\ud83d\\ude00\\nb\",\n\n{\"Ref\": \"%s\"}]}}}"
	toUTF16 := func(s string) string {
		encoded, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(s)
		return encoded
	}
	for _, text := range []string{inYAML, inJSON} {
		for name, encode := range map[string]func(string) string{
			"plain":   strings.Clone,
			"Windows": func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") },
			"UTF-16":  toUTF16,
		} {
			if got := evaluateTest(encode(fmt.Sprintf(text, "AWS::Region")), nil); got != "[1.50 a/😀\nb eu-west-1]" {
				t.Errorf("%s %.3q: got %s", name, text, got)
			}
			if got := evaluateTest(encode(fmt.Sprintf(text, "X")), nil); !strings.HasPrefix(got, "t.yaml:10: ") {
				t.Errorf("%s %.3q: got %s, want an error in line 10", name, text, got)
			}
		}
	}
	for _, c := range [][2]string{
		{"{Resources: {Test: {Type: T, Properties: flow}}}", "flow"},
		{`{"Resources": {"Test": {"Type": "T", "Properties": {"Fn::ToJsonString": [1, "1", true, "true"]}}}}`, `[1,"1",true,"true"]`},
		{"# nothing\n", "t.yaml: the file is empty"},
		{"name: job\n", "t.yaml: this is not a CloudFormation template: it has no Resources"},
		{"Resources: []", "t.yaml:1: Resources must be a mapping, not a list"},
		{"Resources:\n  A: {}", `t.yaml:2: the resource "A" has no Type`},
		{"Parameters: {A: {}}\nResources: {A: {Type: T}}", `t.yaml:2: "A" is the name of a parameter and of a resource`},
		{"Resources: {}\n---\na: b", "t.yaml:2: a second document begins here"},
		{"Resources:\n  A:\n    Type: a: b", "t.yaml:3: invalid YAML: a `: ` inside a value"},
		{"Resources:\n\tA:\n    Type: a", "t.yaml:2: invalid YAML: a tab in the indentation"},
		{"{\n\"Resources\": {\n\"A\" {}}}", "t.yaml:3: invalid JSON"},
		{"Resources: \xff", "t.yaml: invalid YAML"},
	} {
		if got := evaluateTest(c[0], nil); !strings.HasPrefix(got, c[1]) {
			t.Errorf("%q\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}

func TestExpansionIsBounded(t *testing.T) {
	t.Parallel()
	// chain has 500 anchors, each made of the one before.
	chain := func(first, next string) string {
		text := "Metadata:\n- &a0 " + first + "\n"
		for i := range 500 {
			text += fmt.Sprintf("- &a%d %s\n", i+1, strings.ReplaceAll(next, "@", fmt.Sprintf("*a%d ", i)))
		}
		return text + "Resources: {Test: {Type: T, Properties: *a90 }, Deep: {Type: T, Properties: *a500 }}"
	}
	var members strings.Builder
	for i := range 300 {
		fmt.Fprintf(&members, "k%d: v, ", i)
	}
	for _, c := range [][2]string{
		{chain("x", "[@, @]"), "expands to more than"},
		{chain(strings.Repeat("x", 1000), `!Join ["", [@, @]]`), "makes a text of more than"},
		{chain("x", `!Sub ["${a}${a}", {a: @}]`), "expands to more than"},
		{chain("{"+members.String()+"}", "{<<: @}"), "aliases expand to more than"},
		{chain(`['"']`, `[!ToJsonString [@]]`), "Fn::ToJsonString makes a text of more than"},
		{chain("x", "[[[[[@]]]]]"), "levels deep"},
		{"Resources: " + strings.Repeat("[", 200) + strings.Repeat("]", 200), "levels deep"},
		{`{"Resources": ` + strings.Repeat("[", 200) + strings.Repeat("]", 200) + "}", "levels deep"},
		{strings.Repeat(" ", MaxSize+1), "larger than"},
	} {
		if got := evaluateTest(c[0], nil); !strings.Contains(got, c[1]) {
			t.Errorf("%.80q\n got %.200s\nwant %s", c[0], got, c[1])
		}
	}
	template, err := Parse("t.yaml", []byte(chain("x", "[@, @]")))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range template.Resources {
		e, _ := NewEvaluator(template, Inputs{})
		if _, err := e.References(r); err == nil {
			t.Errorf("the search for the references of %s is not bounded", r.ID)
		}
	}
}

func TestReferences(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{`[!Ref Role, !Ref Size, !GetAtt Bucket.Arn, !GetAtt [Self, Arn]]`, "Role Bucket Self"},
		{`!Sub ["${Role.Arn} ${Bucket} ${!Test}", {Bucket: !Ref Self}]`, "Role Self"},
		{`[!If [Dev, !Ref Role, !Ref Test], !If [Named, !Ref Bucket, !Ref Self]]`, "Role Bucket Self"},
		{"x\n    DependsOn: Role", "Role"},
		{"x\n    DependsOn: [Role, Self]", "Role Self"},
		{"x\n    DependsOn: [Roll]", `t.yaml:28: DependsOn: the template has no resource "Roll"`},
	} {
		template, err := Parse("t.yaml", []byte(head+c[0]))
		if err != nil {
			t.Fatal(err)
		}
		e, _ := NewEvaluator(template, Inputs{})
		references, err := e.References(template.Resource("Test"))
		var got []string
		for _, r := range references {
			got = append(got, r.ID)
		}
		if err != nil {
			got = []string{err.Error()}
		}
		if strings.Join(got, " ") != c[1] {
			t.Errorf("%s: got %v, want %s", c[0], got, c[1])
		}
	}
}

func FuzzTemplate(f *testing.F) {
	f.Add([]byte(head + `[!Sub ["${a}", {a: !If [Open, !Ref Words, 1]}], !FindInMap [Sizes, dev, Cpus], !Select [0, !Split [",", "{{resolve:x}}"]]]`))
	f.Add([]byte(`{"Resources": {"A": {"Type": "T", "DependsOn": ["A"]}}, "Outputs": {"O": {"Value": {"Ref": "A"}, "Export": {"Name": "x"}}}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		check := func(err error) {
			if err != nil && !strings.HasPrefix(err.Error(), "t.yaml:") {
				t.Errorf("an error without its file: %v", err)
			}
		}
		template, err := Parse("t.yaml", data)
		if check(err); err != nil {
			return
		}
		e, _ := NewEvaluator(template, Inputs{})
		for _, r := range template.Resources {
			_, err = e.Condition(r.Body)
			check(err)
			_, err = e.References(r)
			check(err)
			_, err = e.Evaluate(r.Body)
			check(err)
		}
		_, err = e.Outputs()
		check(err)
	})
}
