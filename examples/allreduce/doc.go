// SPDX-License-Identifier: Apache-2.0

// Command allreduce adds up vectors in a ring: the collective that data-parallel
// training waits for, in plain Go, without MPI. It is the example of a
// multi-node job.
//
// Every rank listens on a port of its own, registers it with rank 0 (MASTER_ADDR, MASTER_PORT), and
// gets its neighbour's address back. Then each sends to its right and receives from its left, in 2(n-1)
// steps: n-1 that add up a part of the vector for each rank, n-1 that hand the sums round.
//
// A step that takes longer than --patience fails the rank, and with it the job:
// nothing waits for ever for a rank that is gone.
package main
