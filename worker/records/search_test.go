// SPDX-License-Identifier: Apache-2.0

package records

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/sharding"
)

// program is what a process does with its records.
type program struct {
	row       string   // written for each record, whose offset replaces #; empty: none
	bad       []uint64 // it fails at these
	passes    []uint64 // it writes no row for these
	failsLast bool     // it fails after the last record
	hasResult bool
}

// search runs p on all records. It returns the offsets of its processes, such as "0-7 3 4-7".
func (f *fixture) search(s *Search, p program) (Verdict, string) {
	f.t.Helper()
	var processes []string
	s.Tracker = f.tracker
	s.Run = func(offsets []sharding.Run) Outcome {
		var names []string
		for _, r := range offsets {
			if r.Count == 1 {
				names = append(names, fmt.Sprint(r.First))
			} else {
				names = append(names, fmt.Sprintf("%d-%d", r.First, r.End()-1))
			}
		}
		processes = append(processes, strings.Join(names, ","))
		c := f.start(Process{Offsets: offsets, DistrustOrder: s.DistrustsOrder()})
		out := Outcome{Message: "crash", HasResult: p.hasResult}
		var text strings.Builder
		for i := range All(offsets) {
			if slices.Contains(p.bad, i) {
				out.Ending = Failed
				break
			}
			if !slices.Contains(p.passes, i) {
				text.WriteString(strings.ReplaceAll(p.row, "#", fmt.Sprint(i)) + "\n")
			}
		}
		if p.failsLast {
			out.Ending = Failed
		}
		f.write(text.String())
		out.Summary = c.End(out.Ending, true)
		return out
	}
	verdict, err := s.Do(nil)
	if err != nil {
		f.t.Fatal(err)
	}
	return verdict, strings.Join(processes, " ")
}

func TestSearch(t *testing.T) {
	t.Parallel()
	const keyed, plain = `{"id":#}`, `{"v":#}`
	for _, tc := range []struct {
		name      string
		task      Task
		program   program
		skip      bool
		undivided bool // a result of its own ends the search
		verdict   Verdict
		processes string
		records   string // a letter each: done, failed, unanswered
	}{
		{name: "all well", processes: "0-7", records: "dddddddd"},
		{name: "nothing left", task: Task{Done: []sharding.Run{{Count: 8}}}, records: "--------"},
		{name: "some left", task: Task{Done: []sharding.Run{{First: 1, Count: 5}}}, processes: "0,6-7", records: "d-----dd"},
		{name: "keyed rows", program: program{row: keyed, bad: []uint64{3}}, processes: "0-7 3 4-7", records: "dddfdddd"},
		{name: "rows in order", program: program{row: plain, bad: []uint64{3, 4}}, processes: "0-7 3 4-7 4 7 5-6", records: "dddffddd"},
		{name: "a missing row", program: program{row: keyed, passes: []uint64{2}}, processes: "0-7", records: "dddddddd"},
		{name: "a missing row with onError", program: program{row: keyed, passes: []uint64{2}}, skip: true, processes: "0-7", records: "ddfddddd"},
		{name: "rows in order, shifted", program: program{row: plain, passes: []uint64{1}, bad: []uint64{3}}, skip: true, processes: "0-7 2 3-7 3 4-7 0-1", records: "ffdfdddd"},
		{name: "an undivided result", program: program{hasResult: true, bad: []uint64{5}}, undivided: true, verdict: AsLastProcess, processes: "0-7", records: "--------"},
		{name: "no rows", program: program{bad: []uint64{5}}, processes: "0-7 0 1-3 4-7 4-5 4 5 6-7", records: "dddddfdd"},
		{name: "two rows for each record", program: program{row: plain + "\n" + plain, bad: []uint64{1}}, processes: "0-7 2 3-7 0-1 0 1", records: "dfdddddd"},
		{name: "bad neighbours in front", program: program{bad: []uint64{0, 1, 2}}, processes: "0-7 0 1-7 1 7 2-6 2-3 2 3 4-6", records: "fffddddd"},
		{name: "broken", program: program{failsLast: true}, skip: true, verdict: Broken, processes: "0-7 0 1-7 1 7", records: "--------"},
		{name: "failure after all rows", program: program{row: keyed, failsLast: true}, verdict: AsLastProcess, processes: "0-7", records: "ddddddd-"},
		{name: "whole", task: Task{Whole: true}, program: program{row: keyed, bad: []uint64{3}}, verdict: AsLastProcess, processes: "0-7", records: "--------"},
		{name: "own result", program: program{hasResult: true}, processes: "0-7", records: "dddddddd"},
		{name: "own results of parts", program: program{hasResult: true, bad: []uint64{0}}, processes: "0-7 0 1-7", records: "f-------"},
		{name: "own results and skip", program: program{hasResult: true, bad: []uint64{1}}, skip: true, processes: "0-7 0 1-3 1 2-3 4-7 0,2-7", records: "dfdddddd"},
		{name: "own result of the rest", task: Task{Done: []sharding.Run{{Count: 5}}}, program: program{hasResult: true}, processes: "5-7 0-7", records: "-----ddd"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, numbered(8), tc.task)
			verdict, processes := f.search(&Search{
				OneResult: true, RowsRequired: tc.skip, MayLeaveOut: func() bool { return tc.skip },
				MayDivide: func(out *Outcome) bool { return !tc.undivided || !out.HasResult },
			}, tc.program)
			f.tracker.Close()
			var records strings.Builder
			for i, word := range strings.Fields(strings.ReplaceAll(f.show(8), noRow, "missing")) {
				records.WriteString(map[byte]string{'o': "d", '{': "d", '!': "f", '-': "-"}[word[0]])
				if word[0] == '{' && !strings.HasSuffix(word, fmt.Sprintf(":%d}", i)) {
					t.Errorf("record %d has the row %s", i, word)
				}
			}
			if verdict != tc.verdict || processes != tc.processes || records.String() != tc.records {
				t.Errorf("verdict %d, processes %q, records %s; want %d, %q, %s", verdict, processes, &records, tc.verdict, tc.processes, tc.records)
			}
		})
	}
}

