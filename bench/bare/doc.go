// SPDX-License-Identifier: Apache-2.0

// Package bare is what others are measured against where processes are
// started: the leanest loop that Go's standard library allows, and the
// smallest program.
//
// [Loop] does what no runner can do without: it forks, executes and waits, in
// as many threads as there are to be processes at once. It records nothing,
// captures nothing and kills nothing, so its rate is the ceiling of a runner
// that starts processes in the same way; worker/vfork is leaner. It leaves
// GOMAXPROCS as it is: with one more than it has threads, it is some 13 % faster
// on two CPUs.
//
// A dynamic program spends most of its life in exec and in its linker, in which
// no runner has a part. [WriteExit] writes one that has neither, so that what a
// runner itself takes shows.
package bare
