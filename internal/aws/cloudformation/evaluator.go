// SPDX-License-Identifier: Apache-2.0

package cloudformation

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"
)

// Inputs are the values that a template does not have itself.
type Inputs struct {
	// Parameters has values by name; those of a list are separated by commas. For a parameter
	// that refers to the Parameter Store it is the value, not the key.
	Parameters map[string]string
	// Imports has values of Fn::ImportValue by name, and those of {{resolve:NAME}}.
	Imports map[string]string
	// Attributes has Ref of a resource under its logical id, and Fn::GetAtt under ID.ATTRIBUTE.
	Attributes map[string]string

	StackName, Partition, Region, Account string
	// OnPseudoParameter may be nil. It is called for each use of one, such as AWS::Region.
	OnPseudoParameter func(name string, line int)
}

const (
	// maxWork bounds all that one evaluator does, in values of valueCost and bytes of text.
	maxWork   = 64 << 20
	valueCost = 128
	// maxDepth bounds recursion. Aliases and references nest deeper than the text does.
	maxDepth = 4 * maxNesting
)

// nameProperties has the property that Ref returns, for types whose name is in the template as a rule.
var nameProperties = map[string]string{
	"AWS::S3::Bucket":      "BucketName",
	"AWS::ECR::Repository": "RepositoryName",
	"AWS::DynamoDB::Table": "TableName",
	"AWS::Logs::LogGroup":  "LogGroupName",
	"AWS::SSM::Parameter":  "Name",
	secretType:             "Name",

	"AWS::SecretsManager::SecretTargetAttachment": "SecretId",
}

// secretType is referred to by an ARN, which is made of its name.
const secretType = "AWS::SecretsManager::Secret" //nolint:gosec // the name of a type

// Evaluator evaluates the parts of a template with one set of inputs.
type Evaluator struct {
	template *Template
	in       Inputs
	// conditions has those that are known; nil while one is being evaluated.
	conditions  map[string]*Value
	imported    map[string]bool
	work, depth int
}

// NewEvaluator checks the inputs that are given against the template.
func NewEvaluator(t *Template, in Inputs) (*Evaluator, error) {
	e := &Evaluator{template: t, in: in, conditions: map[string]*Value{}, imported: map[string]bool{}}
	e.in.Parameters, e.in.Attributes = map[string]string{}, map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(in.Parameters)) {
		if t.parameters[name] == nil {
			return nil, t.Errorf(0, "the template has no parameter %.80q; it has: %.1000s", name, cmp.Or(strings.Join(slices.Sorted(maps.Keys(t.parameters)), ", "), "none"))
		}
		value, err := checkParameter(name, t.parameters[name], in.Parameters[name])
		if err != nil {
			return nil, t.withFile(err)
		}
		e.in.Parameters[name] = value
	}
	for _, name := range slices.Sorted(maps.Keys(in.Attributes)) {
		if id, _, _ := strings.Cut(name, "."); t.resources[id] == nil && !e.template.HasMacros() {
			return nil, t.Errorf(0, "the template has no resource %.80q", id)
		}
		e.SetAttribute(name, in.Attributes[name])
	}
	return e, nil
}

// SetAttribute adds to [Inputs.Attributes], when a resource has been created.
func (e *Evaluator) SetAttribute(name, value string) { e.in.Attributes[name] = value }

// Imported returns the names of the [Inputs.Imports] that have been used so far, sorted.
func (e *Evaluator) Imported() []string { return slices.Sorted(maps.Keys(e.imported)) }

// Evaluate returns v without functions. A nil v gives None.
func (e *Evaluator) Evaluate(v *Value) (*Value, error) {
	if v == nil {
		return &Value{}, nil
	}
	v, err := e.eval(v)
	if err == nil {
		v, err = e.resolveDynamic(v)
	}
	return v, e.template.withFile(err)
}

// Condition evaluates the condition of a resource or an output, to "true", "false" or an unknown value.
func (e *Evaluator) Condition(body *Value) (*Value, error) {
	name := body.Get("Condition")
	if name == nil {
		return newScalar(body.Line, "true"), nil
	}
	v, err := e.namedCondition(name)
	return v, e.template.withFile(err)
}