// TestSearchFindsAnyBadRecords tries all sets of bad records among five.
func TestSearchFindsAnyBadRecords(t *testing.T) {
	t.Parallel()
	for _, row := range []string{"", `{"id":#}`, `{"v":#}`} {
		for mask := range 1 << 5 {
			p := program{row: row}
			for i := range uint64(5) {
				if mask>>i&1 == 1 {
					p.bad = append(p.bad, i)
				}
			}
			f := newFixture(t, numbered(5), Task{})
			verdict, processes := f.search(&Search{}, p)
			f.tracker.Close()
			if verdict == Broken && len(p.bad) >= BrokenAfter && f.done.Empty() {
				continue
			}
			if verdict != Answered || !slices.Equal(slices.Collect(f.failed.All()), p.bad) || int(f.done.Len()) != 5-len(p.bad) {
				t.Errorf("%+v: verdict %d after %s: %s", p, verdict, processes, f.show(5))
			}
		}
	}
}

func TestSearchSparesHalvesOnlyWithoutAFileOfRows(t *testing.T) {
	t.Parallel()
	for hasFile, want := range map[bool]Verdict{false: AsFirstProcess, true: Broken} {
		f := newFixture(t, numbered(8), Task{})
		processes := 0
		s := Search{
			Tracker:     f.tracker,
			SpareHalves: func(_ []sharding.Run, message string) bool { return message == "KeyError" },
			Run: func([]sharding.Run) Outcome {
				processes++
				return Outcome{Ending: Failed, Summary: Summary{HasFile: hasFile}, Message: "KeyError"}
			},
		}
		verdict, err := s.Do(nil)
		f.tracker.Close()
		if err != nil || verdict != want || (processes > 1) != hasFile {
			t.Errorf("file %t: verdict %d after %d processes, %v", hasFile, verdict, processes, err)
		}
	}
}
