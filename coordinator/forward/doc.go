// SPDX-License-Identifier: Apache-2.0

// Package forward makes several coordinators answer as one: a follower forwards
// the calls that it receives to the leader.
//
// It is a pair of gRPC interceptors, placed after authentication and before the
// services. On the leader they do nothing. On a follower they repeat the call to
// the leader with the caller's deadline, cancellation and metadata, and pass back
// its response, headers and trailers. Credentials are not forwarded:
// Config.Identity vouches for the caller.
//
// # When the leader changes
//
// Without a leader, a call waits for Config.Wait and then fails with UNAVAILABLE,
// naming the coordinators that were tried. A call is sent only on a ready
// connection, so an unreachable leader has done nothing and the next one can be
// tried. The same holds if a coordinator answers that it does not lead
// (NotLeader.untouched). If the leader or the connection is lost after the call
// was sent, the outcome is unknown. Idempotent calls (internal/cluster/idempotency) are
// then retried. Other calls fail with UNAVAILABLE, and so do streams that have
// already delivered a response.
//
// # No loops
//
// A forwarded call is marked and never forwarded again. Otherwise two coordinators
// that disagree about the leader would send it back and forth.
//
// Calls marked with [Here] are served by the coordinator that receives them. That
// is how coordinators ask each other for their own status and blobs.
package forward