// Output is an entry of Outputs. Its values are evaluated, and may be unknown.
type Output struct {
	Name  string
	Value *Value
	// Export is the name under which other stacks import it, or None.
	Export *Value
}

// Outputs returns those whose condition is not false, in the order of the file.
func (e *Evaluator) Outputs() ([]Output, error) {
	var outputs []Output
	for _, m := range e.template.sectionEntries("Outputs") {
		condition, err := e.Condition(m.Value)
		if err != nil {
			return nil, err
		}
		o := Output{Name: m.Key, Value: condition, Export: &Value{}}
		switch {
		case condition.Text == "false":
			continue
		case strings.HasPrefix(m.Key, "Fn::"):
			o.Value = newUnknown(m.Line, FromAWS, m.Key)
		case condition.Kind != Unknown:
			if o.Value, err = e.Evaluate(m.Value.Get("Value")); err != nil {
				return nil, err
			}
			if o.Export, err = e.Evaluate(m.Value.Get("Export").Get("Name")); err != nil {
				return nil, err
			}
		}
		outputs = append(outputs, o)
	}
	return outputs, nil
}

// References returns the resources that r names in DependsOn, Ref, Fn::GetAtt and Fn::Sub, but
// not in a branch of Fn::If that is known not to be taken. One may be listed twice.
func (e *Evaluator) References(r *Resource) ([]*Resource, error) {
	var found []*Resource
	if dependsOn := r.Body.Get("DependsOn"); dependsOn != nil {
		for _, name := range append([]*Value{dependsOn}, dependsOn.Items...) {
			if err := e.countWork(dependsOn.Line, valueCost); err != nil {
				return nil, e.template.withFile(err)
			}
			if other := e.template.resources[name.Text]; other != nil {
				found = append(found, other)
			} else if name.Kind == Scalar && !e.template.HasMacros() {
				return nil, e.template.Errorf(name.Line, "DependsOn: the template has no resource %.80q", name.Text)
			}
		}
	}
	err := e.findReferences(r.Body.Get("Properties"), 0, func(name string) {
		id, _, _ := strings.Cut(name, ".")
		if other := e.template.resources[id]; other != nil {
			found = append(found, other)
		}
	})
	return found, e.template.withFile(err)
}

func (e *Evaluator) findReferences(v *Value, depth int, found func(name string)) error {
	if v == nil {
		return nil
	}
	if depth > maxDepth {
		return tooDeep(v.Line)
	}
	if err := e.countWork(v.Line, valueCost+len(v.Text)); err != nil {
		return err
	}
	children := slices.Clip(v.Items)
	for _, m := range v.Members {
		children = append(children, m.Value)
	}
	if function, argument := functionCallOf(v); function != "" {
		first, rest := argument, argument.Items
		if len(rest) > 0 {
			first, rest = rest[0], rest[1:]
		}
		switch function {
		case "Ref", "Fn::GetAtt":
			found(first.Text)
		case "Fn::Sub":
			var own map[string]*Value
			if len(rest) > 0 {
				own = byKey(rest[0].Members)
			}
			for i, part := range splitSub(first.Text) {
				if i%2 == 1 && own[part] == nil {
					found(part)
				}
			}
		case "Fn::If":
			// An error is left to the evaluation, since it matters only in a value that is needed.
			if condition, err := e.namedCondition(first); err == nil && condition.Kind == Scalar && len(rest) == 2 {
				children = []*Value{chooseBranch(condition, rest[0], rest[1])}
			}
		}
	}
	for _, child := range children {
		if err := e.findReferences(child, depth+1, found); err != nil {
			return err
		}
	}
	return nil
}

// countWork fails once the evaluator has done more than maxWork.
func (e *Evaluator) countWork(line, work int) error {
	if e.work += work; e.work > maxWork {
		return errorAt(line, "the template expands to more than %d MiB", maxWork>>20)
	}
	return nil
}

