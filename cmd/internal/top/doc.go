// SPDX-License-Identifier: Apache-2.0

// Package top is the terminal view of a cluster: nodes, their devices, and the
// tasks that run, in the manner of nvitop and htop.
//
// # Time and order
//
// At most one query is in flight. The next starts an interval after the previous reply, so that a
// slow coordinator is not overloaded. A query times out after [QueryTimeout]. While there are no
// replies the last frame stays, with a line that shows its age, because stale numbers that look
// live would mislead.
//
// # Size
//
// Totals, order and filter are computed once per reply or key press; a frame looks only at the rows
// that are on it, so that it costs the same for ten nodes and for a thousand with eight devices
// each.
//
// Rows are identified by their node or device, not by position: the cursor stays on its device
// while others are sorted around it.
//
// Names, reasons and models come from others and go through render.Clean before
// they are drawn.
package top
