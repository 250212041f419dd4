// SPDX-License-Identifier: Apache-2.0

// Package doctor finds present and impending problems of a data directory, its machine, and a
// running cluster.
//
// # Contract
//
// It never changes anything: nothing is repaired, created, truncated, renamed or locked against
// writers for longer than it is read. It writes only an unnamed temporary file, to measure sync
// latency, which disappears when it is closed. On a machine with GPUs it runs a query of nvidia-smi.
//
// Every check produces a [Finding], even if it passes, so that a passed check can be told from a
// skipped one. Warnings and failures have a remedy. Fail means that a server would refuse to start,
// or that data or security are at risk now. Warn means that something works but needs attention.
// Each warning has a kind of package finding.
//
// What is wrong with a cluster is decided by package health. Most of its problems are warnings here, however severe
// (levelOfKind in problems.go).
//
// In a directory that a process has open, files that are being written are skipped, because a write
// in progress looks like damage.
//
// Checks block until they have read all files. They check ctx between files.
package doctor
