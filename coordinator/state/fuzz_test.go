// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FuzzRead: a snapshot that is damaged, whatever the checksums below say, is an
// error, and one that can be read can be worked with.
func FuzzRead(f *testing.F) {
	f.Add(golden(f, "snapshot.v1"))
	f.Add(golden(f, "cluster-snapshot.v6"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := Read(bytes.NewReader(data))
		if err != nil {
			return
		}
		for _, w := range s.Workers() {
			if w.Status == NodeReady {
				_, _, _ = s.Apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: w.NodeID(), Epoch: w.Epoch}}})
			}
		}
		for _, id := range s.JobIDs() {
			_, _, _ = s.Apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: id}}})
		}
		if err := s.CheckInvariants(); err != nil {
			t.Fatal(err)
		}
		_ = write(t, s.Freeze())
	})
}

// FuzzApply: no entry, however odd, panics or breaks an invariant.
func FuzzApply(f *testing.F) {
	f.Add(golden(f, "batch.v1"))
	f.Add(golden(f, "cluster-batch.v6"))
	saved, err := proto.Marshal(&journalv1.Batch{Version: newestFormat, Entries: []*journalv1.Entry{usageMark(), savedReport(1), movedReport(1)}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(saved)
	s, err := Read(bytes.NewReader(golden(f, "snapshot.v1")))
	if err != nil {
		f.Fatal(err)
	}
	records, err := proto.Marshal(&journalv1.Batch{Version: newestFormat, Entries: recordEntries(s.jobs.nextID, s.leases.nextID)})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(records)
	f.Add(updateSeed(f, s.jobs.nextID))
	crawl := recordsSubmit(1, 1, false)
	crawl.GetSubmit().Spec.Space.GetMap().Grow = &volleyv1.Grow{MaxRecords: 3}
	added := &journalv1.Entry_AddRecords{AddRecords: &journalv1.AddRecords{Job: s.jobs.nextID, Size: 1, Records: []string{"{}"}, ReadVersion: 1}}
	grown, err := proto.Marshal(&journalv1.Batch{Version: newestFormat, Entries: []*journalv1.Entry{crawl, {Op: added}}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(grown)
	f.Add(adaptiveSeed(f, s.jobs.nextID))
	f.Add(flowSeed(f, s.jobs.nextID))
	f.Add(sharingSeed(f, s))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, from := range []string{"snapshot.v1", "cluster-snapshot.v6"} {
			// Apply keeps parts of entries.
			var b journalv1.Batch
			if len(data) > 1<<13 || proto.Unmarshal(data, &b) != nil {
				return
			}
			s, err := Read(bytes.NewReader(golden(t, from)))
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range b.GetEntries() {
				if _, _, err := s.Apply(e); err != nil {
					continue
				}
				if err := s.CheckInvariants(); err != nil {
					t.Fatalf("after %v: %v", e, err)
				}
			}
			if _, err := Read(bytes.NewReader(write(t, s.Freeze()))); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// sharingSeed returns a batch with the entries of quotas, weights, tiers, kept room and queued leases. It applies
// them to s, since a seed of entries that are refused would lead the fuzzer nowhere.
func sharingSeed(f *testing.F, s *State) []byte {
	f.Helper()
	batch := &journalv1.Batch{Version: newestFormat}
	add := func(e *journalv1.Entry) Result {
		e.TimeMs = s.Now() + 1000
		batch.Entries = append(batch.Entries, proto.CloneOf(e))
		return mustApplyEntry(f, s, e)
	}
	submit := func(user string, size uint64, spec *volleyv1.JobSpec) uint64 {
		spec.Name, spec.Group, spec.Command = "j", "g", []string{"work"}
		return add(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: size, Array: size > 2, User: user, Spec: spec}}}).Job
	}
	grant := func(job, tasks, behind uint64) uint64 {
		return add(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{
			NodeId: "shared", Job: job, Attempt: 1, Parallel: 1, Runs: []uint64{0, tasks}, Behind: behind,
		}}}).Lease
	}
	keep := func(op *journalv1.KeepRoom) { add(&journalv1.Entry{Op: &journalv1.Entry_KeepRoom{KeepRoom: op}}) }

	add(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "shared", Name: "shared", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 2000}, KnowsQueuedLeases: true, KnowsFormat8: true,
	}}}})
	worker := s.WorkerByNode("shared")
	add(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "urgent", Tier: 10}}}})
	add(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: "p", Nodes: []string{"sh*"}, MaxCpuMilli: new(uint64(1000))}}})
	add(&journalv1.Entry{Op: &journalv1.Entry_PoolDelete{PoolDelete: "p"}})
	add(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "pooled", Pools: []string{"p", BuiltInPool}}}}})
	add(&journalv1.Entry{Op: &journalv1.Entry_SharePut{SharePut: &volleyv1.Share{Subject: GroupSubject("g").Proto(), WeightMicro: 2 * DefaultWeight}}})
	add(&journalv1.Entry{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: &volleyv1.SharePolicy{HalfLifeMs: MinHalfLife, ReclaimPools: []string{"*"}}}})
	array := grant(submit("bob", 3, &volleyv1.JobSpec{Stop: &volleyv1.StopRule{}}), 3, 0)
	for _, of := range []Subject{UserSubject("bob"), GroupSubject("g"), QueueSubject("urgent")} {
		add(&journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: &volleyv1.Quota{
			Subject: of.Proto(), CpuMilli: proto.Uint64(4000), GpuMilli: proto.Uint64(1000), Tasks: proto.Uint64(4), Jobs: proto.Uint64(5),
		}}})
	}
	holder := grant(submit("bob", 1, &volleyv1.JobSpec{}), 1, 0)
	add(putSchedule("ann", "s", "* * * * *"))
	add(&journalv1.Entry{Op: &journalv1.Entry_ScheduleChange{ScheduleChange: &journalv1.ScheduleChange{
		User: "ann", Name: "s", Revision: s.Now(), Runs: []*volleyv1.ScheduleRun{{Time: s.Now() + 1, Outcome: volleyv1.RunOutcome_RUN_OUTCOME_QUEUED}},
	}}})
	grant(submit("bob", 1, &volleyv1.JobSpec{}), 1, holder)
	add(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: "shared", Epoch: 1, Session: worker.Session,
		Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{{LeaseId: array, Started: []uint64{0, 1}, Histories: []*volleyv1.HistoryUpdate{{History: []byte("h")}}}}},
	}}})
	urgent := submit("ann", 1, &volleyv1.JobSpec{Queue: "urgent"})
	multi := submit("ann", 2, &volleyv1.JobSpec{Queue: "urgent", MultiNode: &volleyv1.MultiNode{Nodes: 2}})
	add(&journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: &journalv1.Preempt{LeaseId: array, Index: proto.Uint64(0), ForJob: urgent}}})
	add(&journalv1.Entry{Op: &journalv1.Entry_StopEarly{StopEarly: &journalv1.StopEarly{LeaseId: array, Comparison: &volleyv1.EarlyStop{Step: 1}}}})
	keep(&journalv1.KeepRoom{
		Job: urgent, Rooms: []*journalv1.KeptRoom{{Worker: worker.Num, Count: 1}}, Lost: []*journalv1.LostWork{{Tasks: 1, TaskMs: 3000, CpuMilliMs: 3_000_000}},
	})
	keep(&journalv1.KeepRoom{Job: multi, Rooms: []*journalv1.KeptRoom{{Worker: worker.Num, Count: 2, Numbers: []uint32{0, 1}}}})
	keep(&journalv1.KeepRoom{Job: urgent, Rooms: []*journalv1.KeptRoom{{Worker: worker.Num}}})
	for _, e := range []*journalv1.Entry{
		registerDefinition("d"), registerDefinition("d"), tagsChange(volleyv1.ResourceKind_RESOURCE_KIND_DEFINITION, "d:1", "a"), deregisterDefinition("d:2", 0),
		purgeDefinitions(1), tagsChange(volleyv1.ResourceKind_RESOURCE_KIND_JOB, "1", "a b"), tagsChange(volleyv1.ResourceKind_RESOURCE_KIND_QUEUE, "default", "a"),
	} {
		add(e)
	}
	add(&journalv1.Entry{Op: &journalv1.Entry_QuotaDelete{QuotaDelete: GroupSubject("g").Proto()}})
	aged := submit("ann", 1, &volleyv1.JobSpec{})
	add(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: aged}}})
	add(purgeEntry(&journalv1.Purge{Jobs: []uint64{aged}, Bound: agedByTime}))
	data, err := proto.Marshal(batch)
	if err != nil {
		f.Fatal(err)
	}
	return data
}

// golden reads a file that an earlier version of the program has written.
func golden(t interface {
	Helper()
	Fatal(...any)
}, name string,
) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", "golden", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}
