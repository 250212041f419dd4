// SPDX-License-Identifier: Apache-2.0

// Package peer is how the workers of a cluster serve each other (PeerService): a rank of a multi-node
// job runs programs beside the ranks of other nodes, and a restore gets blocks of checkpoints from
// the caches of other workers, and a node copies an unpacked container image (PeerImageService).
//
// # Who may call
//
// With certificates, both ends must be workers of the same cluster whose certificates are not revoked. No
// call is made or served before the coordinator has sent the list of revocations, and a revocation ends
// running calls in both directions. Without certificates, the workers of one machine reach each other
// through unix sockets that only their user can open, and exchange no blocks.
//
// To run a program the caller also needs the secret of the attempt, which [Config.FindRank] checks.
// To get a block it needs its SHA-256, and for an image its id. Blocks are checked against their SHA-256;
// for an image the caller trusts the worker that the coordinator has named.
//
// # Programs
//
// A program runs as a part of its rank. It ends with that rank, with its caller, and with either worker.
// Output is not buffered, so a slow reader slows the program. Up to rsh.Window bytes of input are
// buffered, so that signals do not wait behind input that the program does not read.
//
// A [Shell] runs such a program for the job's owner. It comes through the coordinator, and needs no Server.
//
// # Concurrency
//
// All methods of [Server] may be called by any goroutine. A nil Server is that of a worker with
// --peer off.
package peer
