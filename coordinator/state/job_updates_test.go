// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func updateEntry(op *journalv1.JobUpdate) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_JobUpdate{JobUpdate: op}}
}

// updateSeed returns a batch that changes a job which gets this id.
func updateSeed(f *testing.F, id uint64) []byte {
	f.Helper()
	data, err := proto.Marshal(&journalv1.Batch{Version: newestFormat, Entries: []*journalv1.Entry{
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: "held", Held: true, NotBefore: 1 << 50}}}},
		updateEntry(&journalv1.JobUpdate{Job: id, Held: new(false), TooEarly: new(false), TimeoutMs: new(int64(5))}),
		updateEntry(&journalv1.JobUpdate{Job: 1, Held: new(true), Priority: new(int32(2)), Concurrency: new(uint64(1))}),
		updateEntry(&journalv1.JobUpdate{Job: id, SealedS3Credentials: []byte("sealed")}),
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 9, Array: true, Spec: &volleyv1.JobSpec{Name: "paced", Resources: &volleyv1.Resources{AutoCpu: true}}}}},
		{Op: &journalv1.Entry_JobPace{JobPace: &journalv1.JobPace{Job: id + 1, CpuMilli: 10, MemoryBytes: 5, Concurrency: 4}}},
	}})
	if err != nil {
		f.Fatal(err)
	}
	return data
}

func TestHoldOfOperatorOutlastsThatOfOwner(t *testing.T) {
	t.Parallel()
	var updates *journalv1.JobUpdate
	for n, step := range []struct {
		op          *journalv1.JobUpdate
		isOperators bool
	}{
		{&journalv1.JobUpdate{Held: new(true)}, false},
		{&journalv1.JobUpdate{Priority: new(int32(1)), ByOperator: true}, false},
		{&journalv1.JobUpdate{Held: new(true), ByOperator: true}, true},
		{&journalv1.JobUpdate{Held: new(true)}, true},
		{&journalv1.JobUpdate{Held: new(false), ByOperator: true}, false},
		{&journalv1.JobUpdate{Held: new(true)}, false},
	} {
		updates = mergeUpdates(updates, step.op)
		if updates.GetByOperator() != step.isOperators {
			t.Errorf("after step %d: %v", n, updates)
		}
	}
}

func TestBatchScriptWaitsForHundredsOfJobs(t *testing.T) {
	t.Parallel()
	const jobs = 200
	s := New()
	apply := func(e *journalv1.Entry) error {
		_, _, err := s.Apply(e)
		return err
	}
	last := &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: "last"}}
	for id := uint64(1); id <= jobs; id++ {
		if err := apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: "part"}}}}); err != nil {
			t.Fatal(err)
		}
		last.DependsOn = append(last.DependsOn, &journalv1.Depend{Job: id, Type: afterFailure, HasNewerType: true})
	}
	if apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: last}}) == nil {
		t.Fatal("a job without a batch script was accepted")
	}
	last.Spec.BatchScript = &volleyv1.BatchScript{Text: []byte("true")}
	if err := apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: last}}); err != nil {
		t.Fatal(err)
	}
	for id := uint64(jobs); id > 0; id-- {
		if j := s.Job(jobs + 1); j.UnsatisfiedDependencies() != int(id) || j.Ready() > 0 {
			t.Fatalf("with %d jobs left it waits for %d, and has %d ready tasks", id, j.UnsatisfiedDependencies(), j.Ready())
		}
		err := apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id}}})
		if err == nil && id%50 == 0 {
			s, err = Read(bytes.NewReader(write(t, s.Freeze())))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if s.Job(jobs+1).Ready() != 1 {
		t.Error("it still waits")
	}
}
