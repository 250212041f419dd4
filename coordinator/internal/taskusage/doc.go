// SPDX-License-Identifier: Apache-2.0

// Package taskusage remembers the CPU, memory and GPU use of attempts over time, from the samples that workers
// send anyway. It runs beside the engine, and adds nothing to the dispatch of tasks.
//
// It survives a clean stop, but is not replicated.
// All of it takes at most about 13 MiB: a long attempt has coarser samples, and the
// attempts that ended first are forgotten. A Recorder is safe for concurrent use.
package taskusage
