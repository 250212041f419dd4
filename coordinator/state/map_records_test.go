// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/volley-batch/volley/internal/data/rows"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func recordsHello() *journalv1.Entry {
	h := &volleyv1.Hello{NodeId: "m", Name: "m", Epoch: 1, KnowsRecords: true, Capacity: &volleyv1.Resources{CpuMilli: 1 << 40}}
	return &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}}
}

func recordsSubmit(records, tasks uint64, skip bool) *journalv1.Entry {
	op := &journalv1.Submit{Size: tasks, Array: true, Spec: &volleyv1.JobSpec{Name: "m", Space: mapSpace(records, tasks, skip)}}
	return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}
}

func recordsGrant(job uint64, runs []uint64, attempt uint32) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "m", Job: job, Attempt: attempt, Parallel: 1, Runs: runs}}}
}

func recordsReport(lr *volleyv1.LeaseReport) *journalv1.Entry {
	op := &journalv1.WorkerReport{NodeId: "m", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{lr}}}
	return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: op}}
}

// recordEntries take a map through all entries about records, in a state that has made these numbers.
func recordEntries(job, lease uint64) []*journalv1.Entry {
	row := rows.Append(nil, rows.Entry{Record: 1, Text: []byte("{}")})
	return []*journalv1.Entry{
		recordsHello(), recordsSubmit(8, 2, true), recordsGrant(job, []uint64{0, 2}, 1),
		recordsReport(&volleyv1.LeaseReport{LeaseId: lease, Finished: []uint64{1, 1}, Records: []*volleyv1.RecordReport{
			{Done: []uint64{1, 2}, Rows: row}, {Index: 1, Done: []uint64{0, 3}, Failed: []uint64{3, 1}},
		}}),
		{Op: &journalv1.Entry_StoreRows{StoreRows: &journalv1.StoreRows{Job: job, Digest: make([]byte, 32), Length: uint64(len(row)), Sum: OutputSum(row)}}},
	}
}

// TestFrozenRecords: a frozen copy keeps its records and rows while the state goes on.
func TestFrozenRecords(t *testing.T) {
	t.Parallel()
	s, entries := New(), recordEntries(1, 1)
	for _, e := range entries[:4] {
		mustApply(t, s, e)
	}
	frozen := s.Freeze()
	want := write(t, frozen)
	mustApply(t, s, recordsReport(&volleyv1.LeaseReport{LeaseId: 1, Records: []*volleyv1.RecordReport{{Done: []uint64{0, 1}, Failed: []uint64{3, 1}, Rows: []byte{0, 0}}}}))
	mustApply(t, s, entries[4])
	if !bytes.Equal(want, write(t, frozen)) {
		t.Error("the frozen copy has changed")
	}
	if got := s.Job(1).RowChunks(); len(got) != 2 || got[0].Digest == "" || !bytes.Equal(got[1].Held, []byte{0, 0}) {
		t.Errorf("chunks are %v, want the blob and then the row that came while it was written", got)
	}
}

// TestHeldRowsInSnapshots: no frame grows with the rows, and those that are in the job's frame are read too.
func TestHeldRowsInSnapshots(t *testing.T) {
	t.Parallel()
	s := New()
	for _, e := range recordEntries(1, 1)[:3] {
		mustApply(t, s, e)
	}
	var want []byte
	for record := range uint64(3) {
		row := rows.Append(nil, rows.Entry{Record: record, Text: bytes.Repeat([]byte{byte(record)}, rowsPerFrame*3/4)})
		mustApply(t, s, recordsReport(&volleyv1.LeaseReport{LeaseId: 1, Records: []*volleyv1.RecordReport{{Done: []uint64{record, 1}, Rows: row}}}))
		want = append(want, row...)
	}
	snapshot := write(t, s.Freeze())
	var earlier bytes.Buffer
	for in, frames := bytes.NewReader(snapshot), uint64(0); in.Len() > 0; {
		var f journalv1.SnapshotFrame
		if err := (protodelim.UnmarshalOptions{MaxSize: rowsPerFrame + 8}).UnmarshalFrom(in, &f); err != nil {
			t.Fatal(err)
		}
		switch {
		case f.GetHeldRows() != nil:
			continue
		case f.GetJob() != nil:
			f.GetJob().Records.HeldRows = want
		case f.GetEnd() != nil:
			f.GetEnd().Frames = frames
		}
		frames++
		if _, err := protodelim.MarshalTo(&earlier, &f); err != nil {
			t.Fatal(err)
		}
	}
	for name, b := range map[string][]byte{"frames of their own": snapshot, "the job's frame": earlier.Bytes()} {
		read, err := Read(bytes.NewReader(b))
		if err != nil {
			t.Fatalf("rows in %s: %v", name, err)
		}
		if got := read.Job(1).HeldRows(); !bytes.Equal(got, want) {
			t.Errorf("rows in %s: %d bytes were read, want the %d that were reported", name, len(got), len(want))
		}
	}
}

