// SPDX-License-Identifier: Apache-2.0

// Package multinode is what a worker knows and tells of the ranks of a multi-node job: which are
// here ([Layout]), the variables and the file of hosts from which torchrun, MPI and programs for Slurm
// and AWS Batch learn their place ([Rank]), the port at which they meet, and what the next worker
// process needs to take them over ([Store]). When ranks start is the agent's business.
//
// The API and the journal call an attempt of a multi-node job a multi-node job. Nothing here blocks but on the
// disk, nothing is synced, and all values may be used by several goroutines.
package multinode
