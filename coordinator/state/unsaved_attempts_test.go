// SPDX-License-Identifier: Apache-2.0

package state

import "testing"

func TestUnsavedAttempts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reports []checkpoint
		want    uint16
	}{
		"the first attempt saves":  {[]checkpoint{{attempt: 1, number: 1}, {attempt: 3, number: 2}}, 0},
		"the third is the first":   {[]checkpoint{{attempt: 3, number: 1}, {attempt: 4, number: 5}}, 2},
		"the numbers begin again":  {[]checkpoint{{attempt: 1, number: 4}, {attempt: 2, number: 1}, {attempt: 3, number: 2}}, 1},
		"several in the first one": {[]checkpoint{{attempt: 2, number: 7}}, 1},
	} {
		var v checkpoint
		for _, report := range c.reports {
			v = report.after(v)
		}
		before := &chunk{checkpoints: map[uint16]checkpoint{1: v}}
		after := &chunk{recs: make([]record, 2)}
		if err := after.readCheckpoints(before.snapshotCheckpoints()); err != nil {
			t.Fatal(err)
		}
		err := after.readUnsavedAttempts(before.snapshotUnsavedAttempts())
		if err != nil || after.checkpoints[1] != v || v.unsavedAttempts != c.want {
			t.Errorf("%s: %+v is read as %+v (%v), want %d unsaved attempts", name, v, after.checkpoints[1], err, c.want)
		}
		for _, damaged := range [][]uint32{{1}, {0, 1}, {1, 9}} {
			if after.readUnsavedAttempts(damaged) == nil {
				t.Errorf("%s: %v is accepted", name, damaged)
			}
		}
	}
}