// TestMalformedRowsFailTheirTasks: a running task whose report is replaced must not succeed without its rows.
func TestMalformedRowsFailTheirTasks(t *testing.T) {
	t.Parallel()
	s := New()
	for _, e := range []*journalv1.Entry{recordsHello(), recordsSubmit(5, 5, false), recordsGrant(1, []uint64{0, 5}, 1)} {
		mustApply(t, s, e)
	}
	e := recordsReport(&volleyv1.LeaseReport{LeaseId: 1, Finished: []uint64{0, 1}, Records: []*volleyv1.RecordReport{
		{Done: []uint64{0, 1}}, {Index: 2, Tasks: 2, Done: []uint64{0, 1}, Rows: []byte{2, 200}},
	}})
	e.GetWorkerReport().Report = ReplaceMalformed(e.GetWorkerReport().GetReport(), 1, "malformed")
	mustApply(t, s, e)
	var failed []uint64
	for i := range uint64(5) {
		if s.Job(1).TaskState(s, i) == volleyv1.JobState_JOB_STATE_FAILED {
			failed = append(failed, i)
		}
	}
	if want := []uint64{0, 2, 3}; !slices.Equal(failed, want) || s.Job(1).Proto().GetFinishedAttempts() != 3 {
		t.Errorf("tasks %v have failed, want %v, each once: %v", failed, want, s.Job(1).Proto())
	}
}

