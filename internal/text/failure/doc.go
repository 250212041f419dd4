// SPDX-License-Identifier: Apache-2.0

// Package failure words failures for people. It does no I/O, so that commands, messages and the console say the same.
//
// A cause (volleyv1.Cause) comes from the coordinator, which stores no output. If its OutputUnread is set, whoever shows
// it reads the example's log and calls AddOutput. A message then has the Headline, followed by the CauseFacts; a list has the
// CauseLine. OfJob and OfStep also give a cause where the coordinator has sent none.
//
// LastLines groups all failed tasks of a job by their reason and the last line of their output. The errors of ranks
// are not ordered by their number, but by which has caused the others (OrderRankErrors in ranks.go).
package failure
