// SPDX-License-Identifier: Apache-2.0

// Package top is the terminal view of a cluster: nodes, their devices, and the
// tasks that run, in the manner of nvitop and htop.
//
// [Run] draws until its user quits or its context ends; [Once] prints one table
// and returns. Both are given what the cluster says by a [Source], and know no
// connection themselves.
//
// # Time and order
//
// There is at most one question to the source on its way. The next is asked an
// interval after the answer to the one before, so that a slow coordinator is not
// asked faster than it answers; a question that has no answer in [QueryTimeout]
// is given up. While there are no answers the last frame stays, with a line that
// says since when: numbers that look alive and are not would be worse than none.
//
// # Size
//
// The view is a Bubble Tea model: messages in, frames out, no terminal in the
// tests. What an answer means for the screen (totals, order, filter) is worked
// out once for each answer or key; a frame looks only at the rows that are on
// it, so that it costs the same for ten nodes and for a thousand with eight
// devices each. To answer for that cluster costs the leading coordinator 20 ms of CPU
// time (go test ./coordinator/api -bench Refresh).
//
// Rows are told apart by what they are, not by where they are: the cursor stays
// on its device while others are sorted around it.
//
// Names, reasons and models come from others and go through render.Clean before
// they are drawn.
package top
