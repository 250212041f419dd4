// SPDX-License-Identifier: Apache-2.0

// Command heat simulates heat diffusion along a rod. Each rank of a multi-node job computes one piece,
// and all ranks checkpoint together. If a machine is lost, the job resumes elsewhere, even with a
// different number of ranks, and reaches the same result.
package main
