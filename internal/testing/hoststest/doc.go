// SPDX-License-Identifier: Apache-2.0

// Package hoststest starts a real sshd with the hosts gpu1 and gpu2, or a real Slurm with two nodes of two
// CPUs, for one test. Neither reads the configuration of the machine or its user.
package hoststest
