// SPDX-License-Identifier: Apache-2.0

// Package gossiptest is an in-memory network for gossip, with seeded packet
// loss, delay and partitions. It works in a synctest bubble, where five hundred
// members cost only CPU time and no waiting.
//
// A Network has one Transport per member. Loss, delay and partitions can be
// changed at any time and apply to what is sent afterwards; streams across a
// new partition are closed. Packets that a member does not read in time are
// dropped, as by a kernel. Which packets are lost depends on the seed and on
// the order of sends, which the scheduler decides, so two runs are similar but
// not identical.
//
// Only DialTimeout blocks: across a partition, for its whole timeout.
package gossiptest
