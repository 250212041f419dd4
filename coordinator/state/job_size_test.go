// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sampleJob submits the n-th job of three users' pipelines, which have one for each sample. It is
// decoded from bytes, so that it shares no memory with another.
func sampleJob(tb testing.TB, n int) *journalv1.Entry {
	tb.Helper()
	sample, user := fmt.Sprintf("sample-%07d", n), fmt.Sprint("user", n%3)
	data, err := proto.Marshal(&journalv1.Submit{Size: 1, User: user, Tally: true, IdempotencyKey: fmt.Sprintf("%026d", n), Spec: &volleyv1.JobSpec{
		Name: "align-" + sample, Queue: "default", SubmitDir: "/home/" + user, TimeoutMs: 3_600_000,
		Command: []string{"/opt/pipeline/bin/align", "--threads", "2", "--in", "s3://lab-data/reads/" + sample + ".fastq.gz", "--out", "s3://lab-data/aligned/" + sample + ".bam"},
		Env: []*volleyv1.EnvVar{
			{Name: "AWS_REGION", Value: "eu-central-1"}, {Name: "REFERENCE", Value: "s3://lab-data/" + user + "/GRCh38.fa"}, {Name: "SAMPLE", Value: sample}, {Name: "TMPDIR", Value: "/scratch"},
		},
		Resources: &volleyv1.Resources{CpuMilli: 2000, MemoryBytes: 4 << 30}, Retry: &volleyv1.Retry{Attempts: 3},
		Labels: []*volleyv1.Label{{Key: "pipeline", Value: "variants"}},
	}})
	op := &journalv1.Submit{}
	if err == nil {
		err = proto.Unmarshal(data, op)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}
}

func mustApplyEntry(tb testing.TB, s *State, e *journalv1.Entry) Result {
	tb.Helper()
	r, _, err := s.Apply(e)
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

// TestJobBytes bounds the heap of a separate job with its spec, key and indexes. It is not parallel:
// it measures the heap of the process.
func TestJobBytes(t *testing.T) {
	const jobs = 3000
	mustApplyEntry(t, New(), sampleJob(t, 0)) // the first entry of a process makes the tables of formats
	measure := func(what string, most float64, build func() *State) *State {
		before := heap()
		s := build()
		per := float64(heap()-before) / jobs
		t.Logf("%s: %.0f bytes a job", what, per)
		if per > most {
			t.Errorf("%s: %.0f bytes a job, want at most %.0f", what, per, most)
		}
		return s
	}
	submitAll := func() *State {
		s := New()
		for n := range jobs {
			mustApplyEntry(t, s, sampleJob(t, n))
		}
		return s
	}
	snapshot := write(t, measure("waiting", 2050, submitAll).Freeze())
	measure("waiting, from a snapshot", 2050, func() *State {
		s, err := Read(bytes.NewReader(snapshot))
		if err != nil {
			t.Fatal(err)
		}
		return s
	})
	runtime.KeepAlive(snapshot)
	measure("ended", 3400, func() *State {
		s := submitAll()
		mustApplyEntry(t, s, &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
			NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 2000, MemoryBytes: 8 << 30},
		}}}})
		for id := uint64(1); id <= jobs; id++ {
			r := mustApplyEntry(t, s, &journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: id, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}}})
			mustApplyEntry(t, s, &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
				NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: id, Leases: []*volleyv1.LeaseReport{{
					LeaseId: r.Lease, Finished: []uint64{0, 1}, StartMs: []int64{0}, DurationUs: []uint64{1000},
				}}},
			}}})
		}
		if n := s.JobIndex().InState(volleyv1.JobState_JOB_STATE_SUCCEEDED).Len(); n != jobs {
			t.Fatalf("%d of %d jobs have succeeded", n, jobs)
		}
		return s
	})
}

// TestSharedSpecsStayAsSubmitted: jobs share parts of their specs only where those are equal.
func TestSharedSpecsStayAsSubmitted(t *testing.T) {
	t.Parallel()
	changes := []func(*volleyv1.JobSpec){
		func(*volleyv1.JobSpec) {},
		func(s *volleyv1.JobSpec) { s.Command = s.Command[:3] },
		func(s *volleyv1.JobSpec) { s.Env = s.Env[1:] },
		func(s *volleyv1.JobSpec) { s.Env[0].Value = "" },
		func(s *volleyv1.JobSpec) { s.Env[0].ProtoReflect().SetUnknown([]byte{0xf8, 0x01, 0x01}) },
		func(s *volleyv1.JobSpec) { s.Retry = nil },
		func(s *volleyv1.JobSpec) { s.Retry = &volleyv1.Retry{} },
		func(s *volleyv1.JobSpec) { s.Resources.CpuMilli++ },
		func(s *volleyv1.JobSpec) { s.Placement = &volleyv1.Placement{Pool: "a"} },
		func(s *volleyv1.JobSpec) { s.Placement = &volleyv1.Placement{Zone: "a"} },
	}
	s, want := New(), map[uint64]*volleyv1.JobSpec{}
	for _, first := range changes {
		for _, second := range changes {
			for _, change := range []func(*volleyv1.JobSpec){first, second} {
				e := sampleJob(t, 0)
				e.GetSubmit().IdempotencyKey = ""
				change(e.GetSubmit().GetSpec())
				spec := proto.CloneOf(e.GetSubmit().GetSpec())
				want[mustApplyEntry(t, s, e).Job] = spec
			}
		}
	}
	for id, spec := range want {
		if j, place := s.Job(id), NewPlace(spec); !proto.Equal(j.Spec, spec) || j.Place.String() != place.String() {
			t.Errorf("job %d is %v on nodes %q, want %v", id, j.Spec, j.Place.String(), spec)
		}
	}
}
