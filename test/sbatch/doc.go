// SPDX-License-Identifier: Apache-2.0

// Package sbatch runs batch scripts under a real Slurm and under Volley, and compares the files, logs, variables
// and final states. It needs Linux, root and Slurm's daemons.
//
// Each file in testdata is a txtar archive with the folder of one user. Its first part has the commands that submit
// the scripts, for `bash -e`. A line such as "# ends: COMPLETED FAILED" there lists the states in which the jobs end,
// unless all complete. Nothing else is expected: what Slurm does is right.
//
// All examples run on a laptop without Slurm, where `sbatch` is Volley. Those that are a single call of sbatch also
// run with `volley run`, and those named two-nodes-* on a cluster with two workers.
//
// Job ids and the names of hosts are replaced before the comparison. A file named *.env has variables, and
// variables_linux_test.go lists those that Volley leaves out.
//
//	go test ./test/sbatch -v -run TestScriptsEndAsUnderSlurm -args -examples 'array-*'
package sbatch
