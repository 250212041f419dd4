// SPDX-License-Identifier: Apache-2.0

//go:build race

package gossip

// manyMembers is fewer with the race detector, which takes ten times as long.
func manyMembers(n int) int { return max(n/5, 20) }
