// SPDX-License-Identifier: Apache-2.0

//go:build !race

package gossip

func manyMembers(n int) int { return n }
