// SPDX-License-Identifier: Apache-2.0

// Package growth bounds what one more file, step, output or earlier run costs. It has tests only, for Linux.
//
// Each test does the same with the real program in two git projects, one with N items and one with 10 N, and divides the
// difference of its counts by that of the items. So all that a command does once drops out. No time is measured, and the
// machine may be busy. `go test ./test/growth -v` prints all figures.
//
// The product has no counters that new code could miss. strace records the system calls, and the program is linked with a
// SHA-256 that prints how much it gets (BuildPrintingHashSizes in internal/testing/buildtest/hash_sizes.go). The calls of
// tasks do not count.
//
// Two things are not bounded, since they depend on the load: the calls on the journal, whose batches grow when the machine
// is busy, and calls that concern no file, such as polls.
package growth