// TestRecordsAgainstModel compares a map of three tasks with a list of what each record is.
func TestRecordsAgainstModel(t *testing.T) {
	t.Parallel()
	const tasks = 3
	const unanswered, done, failed = 0, 1, 2
	rapid.Check(t, func(t *rapid.T) {
		per, skip := rapid.SampledFrom([]uint64{1, 4}).Draw(t, "records per task"), rapid.Bool().Draw(t, "skip")
		st := New()
		must := func(e *journalv1.Entry) (Result, []Effect) {
			r, effects, err := st.Apply(e)
			if err != nil {
				t.Fatalf("%v: %v", e, err)
			}
			return r, effects
		}
		must(recordsHello())
		must(recordsSubmit(tasks*per, tasks, skip))
		records := make([]int, tasks*per)
		var leases [tasks]uint64 // 0: none
		var succeeded [tasks]bool
		offsets := func(i uint64, what int) (flat []uint64) {
			var set sharding.Set
			for k := range per {
				if records[i*per+k] == what {
					set.Add(k)
				}
			}
			return set.AppendPacked(nil)
		}
		task := func(t *rapid.T) uint64 { return rapid.Uint64Range(0, tasks-1).Draw(t, "task") }
		t.Repeat(map[string]func(*rapid.T){
			"grant": func(t *rapid.T) {
				runs, attempt := st.Job(1).NextReady(1)
				if len(runs) == 0 {
					return
				}
				i := runs[0].First
				r, effects := must(recordsGrant(1, []uint64{i, 1}, attempt))
				leases[i] = r.Lease
				var got []uint64
				for _, r := range effects[len(effects)-1].(GrantEffect).Grant.GetDoneRecords() {
					got = append(got, r.GetDone()...)
				}
				if !slices.Equal(got, offsets(i, done)) {
					t.Fatalf("the grant of task %d has done records %v, want %v", i, got, offsets(i, done))
				}
			},
			"answer": func(t *rapid.T) { // under any lease
				i, k, ok := task(t), rapid.Uint64Range(0, per-1).Draw(t, "offset"), rapid.Bool().Draw(t, "ok")
				lease := leases[task(t)]
				r := &volleyv1.RecordReport{Index: i, Failed: []uint64{k, 1}}
				if ok {
					r.Done, r.Failed = r.Failed, nil
				}
				must(recordsReport(&volleyv1.LeaseReport{LeaseId: lease, Records: []*volleyv1.RecordReport{r}}))
				if at := &records[i*per+k]; lease != 0 && lease == leases[i] && *at != done {
					*at = map[bool]int{true: done, false: failed}[ok]
				}
			},
			"succeed": func(t *rapid.T) {
				i := task(t)
				if leases[i] == 0 {
					return
				}
				r := &volleyv1.RecordReport{Index: i}
				for k := range per {
					if at := &records[i*per+k]; *at == unanswered || !skip {
						if *at = done; per > 1 {
							r.Done = append(r.Done, k, 1)
						}
					}
				}
				must(recordsReport(&volleyv1.LeaseReport{LeaseId: leases[i], Finished: []uint64{i, 1}, Records: []*volleyv1.RecordReport{r}}))
				leases[i], succeeded[i] = 0, true
			},
			"fail": func(t *rapid.T) {
				i := task(t)
				must(recordsReport(&volleyv1.LeaseReport{LeaseId: leases[i], Finished: []uint64{i, 1}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_FAILED)}}))
				if leases[i] != 0 && per == 1 && records[i] != done {
					records[i] = failed
				}
				leases[i] = 0
			},
			"rerun": func(t *rapid.T) {
				j, all := st.Job(1), rapid.Bool().Draw(t, "all")
				if !j.Terminal() {
					return
				}
				allFailed := !slices.ContainsFunc(records, func(r int) bool { return r != failed })
				allSucceeded := !slices.Contains(succeeded[:], false)
				if got := j.State() == volleyv1.JobState_JOB_STATE_SUCCEEDED; got != (allSucceeded && !allFailed) {
					t.Fatalf("the job is %v", j.State())
				}
				must(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: 1, FailedOnly: !all}}})
				if all || allFailed && allSucceeded {
					clear(records)
					clear(succeeded[:])
				}
			},
			"snapshot": func(t *rapid.T) {
				var b bytes.Buffer
				err := st.Freeze().Write(&b)
				if err == nil {
					st, err = Read(&b)
				}
				if err != nil {
					t.Fatal(err)
				}
			},
			"": func(t *rapid.T) {
				j, want := st.Job(1), &volleyv1.RecordCounts{Total: tasks * per}
				for _, r := range records {
					want.Done += uint64(b2i(r == done))
					want.Failed += uint64(b2i(r == failed))
				}
				if got := j.RecordCounts(); !proto.Equal(got, want) {
					t.Fatalf("counts are %v, want %v", got, want)
				}
				for i := range uint64(tasks) {
					if got := sharding.NewSet(j.FailedRecords(i)...).AppendPacked(nil); !slices.Equal(got, offsets(i, failed)) {
						t.Fatalf("failed records of task %d are %v, want %v", i, got, offsets(i, failed))
					}
				}
				if err := st.CheckInvariants(); err != nil {
					t.Fatal(err)
				}
			},
		})
	})
}

// BenchmarkApplyRows applies reports of 2,500 rows, as a warm program makes them, and moves the rows to a blob.
func BenchmarkApplyRows(b *testing.B) {
	const perReport = 2500
	s := New()
	for _, e := range []*journalv1.Entry{recordsHello(), recordsSubmit(sharding.MaxRecords, 1, false), recordsGrant(1, []uint64{0, 1}, 1)} {
		if _, _, err := s.Apply(e); err != nil {
			b.Fatal(err)
		}
	}
	r := &volleyv1.RecordReport{Done: []uint64{0, perReport}}
	for i := range uint64(perReport) {
		r.Rows = rows.Append(r.Rows, rows.Entry{Record: i, Text: []byte(`{"label":"a picture of a cat","score":0.987654}`)})
	}
	report := recordsReport(&volleyv1.LeaseReport{LeaseId: 1, Records: []*volleyv1.RecordReport{r}})
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := s.Apply(report); err != nil {
			b.Fatal(err)
		}
		r.Done[0] = (r.Done[0] + perReport) % (1 << 31)
		if held := s.Job(1).HeldRows(); len(held) > 4<<20 {
			op := &journalv1.StoreRows{Job: 1, Digest: make([]byte, 32), Length: uint64(len(held)), Sum: OutputSum(held)}
			if _, _, err := s.Apply(&journalv1.Entry{Op: &journalv1.Entry_StoreRows{StoreRows: op}}); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/perReport, "ns/row")
}
