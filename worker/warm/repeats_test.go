// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/sharding"
)

func TestSparedRecordsDoNotRunAgain(t *testing.T) {
	t.Parallel()
	spare := func([]Held, ...string) bool { return true }
	for name, tc := range map[string]struct {
		newProcess, halves Sparer
		batch              uint64
		calls, failed      int
	}{
		"no new process": {newProcess: spare, batch: 1, calls: 8, failed: 5},
		"no halves":      {halves: spare, batch: 2, calls: 4, failed: 6},
	} {
		f := &fakeRecords{}
		model := fragileModel{isBad: func(n int) bool { return n >= 3 }, batch: tc.batch}
		q := NewQueue(f, []sharding.Run{{Count: 8}}, 0, false)
		var replacements Replacements
		for !q.IsComplete() {
			s := NewSession()
			s.Replacements = &replacements
			s.SpareNewProcess = tc.newProcess
			s.SpareHalves = tc.halves
			s.Begin(q)
			model.runProcess(t, s)
			s.Finish()
			q.TakeBack("", false)
		}
		if model.calls != tc.calls || strings.Count(strings.Join(f.flushed, " "), "failed") != tc.failed {
			t.Errorf("%s: %d calls gave %q", name, model.calls, f.flushed)
		}
	}
}

func TestHeldRecordsAreKnownWhileRowsAreWithheld(t *testing.T) {
	t.Parallel()
	f := &fakeRecords{}
	q := NewQueue(f, []sharding.Run{{Count: 8}}, 0, false)
	s := NewSession()
	s.Begin(q)
	q.withhold()
	s.appendBatch(nil, ask{n: 2})
	if held := s.ListHeld(); len(held) != 1 || held[0].Records != Records(f) {
		t.Errorf("held: %+v", held)
	}
}
