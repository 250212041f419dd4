// SPDX-License-Identifier: Apache-2.0

// Package awsbatch speaks the protocols of AWS Batch, CloudWatch Logs and STS.
//
// It stores nothing and decides nothing. Each operation is translated into calls of the public gRPC API,
// so ownership, quotas, the audit log and forwarding to the leader apply as for any other client.
// [Service] has the operations and works over any connection; the command line uses it too.
// [RuleRunner] makes the same jobs and descriptions for the rules of EventBridge.
//
// [Endpoint] serves them over HTTP. For each request it asks the leader for the key and the settings,
// which costs no wait for the engine, verifies the signature, and makes all calls on behalf of that key.
// One Service is shared by all keys, so a cache must not decide who may read something.
//
// Clients poll DescribeJobs, so it is built for speed: jobReader makes one call for all ids, jobTemplate caches
// as JSON what never changes of a job, jobView says what AWS would say of it, and jobWriter appends the bytes.
// Nothing of what that call returns may be kept beyond the request: the coordinator reuses its memory.
//
// What a client has sent and Volley has no use for, such as subnets, is kept as JSON with the native
// object, because clients compare what they read with what they wrote. Where a native setting exists, it
// is the truth. memberRules says which members have no effect, and the user is warned of those.
//
// All types are safe for concurrent use.
package awsbatch
