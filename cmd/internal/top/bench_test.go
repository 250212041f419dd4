// SPDX-License-Identifier: Apache-2.0

package top

import "testing"

// BenchmarkAnswer is what a second costs in a cluster of 1000 nodes with eight
// devices and tasks each: the answer taken apart, filtered, sorted by load, drawn.
func BenchmarkAnswer(b *testing.B) {
	s := large(1000)
	u := start(b, s, 160, 50, Options{Color: true})
	u.press("v", "s")
	b.ReportAllocs()
	for b.Loop() {
		u.m.Update(queryResult{snapshot: s, at: begin})
		_ = u.m.View()
	}
}
