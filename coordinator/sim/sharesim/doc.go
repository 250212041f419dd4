// SPDX-License-Identifier: Apache-2.0

// Package sharesim simulates days of a cluster that many users share, and measures how long they wait
// and how evenly they are served. The state and the scheduler are the real ones. There is no journal,
// no network and no fault; package sim has those. The same options give the same run.
//
// Options.Observe sees every submit, start, end and preemption, with the state at that moment.
//
// # Workload
//
// 16 nodes have 32 CPUs, and 4 more have 8 GPUs. Users submit the four kinds of JobKind, four of five
// by day, with as much work as the cluster could do in 95 % of the time. It begins empty at midnight.
//
// # Figures
//
// CPUs and GPUs are measured apart: a user whose sweep runs may still wait for a GPU.
//
//   - A wait is a time in which a user has work and nothing running. A job that starts at once is a wait
//     of zero; a task that follows another of the user's at once is none. Each user has the mean of
//     their waits, and the figures are the median and the 95th percentile of the users.
//   - Small is the 95th percentile of the time from the submit of a small job to its first start.
//   - Jain's index is over the part that each user had of what was due: at each moment an equal share
//     among the users with work, or what the user wanted if that was less. More does not make up for less.
//   - Used is the part of all CPU time on the nodes without GPUs, and of all GPU time, that did work
//     which was not lost.
package sharesim
