// SPDX-License-Identifier: Apache-2.0

// Package awsstack creates, updates and deletes the AWS::Batch resources of a CloudFormation template, by
// calls of the AWS Batch API. Each target of a rule or schedule of EventBridge becomes a schedule or a receiver of
// Volley. Other resources are left out and listed.
//
// A stack owns resources by type and name. What it owns is stored with the coordinator, in an AwsRecord, with
// the values and outputs of its last apply. Neither that nor a resource gets a secret, except with [Stack.RevealSecrets].
//
// [Stack.Apply] takes a lock, and first rehearses all its calls on a connection that writes nothing, so that whatever
// would be refused stops it before its first change. There is no rollback: each resource is recorded before it is
// touched, and after any failure the next apply goes on from there.
//
// Unlike CloudFormation it repairs drift: a resource that has been deleted is created again, and a setting that has
// an effect gets the template's value back. What no template can say, such as the nodes of a pool, stays.
package awsstack