func (e *Evaluator) eval(v *Value) (result *Value, err error) {
	if e.depth++; e.depth > maxDepth {
		err = errorAt(v.Line, "this value refers to itself, or is nested more than %d levels deep", maxDepth)
	} else if function, argument := functionCallOf(v); function != "" {
		result, err = e.evalFunction(function, v.Line, argument)
	} else {
		result, err = e.evalData(v)
	}
	e.depth--
	if err != nil {
		return nil, err
	}
	return result, e.countWork(v.Line, valueCost*(1+len(result.Items)+len(result.Missing))+len(result.Text))
}

func (e *Evaluator) evalData(v *Value) (*Value, error) {
	if v.Get("Fn::Transform") != nil {
		return newUnknown(v.Line, FromAWS, "Fn::Transform"), nil
	}
	result := &Value{Kind: v.Kind, Line: v.Line, Text: v.Text, bare: v.bare}
	for _, item := range v.Items {
		item, err := e.eval(item)
		if err != nil {
			return nil, err
		}
		if item.Kind != None {
			result.Items = append(result.Items, item)
		}
	}
	for _, m := range v.Members {
		value, err := e.eval(m.Value)
		if err == nil {
			err = e.countWork(m.Line, len(m.Key))
		}
		if err != nil {
			return nil, err
		}
		if value.Kind != None {
			result.Members = append(result.Members, Member{m.Key, m.Line, value})
		}
	}
	return result, nil
}

func (e *Evaluator) evalFunction(function string, line int, argument *Value) (*Value, error) {
	switch function {
	case "Fn::If":
		return e.evalIf(line, argument)
	case "Fn::Sub":
		return e.evalSub(line, argument)
	case "Fn::FindInMap":
		return e.evalFindInMap(line, argument)
	case "Fn::Equals", "Fn::Not", "Fn::And", "Fn::Or":
		return e.evalLogic(function, line, argument)
	case "Fn::Join":
		return e.evalPair(function, line, argument, evalJoin)
	case "Fn::Split":
		return e.evalPair(function, line, argument, evalSplit)
	case "Fn::Select":
		return e.evalPair(function, line, argument, evalSelect)
	case "Ref", "Fn::GetAtt", "Fn::ImportValue":
		return e.evalLookup(function, line, argument)
	case "Fn::Base64":
		return e.evalSingle(line, argument, evalBase64)
	case "Fn::Length":
		return e.evalSingle(line, argument, evalLength)
	case "Fn::ToJsonString":
		return e.evalSingle(line, argument, evalToJSONString)
	case "Fn::Contains", "Fn::EachMemberEquals", "Fn::EachMemberIn":
		return e.evalSingle(line, argument, func(line int, arguments *Value) (*Value, error) { return evalMembership(function, line, arguments) })
	case "Fn::GetAZs", "Fn::Cidr", "Fn::Transform", "Fn::RefAll", "Fn::ValueOf", "Fn::ValueOfAll":
		return newUnknown(line, FromAWS, function), nil
	}
	return nil, errorAt(line, "%.80q is not a function of CloudFormation", function)
}

// evalSingle evaluates a function of one argument.
func (e *Evaluator) evalSingle(line int, argument *Value, f func(int, *Value) (*Value, error)) (*Value, error) {
	value, err := e.eval(argument)
	if err != nil {
		return nil, err
	}
	return f(line, value)
}

// evalPair evaluates a function whose arguments are a text and something else.
func (e *Evaluator) evalPair(function string, line int, argument *Value, f func(int, *Value, *Value) (*Value, error)) (*Value, error) {
	if err := checkArguments(function, line, argument, 2); err != nil {
		return nil, err
	}
	first, err := e.evalText(function, argument.Items[0])
	if err != nil {
		return nil, err
	}
	second, err := e.eval(argument.Items[1])
	if err != nil {
		return nil, err
	}
	return f(line, first, second)
}

// evalText returns a scalar or an unknown value.
func (e *Evaluator) evalText(function string, v *Value) (*Value, error) {
	v, err := e.eval(v)
	if err != nil {
		return nil, err
	}
	return v, checkKind(function, Scalar, v)
}

