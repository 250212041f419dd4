// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package runner

// orphans is empty here: the system reparents orphans to init.
type orphans struct{}

func adoptOrphans() *orphans { return nil }

func (*orphans) begin(*Task)    {}
func (*orphans) end(*Task) bool { return true }
func (*orphans) retryEnd()      {}
func (*orphans) close()         {}

func (*orphans) leftBy(int) []int { return nil }
