// SPDX-License-Identifier: Apache-2.0

package taskdisk

import "testing"

func TestBlame(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		evidence  evidence
		hasFiller bool
		want      Blame
	}{
		"runaway":                   {evidence{own: 90, ofJob: 90, tasksOfJob: 1}, true, Itself},
		"one of eight runaways":     {evidence{own: 10, ofJob: 96, tasksOfJob: 8}, true, Itself},
		"sibling of a runaway":      {evidence{own: 1, ofJob: 96, tasksOfJob: 8}, true, OtherTask},
		"rank beside a runaway":     {evidence{own: 1, ofJob: 96, tasksOfJob: 8, isRank: true}, true, Itself},
		"neighbour of a runaway":    {evidence{own: 10, ofJob: 10, tasksOfJob: 1, written: 500, sharesDir: true}, true, OtherTask},
		"writes somewhere else":     {evidence{tasksOfJob: 1, written: 90}, false, PerhapsItself},
		"works in a shared folder":  {evidence{tasksOfJob: 1, sharesDir: true}, false, PerhapsItself},
		"filled by another program": {evidence{own: 10, ofJob: 10, tasksOfJob: 1, written: 10}, false, Unknown},
	} {
		tc.evidence.lost = 100
		if got := tc.evidence.decideBlame(tc.hasFiller); got != tc.want {
			t.Errorf("%s: blame %d, want %d", name, got, tc.want)
		}
	}
}

func TestExcuses(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		blame   Blame
		attempt uint32
		allowed int32
		want    bool
	}{
		{Nobody, 1, 0, false},
		{Itself, 1, 3, false},
		{PerhapsItself, 1, 3, false},
		{OtherTask, 50, 0, true},
		{Unknown, 2, 0, true},
		{Unknown, 3, 0, false},
		{Unknown, 4, 3, true},
		{Unknown, 5, 3, false},
	} {
		if got := tc.blame.Excuses(tc.attempt, tc.allowed); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}