// evalLookup evaluates the functions whose argument is a name.
func (e *Evaluator) evalLookup(function string, line int, argument *Value) (*Value, error) {
	name, err := e.eval(argument)
	if err == nil && function == "Fn::GetAtt" && name.Kind == List {
		name, err = joinTexts(function, line, newScalar(line, "."), name.Items)
	}
	if err == nil {
		err = checkKind(function, Scalar, name)
	}
	switch {
	case err != nil || name.Kind == Unknown:
		return name, err
	case function == "Fn::ImportValue":
		return e.lookUpImport(newScalar(line, name.Text).secretIf(name.Secret)), nil
	case function == "Fn::GetAtt" && !strings.Contains(name.Text, "."):
		return nil, errorAt(line, "Fn::GetAtt takes RESOURCE.ATTRIBUTE, not %.80q", name.Text)
	}
	return e.lookUpName(line, name.Text)
}

func (e *Evaluator) lookUpImport(name *Value) *Value {
	if value, ok := e.in.Imports[name.Text]; ok {
		e.imported[name.Text] = true
		return newScalar(name.Line, value).secretIf(IsSecretImport(name.Text))
	}
	return newUnknown(name.Line, FromImport, name.ShownText())
}

// IsSecretImport reports whether a key of [Inputs.Imports] is that of a dynamic reference to a secret.
func IsSecretImport(name string) bool {
	return strings.HasPrefix(name, "secretsmanager:") || strings.HasPrefix(name, "ssm-secure:")
}

// lookUpName returns a parameter, a pseudo parameter, a resource, or ID.ATTRIBUTE.
func (e *Evaluator) lookUpName(line int, name string) (*Value, error) {
	if v := e.pseudoParameter(line, name); v != nil {
		return v, nil
	}
	if parameter := e.template.parameters[name]; parameter != nil {
		return e.parameterValue(line, name, parameter)
	}
	if value, ok := e.in.Attributes[name]; ok {
		return newScalar(line, value), nil
	}
	id, _, _ := strings.Cut(name, ".")
	r := e.template.resources[id]
	if r == nil {
		if e.template.HasMacros() {
			return newUnknown(line, FromAttribute, name), nil
		}
		return nil, errorAt(line, "the template has no parameter or resource %.80q", id)
	}
	if err := e.countWork(line, len(r.Body.Members)); err != nil {
		return nil, err
	}
	if r.Type == secretType && name == id+".Id" {
		name = id
		if value, ok := e.in.Attributes[id]; ok {
			return newScalar(line, value), nil
		}
	}
	if property, named := nameProperties[r.Type]; named && name == id && r.Body.Get("Properties").Get(property) != nil {
		value, err := e.eval(r.Body.Get("Properties").Get(property))
		if err == nil && r.Type == secretType && value.Kind == Scalar {
			// AWS appends six random characters, which templates and the coordinator cut off.
			value = newScalar(line, e.serviceARN("secretsmanager", "secret:"+value.Text+"-volley")).secretIf(value.Secret)
		}
		if err != nil || value.Kind != None {
			return value, err
		}
	}
	return newUnknown(line, FromAttribute, name), nil
}

func (e *Evaluator) serviceARN(service, resource string) string {
	return strings.Join([]string{"arn", e.in.Partition, service, e.in.Region, e.in.Account, resource}, ":")
}

func (e *Evaluator) pseudoParameter(line int, name string) *Value {
	if e.in.OnPseudoParameter != nil && strings.HasPrefix(name, "AWS::") {
		e.in.OnPseudoParameter(name, line)
	}
	switch name {
	case "AWS::NoValue":
		return &Value{Line: line}
	case "AWS::NotificationARNs":
		return &Value{Kind: List, Line: line}
	case "AWS::AccountId":
		return newScalar(line, e.in.Account)
	case "AWS::Region":
		return newScalar(line, e.in.Region)
	case "AWS::Partition":
		return newScalar(line, e.in.Partition)
	case "AWS::StackName":
		return newScalar(line, e.in.StackName)
	case "AWS::StackId":
		arn := e.serviceARN("cloudformation", "stack/"+e.in.StackName+"/")
		// Templates cut the UUID out to make names, so it must be the same every time.
		return newScalar(line, arn+uuid.NewSHA1(uuid.NameSpaceURL, []byte(e.in.StackName)).String())
	case "AWS::URLSuffix":
		if e.in.Partition == "aws-cn" {
			return newScalar(line, "amazonaws.com.cn")
		}
		return newScalar(line, "amazonaws.com")
	}
	return nil
}

