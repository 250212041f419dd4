// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"slices"
	"testing"
)

func TestExtendedLayoutHasEmptyTasks(t *testing.T) {
	t.Parallel()
	added := []Run{{}, {First: 7, Count: 3}, {}, {}, {First: 2, Count: 5}, {}}
	l := OneRecordEach(2).Extended(slices.Values(added))
	if l.Tasks() != 8 || l.Records() != 10 {
		t.Fatalf("%d tasks with %d records", l.Tasks(), l.Records())
	}
	for i, want := range added {
		task := uint64(2 + i)
		positions := l.Positions(task, 1)
		got := l.AppendRecords(nil, positions)
		if want.Count == 0 && len(got) == 0 {
			continue
		}
		if !slices.Equal(got, []Run{want}) || l.TaskAt(positions.First) != task {
			t.Errorf("task %d has %v, want %v", task, got, want)
		}
	}
}

func TestGrownBitmapKeepsItsMembers(t *testing.T) {
	t.Parallel()
	b := NewBitmap(70).Complement()
	b.Grow(200)
	b.Add(Run{First: 199, Count: 1})
	if got := slices.Collect(b.Runs()); !slices.Equal(got, []Run{{Count: 70}, {First: 199, Count: 1}}) {
		t.Errorf("got %v", got)
	}
}
