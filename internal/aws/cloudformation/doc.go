// SPDX-License-Identifier: Apache-2.0

// Package cloudformation reads templates of AWS CloudFormation and evaluates their functions. It creates nothing.
//
// Evaluation is lazy, so that a caller who wants a few resources needs values only for those. What has
// no value, such as a parameter without a default or the ARN of a role, is not an error: it evaluates to
// a [Value] of kind [Unknown] that lists what is [Missing], and the caller decides whether that matters.
//
// As in CloudFormation, every scalar is text until a property gives it a type. The constraints of a parameter
// are checked if it is given, and Rules by [CheckRules]. Macros are not run.
//
// Whatever a function makes of a parameter with NoEcho is a [Value.Secret], and no error quotes it. A choice that depends
// on a secret, by Fn::If or Fn::FindInMap, is none.
//
// Size, nesting and the work of an [Evaluator] are bounded, whatever aliases and functions a template has.
// Errors are of type [*Error]. A [Template] is safe for concurrent use; an Evaluator is not.
//
// YAML is read with go.yaml.in/yaml and not with the library of job files, which misreads forms that are
// common in templates: a tag without a value (!GetAZs), and {Fn::GetAtt: [a, b]}.
package cloudformation