func (e *Evaluator) parameterValue(line int, name string, parameter *Value) (*Value, error) {
	text, given := e.in.Parameters[name]
	if !given {
		switch preset := parameter.Get("Default"); {
		case preset == nil || preset.Kind == None || isStored(parameter):
			return newUnknown(line, FromParameter, name), nil
		case preset.Kind != Scalar:
			return nil, errorAt(preset.Line, "the Default of %.80q must be plain text; separate the elements of a list by commas", name)
		default:
			text = preset.Text
		}
	}
	if isList(parameter) {
		return listOfTexts(line, splitList(parameter, text)).secretIf(isNoEcho(parameter)), e.countWork(line, len(text))
	}
	return newScalar(line, text).secretIf(isNoEcho(parameter)), nil
}

func (e *Evaluator) evalSub(line int, argument *Value) (*Value, error) {
	var variables map[string]*Value
	if argument.Kind == List && len(argument.Items) > 0 && len(argument.Items) <= 2 {
		if len(argument.Items) == 2 {
			if err := checkKind("Fn::Sub", Map, argument.Items[1]); err != nil {
				return nil, err
			}
			variables = byKey(argument.Items[1].Members)
		}
		argument = argument.Items[0]
	}
	text, err := e.evalText("Fn::Sub", argument)
	if err != nil || text.Kind == Unknown {
		return text, err
	}
	var parts []*Value
	for i, part := range splitSub(text.Text) {
		value := newScalar(line, part).secretIf(text.Secret)
		if own := variables[part]; i%2 == 1 && own != nil {
			value, err = e.eval(own)
		} else if i%2 == 1 {
			value, err = e.lookUpName(line, part)
		}
		if err != nil {
			return nil, err
		}
		if value.Kind == List || value.Kind == Map {
			return nil, errorAt(line, "Fn::Sub: %.80q is %s; make a text of it with Fn::Join", part, value.Kind)
		}
		if value.Kind != None {
			parts = append(parts, value)
		}
	}
	if err := e.countWork(line, valueCost*(len(parts)+len(variables))); err != nil {
		return nil, err
	}
	return joinTexts("Fn::Sub", line, &Value{}, parts)
}

func (e *Evaluator) evalFindInMap(line int, argument *Value) (*Value, error) {
	var fallback *Value
	if len(argument.Items) == 4 {
		fallback = argument.Items[3].Get("DefaultValue")
	}
	if fallback == nil {
		if err := checkArguments("Fn::FindInMap", line, argument, 3); err != nil {
			return nil, err
		}
	}
	place, path := e.template.root.Get("Mappings"), "Mappings"
	for _, item := range argument.Items[:3] {
		key, err := e.evalText("Fn::FindInMap", item)
		if err != nil || key.Kind == Unknown {
			return key, err
		}
		var members []Member
		if place != nil {
			members = place.Members
		}
		if err := e.countWork(line, len(members)); err != nil {
			return nil, err
		}
		next := place.Get(key.Text)
		if i := slices.IndexFunc(members, func(m Member) bool { return yamlBoolean(m.Key) == key.Text }); next == nil && i >= 0 {
			next = members[i].Value
		}
		switch {
		case next != nil:
			place, path = next, path+"."+key.ShownText()
		case place.Get("Fn::Transform") != nil:
			return newUnknown(line, FromAWS, "Fn::Transform"), nil
		case fallback != nil:
			return e.eval(fallback)
		case key.Text == e.in.Region:
			// Tables of machine images by region are common, and nothing here needs them.
			return newUnknown(line, FromAWS, path+"."+key.ShownText()), nil
		default:
			return nil, errorAt(line, "Fn::FindInMap: %.200q has no key %.80q", path, key.ShownText())
		}
	}
	return e.eval(place)
}

func (e *Evaluator) evalIf(line int, argument *Value) (*Value, error) {
	if err := checkArguments("Fn::If", line, argument, 3); err != nil {
		return nil, err
	}
	evalCondition := e.namedCondition
	if argument.Items[0].Kind == Map { // a rule has no names for conditions
		evalCondition = e.evalCondition
	}
	condition, err := evalCondition(argument.Items[0])
	if err != nil || condition.Kind == Unknown {
		return condition, err
	}
	return e.eval(chooseBranch(condition, argument.Items[1], argument.Items[2]))
}

