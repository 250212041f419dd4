// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"
	"testing"

	"github.com/volley-batch/volley/internal/data/rows"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// submitWithUnits returns a state whose job 1 has ten records in one task, and whatever the plan adds.
func submitWithUnits(t *testing.T, plan *volleyv1.UnitPlan) *State {
	t.Helper()
	data := &volleyv1.DataSet{Records: 10, Tasks: 1, Layout: []byte("layout"), Units: plan}
	spec := &volleyv1.JobSpec{Name: "labels", Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Serve: true, Data: data}}}}
	s := New()
	mustApplyEntry(t, s, &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: 1 + plan.GetUnread(), Array: true}}})
	return s
}

func TestOpenJobGainsRanges(t *testing.T) {
	t.Parallel()
	add := func(before uint64, isLast bool, records ...uint64) *journalv1.Entry {
		op := &journalv1.AddUnits{Job: 1, AddedBefore: before, IsLast: isLast}
		for _, count := range records {
			op.Units = append(op.Units, &volleyv1.Unit{Records: count, RecordsPerTask: 4})
		}
		return &journalv1.Entry{Op: &journalv1.Entry_AddUnits{AddUnits: op}}
	}
	s := submitWithUnits(t, &volleyv1.UnitPlan{IsOpen: true})
	s = applyAndReread(t, s, add(0, false, 9, 4), nil, "")
	s = applyAndReread(t, s, add(0, false, 9, 4), nil, "")
	s = applyAndReread(t, s, add(3, false, 1), ErrConflict, "no further units")
	s = applyAndReread(t, s, add(2, false, 1<<30), ErrInvalid, "at most")
	j := s.Job(1)
	if counts := j.RecordCounts(); j.Size != 5 || j.Ready() != 5 || counts.GetTotal() != 23 {
		t.Fatalf("%d tasks, of which %d are ready, and %v", j.Size, j.Ready(), counts)
	}
	if GainedUnitOf(j, 0) != nil || GainedUnitOf(j, 3).GetFirstRecord() != 10 || GainedUnitOf(j, 4).GetFirstRecord() != 19 {
		t.Errorf("the tasks have the wrong units: %v", GainedUnits(j))
	}
	if !j.AwaitsRecords() {
		t.Error("the job may end before its listing")
	}
	j = applyAndReread(t, s, add(2, true), nil, "").Job(1)
	if j.AwaitsRecords() || j.RecordCounts().GetGrowing() {
		t.Error("the job still grows after its listing")
	}
}

func TestRangesComeWithTheRowsThatTheTableHas(t *testing.T) {
	t.Parallel()
	add := func(done ...sharding.Run) *journalv1.Entry {
		op := &journalv1.AddUnits{Job: 1, Units: []*volleyv1.Unit{{Records: 10, RecordsPerTask: 4}, {Records: 5}}}
		for _, run := range done {
			op.Receipts = rows.Append(op.Receipts, rows.Entry{Record: run.First, Text: rows.Receipt{Part: 7, Records: run.Count, Rows: 1}.AppendTo(nil)})
		}
		return &journalv1.Entry{Op: &journalv1.Entry_AddUnits{AddUnits: op}}
	}
	s := submitWithUnits(t, &volleyv1.UnitPlan{IsOpen: true, HoldsBackRows: true})
	s = applyAndReread(t, s, add(sharding.Run{First: 9, Count: 2}), ErrInvalid, "not those of the new records")
	s = applyAndReread(t, s, add(sharding.Run{First: 24, Count: 2}), ErrInvalid, "not those of the new records")
	s = applyAndReread(t, s, add(sharding.Run{First: 12, Count: 2}, sharding.Run{First: 13, Count: 1}), ErrInvalid, "not those of the new records")
	s = applyAndReread(t, s, add(sharding.Run{First: 10, Count: 2}, sharding.Run{First: 12, Count: 3}, sharding.Run{First: 20, Count: 5}), nil, "")
	j := s.Job(1)
	areReused := j.taskSucceeded(1) && j.taskSucceeded(4) && j.Counts().GetSkipped() == 2
	if j.Size != 5 || !areReused || j.ready.Len() != 3 {
		t.Errorf("tasks 1 and 4 of 5 should be done, and the counts are %v", j.Counts())
	}
	if done := j.DoneRecords(2); !slices.Equal(done, []sharding.Run{{Count: 1}}) || j.RecordCounts().GetReused() != 10 || !HoldsBackRows(j) {
		t.Errorf("task 2 has done %v, and the job %v", done, j.RecordCounts())
	}
}

func TestUnlistedJobNeitherSucceedsNorRunsAgain(t *testing.T) {
	t.Parallel()
	s := submitWithUnits(t, &volleyv1.UnitPlan{IsOpen: true})
	s = applyAndReread(t, s, &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 1}}}, nil, "")
	if j := s.Job(1); !j.Terminal() || j.HasAllResults() {
		t.Error("the cancelled job has not failed")
	}
	applyAndReread(t, s, &journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1}}}, ErrConflict, "not listed to its end")
}

func TestShardsGetTheirNumbersOnce(t *testing.T) {
	t.Parallel()
	read := func(task, records uint64) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_ReadUnit{ReadUnit: &journalv1.ReadUnit{Job: 1, Task: task, Unit: &volleyv1.Unit{Records: records}}}}
	}
	s := submitWithUnits(t, &volleyv1.UnitPlan{Unread: 20})
	s = applyAndReread(t, s, read(7, 5), nil, "")
	s = applyAndReread(t, s, read(2, 0), nil, "")
	s = applyAndReread(t, s, read(7, 6), nil, "")
	s = applyAndReread(t, s, read(3, 2), nil, "")
	s = applyAndReread(t, s, read(0, 1), ErrInvalid, "does not read a shard")
	s = applyAndReread(t, s, read(21, 1), ErrInvalid, "does not read a shard")
	j := s.Job(1)
	if counts := j.RecordCounts(); counts.GetTotal() != 17 || !counts.GetGrowing() {
		t.Errorf("got %v, want 17 records and more to come", counts)
	}
	if got := expectedRecords(j); got != 17+2*7*17/3 {
		t.Errorf("maxFailures is a share of %d records", got)
	}
	if GainedUnitOf(j, 1) != nil || GainedUnitOf(j, 7).GetFirstRecord() != 10 || GainedUnitOf(j, 3).GetFirstRecord() != 15 {
		t.Errorf("the tasks have the wrong units: %v", GainedUnits(j))
	}
}
