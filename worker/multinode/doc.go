// SPDX-License-Identifier: Apache-2.0

// Package multinode describes the ranks of a multi-node job on a worker: which of them run here
// ([Layout]), the variables and the hosts file from which torchrun, MPI and programs written for Slurm or
// AWS Batch learn their place ([Rank]), the rendezvous port, and what the next agent needs to adopt them
// ([Store]). The agent decides when ranks start.
//
// The API and the journal call an attempt of a multi-node job a gang. Nothing here blocks except on the
// disk, nothing is synced, and all values are safe for concurrent use.
package multinode
