// SPDX-License-Identifier: Apache-2.0

// Package sharesim simulates days of a cluster that many users share, and measures how long they wait
// and how evenly they are served. The state and the scheduler are the real ones. There is no journal,
// no network and no fault; package sim has those. The same options give the same run.
//
// # Workload
//
// 16 nodes have 32 CPUs, and 4 more have 8 GPUs. Users submit the four kinds of JobKind, four of five
// by day, with as much work as the cluster could do in 95 % of the time. It begins empty at midnight.
//
// Seeds move what is used by several points, since it depends on how much comes on the last day. So
// orders are to be compared on the same seeds.
//
// # Figures
//
// CPUs and GPUs are measured apart: a user whose sweep runs may still wait for a GPU.
//
//   - A wait is a time in which a user has work and nothing running. Each user has the mean of their
//     waits, and the figures are the median and the 95th percentile of the users. A job that starts at once
//     does not count, except in the figures "with zeros", which are what a cluster would show.
//   - Small is the 95th percentile of the time from the submit of a small job to its first start. A user's
//     jobs go by age, so it is mostly the time behind their own sweeps; "first" leaves those jobs out.
//   - Whole node is the longest that such a job was its user's oldest waiting one, and started nothing.
//   - Jain's index is over the part that each user had of what was due: at each moment an equal share
//     among the users with work, or what the user wanted if that was less. More does not make up for less.
//   - Used is the part of all CPU time on the nodes without GPUs, and of all GPU time, that did work
//     which was not lost.
//
// # The median wait
//
// About half of the users have only waits of seconds for CPUs and a few for a GPU. The median lies at the edge of that
// half, and moves by 20 s with any change. Two kinds of wait make it: a whole node takes about 15 minutes to empty, and
// when all 32 GPUs are busy, one comes free only about every six minutes. The small jobs that wait for it are at the head
// of the line already. To shorten either by much, room would have to stay idle or tasks be preempted.
package sharesim
