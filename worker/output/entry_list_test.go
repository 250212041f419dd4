// SPDX-License-Identifier: Apache-2.0

package output

import "testing"

func TestEntriesAreFoundAcrossBlocks(t *testing.T) {
	t.Parallel()
	const count = 2*entriesPerBlock + 3
	var j jobIndex
	for i := range uint32(count) {
		j.add(entry{index: uint64(i * 7 % count), attempt: 1, segment: i})
		earlier := i / 2
		if e, _, ok := j.find(uint64(earlier*7%count), 1); !ok || e.segment != earlier {
			t.Fatalf("after %d entries, entry %d is %+v, %t", i+1, earlier, e, ok)
		}
	}
}
