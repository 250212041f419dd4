// SPDX-License-Identifier: Apache-2.0

// Package awsbatch speaks the protocols of AWS Batch, CloudWatch Logs and STS.
//
// It stores nothing and decides nothing. Each operation is translated into calls of the public gRPC API,
// so ownership, quotas, the audit log and forwarding to the leader apply as for any other client.
// [Service] has the operations and works over any connection; the command line uses it too.
//
// What a client has sent and Volley has no use for, such as subnets, is kept as JSON with the native
// object, because clients compare what they read with what they wrote. Where a native setting exists, it
// is the truth.
//
// All types are safe for concurrent use.
package awsbatch
