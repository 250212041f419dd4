// SPDX-License-Identifier: Apache-2.0

// Package coordinator assembles a coordinator: journal, engine, worker sessions
// and the API, behind one gRPC server.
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
// address, asks for admission until it gets it (admission.go).
//
// API callers and the other coordinators' journals share one port. With Config.TLS
// they are told apart by ALPN and identified by their certificates (package auth).
// Without TLS, on loopback, a journal sends the token first.
//
// # Unauthenticated callers
//
// Callers without a certificate get a bounded number of connections, each limited
// in time and bytes, and may call Join. Unfinished handshakes are bounded as well
// (connlimit.go). A call is refused before its message is read. Every decoder of
// network input has a fuzz target: the first line without TLS (FuzzKnock), TLS and
// HTTP/2 (FuzzPort, against a running server), messages of calls and sessions
// (FuzzCall, FuzzSession); in package auth forwarded callers and join requests
// (FuzzHandedOn, FuzzJoin); in internal/cluster/pki identities, tokens and certificates
// (FuzzParseURI, FuzzParseToken, FuzzParseRequest, FuzzDecode); in package journal
// the hello, records and backups (FuzzReadHello, FuzzDecodeLog, FuzzVerifyBackup);
// in internal/cluster/gossip packets, streams and member metadata (FuzzSniffer, FuzzMeta,
// FuzzMessage). Their seeds run with every test, and TestHostileBytes and
// TestHostileCalls send seeded noise. `make fuzz` fuzzes further, and
// VOLLEY_HOSTILE_ROUNDS=100 makes the tests send more.
//
// # HTTP
//
// Config.HTTP serves the metrics and package awsbatch on a port of their own, on any
// address, since each request to the latter is signed (FuzzSignature there).
//
// # Gossip
//
// With Config.Gossip the coordinator joins the cluster's gossip as soon as it has
// keys, from its directory or from the state. Gossip only triggers probes of
// workers over their sessions, and suggests addresses of coordinators, which are
// verified. Nothing else depends on it. See gossiper.
//
// The gossip keys are in the journal, so the next leader knows how far a rotation
// has come. Workers get the keys when they join, at the start of each session, and
// when the keys change, unless their certificate is revoked.
//
// # Closing
//
// Close ends watches and sessions, stops the gRPC servers and the engine, leaves
// gossip and closes the journal. Workers keep running and reconnect.
package coordinator
