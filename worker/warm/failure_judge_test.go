// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/sharding"
)

// fragileModel raises for a batch with a bad record. If spoils is set, its process then raises for all batches.
type fragileModel struct {
	isBad  func(n int) bool
	spoils bool
	batch  uint64
	calls  int
}

// runProcess serves a session until that has ended or wants a new process.
func (m *fragileModel) runProcess(t *testing.T, s *Session) {
	t.Helper()
	isSpoilt := false
	for st := s.Status(); !st.Ended && !st.Spoilt; st = s.Status() {
		line := s.appendBatch(nil, ask{n: m.batch})
		if len(line) == 0 {
			s.SettleFailures()
			return
		}
		var batch struct {
			First   uint64
			Records []struct{ N int }
		}
		err := json.Unmarshal(line, &batch)
		if err != nil {
			t.Fatal(err)
		}
		m.calls++
		if isSpoilt || slices.ContainsFunc(batch.Records, func(r struct{ N int }) bool { return m.isBad(r.N) }) {
			isSpoilt, err = m.spoils, s.splitBatch(batch.First, "raised")
		} else {
			err = s.acceptAnswers(nil, &request{hasRows: true, first: batch.First, rows: make([]answer, len(batch.Records))})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyBadRecordsFail(t *testing.T) {
	t.Parallel()
	among := func(list ...int) func(int) bool { return func(n int) bool { return slices.Contains(list, n) } }
	all := func(int) bool { return true }
	for name, tc := range map[string]struct {
		records         int
		isBad           func(int) bool
		spoils, isRetry bool
		maxStarts       [2]int // with single records, and with batches
	}{
		"one spoils":            {records: 300, isBad: among(50), spoils: true, maxStarts: [2]int{2, 3}},
		"the first spoils":      {records: 8, isBad: among(0), spoils: true, maxStarts: [2]int{2, 3}},
		"one near the end":      {records: 300, isBad: among(298), spoils: true, maxStarts: [2]int{2, 3}},
		"neighbours spoil":      {records: 300, isBad: among(5, 6, 7, 8, 9), spoils: true, maxStarts: [2]int{6, 11}},
		"every tenth spoils":    {records: 200, isBad: func(n int) bool { return n%10 == 9 }, spoils: true, maxStarts: [2]int{21, 41}},
		"corrupt pairs":         {records: 300, isBad: func(n int) bool { return n%10 < 2 }, maxStarts: [2]int{1, 1}},
		"corrupt runs":          {records: 3000, isBad: func(n int) bool { return n%100 < 40 }, maxStarts: [2]int{2, 2}},
		"retry of corrupt ones": {records: 10, isBad: all, isRetry: true, maxStarts: [2]int{1, 1}},
		"all fail":              {records: 5000, isBad: all, maxStarts: [2]int{4, 4}},
	} {
		for i, batch := range []uint64{1, 64} {
			t.Run(fmt.Sprint(name, "/", batch), func(t *testing.T) {
				t.Parallel()
				f, model := &fakeRecords{}, fragileModel{isBad: tc.isBad, spoils: tc.spoils, batch: batch}
				q := NewQueue(f, []sharding.Run{{Count: uint64(tc.records)}}, 0, false)
				q.IsRetry = tc.isRetry
				var replacements Replacements
				for starts := 1; !q.IsComplete(); starts++ {
					if starts > tc.maxStarts[i] {
						t.Fatalf("start number %d", starts)
					}
					s := NewSession()
					s.Replacements, s.judge.largestAsk = &replacements, batch
					s.Begin(q)
					model.runProcess(t, s)
					s.Finish()
					q.TakeBack("", false)
				}
				seen := map[int]bool{}
				for _, outcome := range f.flushed {
					var n int
					if _, err := fmt.Sscan(outcome, &n); err != nil || seen[n] || strings.Contains(outcome, "failed") != tc.isBad(n) {
						t.Fatalf("outcome %q", outcome)
					}
					seen[n] = true
				}
				if len(seen) != tc.records || !tc.spoils && model.calls > tc.records+200 {
					t.Errorf("%d outcomes after %d calls", len(seen), model.calls)
				}
			})
		}
	}
}

func TestSlowSuccessDoesNotClearLaterFailures(t *testing.T) {
	t.Parallel()
	f, s := &fakeRecords{}, NewSession()
	s.Replacements = new(Replacements)
	s.Begin(NewQueue(f, []sharding.Run{{Count: 5}}, 0, false))
	p := connect(t, s)
	p.say(`{"next": 3}`)
	p.read()
	p.say(`{"done": [[1, null, "a"], [2, null, "b"], [0, {}]], "next": 1}`)
	p.read()
	wantFlushed(t, s, f, "1 failed: a", "0 {}")
	p.say(`{"done": [[3, {}]], "next": 1}`)
	p.read()
	wantFlushed(t, s, f, "1 failed: a", "0 {}", "3 {}", "2 failed: b")
}

func TestAnswersForLaterTasksDoNotPutOffTheTimeout(t *testing.T) {
	t.Parallel()
	var ids idList
	var wait longestWait
	first, second := &Queue{}, &Queue{}
	ids.add(first, sharding.Run{Count: 2})
	ids.add(second, sharding.Run{Count: 3})
	wait.update(&ids, time.Unix(1, 0))
	for _, step := range []struct{ id, at, want int64 }{{2, 2, 1}, {1, 3, 3}, {3, 4, 3}, {0, 5, 5}} {
		q, _ := ids.release(uint64(step.id))
		q.noteSurvival()
		if got := wait.update(&ids, time.Unix(step.at, 0)).Unix(); got != step.want {
			t.Errorf("%+v: waits since %d", step, got)
		}
	}
}

func TestFailuresAheadOfTheModelDoNotStopTheRecords(t *testing.T) {
	t.Parallel()
	f, s := &fakeRecords{}, NewSession()
	s.Replacements = new(Replacements)
	s.StagePart = func(context.Context, string, uint64) (rows.Receipt, error) { return rows.Receipt{}, nil }
	s.Begin(NewQueue(f, []sharding.Run{{Count: 100}}, 0, false))
	s.appendBatch(nil, ask{n: 2 * spoiltAfter})
	failEverySecond := func(from uint64) {
		for id := from; id < 2*spoiltAfter; id += 2 {
			if err := s.acceptAnswer(&answer{id: id, failure: []byte(`"raised"`)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	failEverySecond(1)
	if !s.mayHandOut() {
		t.Error("it gets no records, although those between the failures have not run")
	}
	failEverySecond(0)
	if !s.Status().Spoilt {
		t.Error("it is kept, although all have failed")
	}
	wantFlushed(t, s, f)
}