func chooseBranch(condition, ifTrue, ifFalse *Value) *Value {
	if condition.Text == "true" {
		return ifTrue
	}
	return ifFalse
}

func (e *Evaluator) namedCondition(name *Value) (*Value, error) {
	if known, seen := e.conditions[name.Text]; known != nil {
		return known, nil
	} else if seen {
		return nil, errorAt(name.Line, "the condition %.80q depends on itself", name.Text)
	}
	expression := e.template.conditions[name.Text]
	if expression == nil {
		return nil, errorAt(name.Line, "the template has no condition %.80q", name.Text)
	}
	e.conditions[name.Text] = nil
	result, err := e.evalCondition(expression)
	if err != nil {
		delete(e.conditions, name.Text)
		return nil, err
	}
	e.conditions[name.Text] = result
	return result, nil
}

// evalCondition returns "true", "false" or an unknown value.
func (e *Evaluator) evalCondition(v *Value) (result *Value, err error) {
	if name := v.Get("Condition"); name == nil {
		result, err = e.eval(v)
	} else if e.depth >= maxDepth {
		err = tooDeep(v.Line)
	} else {
		e.depth++
		result, err = e.namedCondition(name)
		e.depth--
	}
	if err != nil {
		return nil, err
	}
	if result.Kind != Unknown && result.Text != "true" && result.Text != "false" {
		return nil, errorAt(v.Line, "this is not a condition: use Fn::Equals, Fn::Not, Fn::And, Fn::Or or Condition")
	}
	return result, e.countWork(v.Line, valueCost)
}

func (e *Evaluator) evalLogic(function string, line int, argument *Value) (*Value, error) {
	n, evalOperand := max(len(argument.Items), 1), e.evalCondition
	switch function {
	case "Fn::Equals":
		n, evalOperand = 2, e.eval
	case "Fn::Not":
		n = 1
	}
	if err := checkArguments(function, line, argument, n); err != nil {
		return nil, err
	}
	var operands []*Value
	for _, item := range argument.Items {
		operand, err := evalOperand(item)
		if err != nil {
			return nil, err
		}
		// One operand may decide, whatever the unknown ones are.
		if function == "Fn::And" && operand.Text == "false" || function == "Fn::Or" && operand.Text == "true" {
			return operand, nil
		}
		operands = append(operands, operand)
	}
	if u := unknownOf(line, operands...); u != nil {
		return u, nil
	}
	holds := function == "Fn::And" || function == "Fn::Not" && operands[0].Text == "false" || function == "Fn::Equals" && equalValues(operands[0], operands[1])
	return newScalar(line, strconv.FormatBool(holds)), nil
}

// resolveDynamic replaces each {{resolve:NAME}} in an evaluated value.
func (e *Evaluator) resolveDynamic(v *Value) (*Value, error) {
	const opening = "{{resolve:"
	if strings.Contains(v.Text, opening) {
		var parts []*Value
		for text := v.Text; ; {
			before, rest, opened := strings.Cut(text, opening)
			name, after, closed := strings.Cut(rest, "}}")
			if !opened || !closed {
				result, err := joinTexts(opening, v.Line, &Value{}, append(parts, newScalar(v.Line, text).secretIf(v.Secret)))
				if err != nil {
					return nil, err
				}
				return result, e.countWork(v.Line, len(result.Text))
			}
			parts, text = append(parts, newScalar(v.Line, before).secretIf(v.Secret), e.lookUpImport(newScalar(v.Line, name).secretIf(v.Secret))), after
		}
	}
	result := *v
	result.Items, result.Members = slices.Clone(v.Items), slices.Clone(v.Members)
	var err error
	for i := 0; i < len(v.Items) && err == nil; i++ {
		result.Items[i], err = e.resolveDynamic(v.Items[i])
	}
	for i := 0; i < len(v.Members) && err == nil; i++ {
		result.Members[i].Value, err = e.resolveDynamic(v.Members[i].Value)
	}
	return &result, err
}
