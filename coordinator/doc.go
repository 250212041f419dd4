// SPDX-License-Identifier: Apache-2.0

// Package coordinator assembles a coordinator: journal, engine, worker sessions
// and the API, behind one gRPC server. When it is closed, workers keep running
// and reconnect.
//
// # Standalone
//
// Open returns when the server leads and serves. It listens on loopback addresses
// and unix sockets only, because its token is sent in the clear, and refuses
// callers without the token.
//
// # One of several
//
// With Config.Cluster, Open returns when the server serves, whoever leads. Calls
// are forwarded to the leader (package forward), workers are redirected there, and
// a job's files are stored on a majority before its submit is answered. On a loss
// of leadership, sessions and watches end and the journal is reopened in this
// process; the listener stays open. A coordinator that joins, or has a new
// address, asks for admission until it gets it.
//
// API callers and the other coordinators' journals share one port. With Config.TLS
// they are told apart by ALPN and identified by their certificates (package auth).
// Without TLS, on loopback, a journal sends the token first.
//
// # Unauthenticated callers
//
// Callers without a certificate get a bounded number of connections, each limited in time
// and bytes, and may call Join. Unfinished handshakes are bounded as well. A call is
// refused before its message is read. Every decoder of network input has a fuzz target.
// TestHostileBytes and TestHostileCalls send seeded noise, and more of it with
// VOLLEY_HOSTILE_ROUNDS=100.
//
// # HTTP
//
// Config.HTTP serves the metrics and package awsbatch on a port of their own, on any
// address, since each request to the latter is signed.
//
// # Gossip
//
// With Config.Gossip the coordinator joins the cluster's gossip as soon as it has
// keys, from its directory or from the state. Gossip only triggers probes of
// workers over their sessions, and suggests addresses of coordinators, which are
// verified. Nothing else depends on it.
//
// The gossip keys are in the journal, so the next leader knows how far a rotation
// has come. Workers get the keys when they join, at the start of each session, and
// when the keys change, unless their certificate is revoked.
package coordinator
