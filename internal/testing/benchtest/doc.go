// SPDX-License-Identifier: Apache-2.0

// Package benchtest makes the inputs of benchmarks small under -short, which is how `make
// bench-once` checks that each of them still runs.
//
// The name of a benchmark should hold the size that it ran with, so that nobody compares a
// figure of a short run with the baseline.
package benchtest
