// SPDX-License-Identifier: Apache-2.0

// Package awsstack creates, updates and deletes the AWS::Batch resources of a CloudFormation template, by
// calls of the AWS Batch API. Other resources are left out and listed.
//
// A stack owns resources by type and name. What it owns is stored with the coordinator, in an AwsRecord
// that has no values of parameters, but those of the outputs that it exports to other stacks.
//
// [Stack.Apply] first goes through the whole template without changing anything, so that a missing value, a name
// that is taken or a change of an export that another stack imports stops it before its first change. There is
// no rollback: each resource is recorded before it is touched, and after any failure the next apply goes on from
// there. Nothing keeps two applies of one stack apart, so do not run them at the same time.
//
// As in CloudFormation, a resource whose part of the template is unchanged is left alone, with
// what has been set on it since. Unlike there, one that has been deleted is created again.
package awsstack
