// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var updateFormats = flag.Bool("update-formats", false, "write testdata/formats.txt anew, once the format of a new field was decided")

// TestFieldFormats: whoever adds a field to what is written into the journal decides
// since which format it is: an older program that must not pass over it does not
// meet it then.
func TestFieldFormats(t *testing.T) {
	t.Parallel()
	const name = "testdata/formats.txt"
	fields := map[string]uint32{}
	var walk func(protoreflect.MessageDescriptor)
	walk = func(d protoreflect.MessageDescriptor) {
		for i := range d.Fields().Len() {
			f := d.Fields().Get(i)
			if _, known := fields[string(f.FullName())]; known {
				return
			}
			fields[string(f.FullName())] = fieldFormat(f)
			if f.Message() != nil {
				walk(f.Message())
			}
		}
	}
	walk((&journalv1.Batch{}).ProtoReflect().Descriptor())
	walk((&journalv1.SnapshotFrame{}).ProtoReflect().Descriptor())
	var lines []string
	for f, n := range fields {
		lines = append(lines, fmt.Sprintf("%s %d\n", f, n))
	}
	slices.Sort(lines)
	text := strings.Join(lines, "")
	if *updateFormats {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]uint32{}
	for line := range strings.Lines(string(b)) {
		var f string
		var n uint32
		if _, err := fmt.Sscan(line, &f, &n); err != nil {
			t.Fatalf("%s: %q: %v", name, line, err)
		}
		listed[f] = n
	}
	for f, n := range fields {
		switch was, known := listed[f]; {
		case !known:
			t.Errorf("%s is new, and would be written in format %d: if a program that does not know it must not meet it, give it [(volley.v1.since_format) = %d], the newest plus one if that was released; then -update-formats", f, n, newestFormat)
		case was != n:
			t.Errorf("%s was of format %d and is of %d: what was written must be read as it was meant", f, was, n)
		case n > newestFormat:
			t.Errorf("%s is of format %d, and newestFormat is %d", f, n, newestFormat)
		}
	}
	for f := range listed {
		if _, there := fields[f]; !there {
			t.Errorf("%s is gone: journals hold it", f)
		}
	}
}

// TestFormatOf: an entry is of the format of its newest field.
func TestFormatOf(t *testing.T) {
	t.Parallel()
	submit := func(s *journalv1.Submit) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: s}}
	}
	for _, tt := range []struct {
		entry *journalv1.Entry
		want  uint32
	}{
		{&journalv1.Entry{}, 6},
		{hostPreempt(1), 6},
		{savedReport(1), 6},
		{recordsHello(), 6},
		{recordsReport(&volleyv1.LeaseReport{Records: []*volleyv1.RecordReport{{}}}), 7},
		{submit(&journalv1.Submit{Spec: &volleyv1.JobSpec{Name: "a", Inputs: []*volleyv1.Input{{Path: "a"}}}, User: "ann"}), 6},
		{submit(&journalv1.Submit{Spec: &volleyv1.JobSpec{Name: "a"}, Origins: true}), 7},
		{submit(&journalv1.Submit{Spec: &volleyv1.JobSpec{Name: "a", Inputs: []*volleyv1.Input{{Path: "a"}, {Path: "b", Directory: true}}}}), 7},
		{&journalv1.Entry{Op: &journalv1.Entry_StoreOutputs{StoreOutputs: &journalv1.StoreOutputs{}}}, 7},
	} {
		if got := FormatOf(tt.entry); got != tt.want {
			t.Errorf("%v is of format %d, want %d", tt.entry, got, tt.want)
		}
	}
}

// TestSnapshotFormat: a snapshot is of the format of the newest entry that made it. One with
// any stamp of the first release is read, and one of a newer format is refused.
func TestSnapshotFormat(t *testing.T) {
	t.Parallel()
	s := New()
	for _, e := range clusterEntries() {
		mustApply(t, s, e)
	}
	want := write(t, s.Freeze())
	for stamp := range uint32(newestFormat + 2) {
		frozen := s.Freeze()
		frozen.header.Version = stamp
		read, err := Read(bytes.NewReader(write(t, frozen)))
		switch {
		case stamp < MinStamp || stamp > newestFormat:
			if !errors.Is(err, ErrFormat) || !errors.Is(err, ErrSnapshot) {
				t.Errorf("stamp %d: error %v", stamp, err)
			}
		case err != nil:
			t.Errorf("stamp %d: %v", stamp, err)
		case read.Format() != max(stamp, BaseFormat):
			t.Errorf("stamp %d: format %d", stamp, read.Format())
		case stamp <= BaseFormat && !bytes.Equal(write(t, read.Freeze()), want):
			t.Errorf("stamp %d: another state was read", stamp)
		}
	}
	mustApply(t, s, &journalv1.Entry{TimeMs: s.Now(), Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Origins: true, Spec: &volleyv1.JobSpec{Name: "new"}}}})
	if got := s.Freeze().header.GetVersion(); s.Format() != FormatOrigins || got != FormatOrigins {
		t.Errorf("format %d, in the snapshot %d; want %d", s.Format(), got, FormatOrigins)
	}
}

// TestReplayUnknownFields: a leader of format 6 has journaled fields of newer clients and
// workers without knowing them. The state stays of its format, and they change nothing.
func TestReplayUnknownFields(t *testing.T) {
	t.Parallel()
	replay := func(stamp uint32, agoMs []uint64) *State {
		s := New()
		for i, e := range []*journalv1.Entry{
			{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
				NodeId: "n", Name: "n", Epoch: 1, Number: 1, Capacity: &volleyv1.Resources{CpuMilli: 1000},
			}}}},
			{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Tally: true, Spec: &volleyv1.JobSpec{Name: "j", MaxOutputBytes: 1 << 20}}}},
			{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: 1, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}}},
			{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{
				Seq: 1, Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Started: []uint64{0, 1}}},
			}}}},
			{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{
				Seq: 2, Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Preempted: []uint64{0, 1}, PreemptedAgoMs: agoMs}},
			}}}},
		} {
			e.TimeMs = 1_800_000_000_000 + int64(i)*60_000
			if err := s.Replay(e, stamp); err != nil {
				t.Fatal(err)
			}
		}
		return s
	}
	for stamp, wantSame := range map[uint32]bool{6: true, 7: false} {
		with, without := replay(stamp, []uint64{5000}), replay(stamp, nil)
		if same := bytes.Equal(write(t, with.Freeze()), write(t, without.Freeze())); same != wantSame {
			t.Errorf("stamp %d: the same state with and without preempted_ago_ms: %v", stamp, same)
		}
		if with.Format() != stamp {
			t.Errorf("stamp %d: the state is of format %d", stamp, with.Format())
		}
	}
}

func mustApply(t *testing.T, s *State, e *journalv1.Entry) {
	t.Helper()
	if _, _, err := s.Apply(e); err != nil {
		t.Fatalf("%v: %v", e, err)
	}
	if err := s.CheckInvariants(); err != nil {
		t.Fatalf("%v: %v", e, err)
	}
}

// clusterEntries have what goldenEntries lack of format 6: nodes that are drained and
// forgotten, access, devices, limits, checkpoints and machines.
func clusterEntries() []*journalv1.Entry {
	const begin = 1_800_000_000_000
	hash := bytes.Repeat([]byte{7}, 32)
	deadline := int64(60_000)
	hello := func(node string) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
			NodeId: node, Name: node, Epoch: 1, Number: 1, Capacity: &volleyv1.Resources{CpuMilli: 1000},
		}}}}
	}
	access := func(a *journalv1.Access) *journalv1.Entry {
		return &journalv1.Entry{Op: &journalv1.Entry_Access{Access: a}}
	}
	create := func(id, role string) *journalv1.Entry {
		return access(&journalv1.Access{Op: &journalv1.Access_TokenCreate{TokenCreate: &journalv1.TokenCreate{
			Id: id, SecretHash: hash, Role: role, Pool: map[bool]string{true: "a100"}[role == "worker"], Name: map[bool]string{true: "w1"}[id == "used"], ExpiresAt: begin + 3_600_000, CreatedBy: "admin/ann",
		}}})
	}
	es := []*journalv1.Entry{
		{Op: &journalv1.Entry_Init{Init: &journalv1.Init{ClusterId: "golden"}}},
		hello("n1"), hello("n2"), hello("n3"),
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 4, Array: true, Spec: &volleyv1.JobSpec{Name: "a"}}}},
		{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n1", Job: 1, Attempt: 1, Parallel: 1, Runs: []uint64{0, 2}}}},
		{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: "n1", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{{LeaseId: 1, Started: []uint64{0, 1}}}},
		}}},
		{Op: &journalv1.Entry_NodeDrain{NodeDrain: &journalv1.NodeDrain{NodeId: "n1", DeadlineMs: &deadline, Reason: "new driver"}}},
		{Op: &journalv1.Entry_NodeDrain{NodeDrain: &journalv1.NodeDrain{NodeId: "n2", Reason: "dust"}}},
		{Op: &journalv1.Entry_NodeStop{NodeStop: &journalv1.NodeStop{NodeId: "n1", DeadlineAt: begin + 7_000 + deadline}}},
		{Op: &journalv1.Entry_NodeResume{NodeResume: &journalv1.NodeResume{NodeId: "n2"}}},
		{Op: &journalv1.Entry_WorkerLeft{WorkerLeft: &journalv1.WorkerLeft{NodeId: "n3", Epoch: 1, AtMs: begin + 11_000}}},
		{Op: &journalv1.Entry_NodeForget{NodeForget: &journalv1.NodeForget{NodeIds: []string{"n3"}}}},
		create("open", "submitter"), create("used", "worker"), create("revoked", "viewer"),
		access(&journalv1.Access{Op: &journalv1.Access_TokenUse{TokenUse: &journalv1.TokenUse{
			Id: "used", SecretHash: hash, KeyHash: hash, Name: "w1", Serial: "0a", IssuedAt: begin, ExpiresAt: begin + 86_400_000,
		}}}),
		access(&journalv1.Access{Op: &journalv1.Access_TokenRevoke{TokenRevoke: &journalv1.TokenRevoke{Id: "revoked"}}}),
		access(&journalv1.Access{Op: &journalv1.Access_IdentityIssue{IdentityIssue: &journalv1.IdentityIssue{
			Role: "worker", Name: "w1", Pool: "a100", Serial: "0b", IssuedAt: begin + 1, ExpiresAt: begin + 86_400_001, FromSerial: "0a",
		}}}),
		access(&journalv1.Access{Op: &journalv1.Access_IdentityRevoke{IdentityRevoke: &journalv1.IdentityRevoke{
			Serial: "0a", KeepUntil: begin + 86_400_000, RevokedBy: "admin/ann",
		}}}),
		access(&journalv1.Access{Op: &journalv1.Access_IdentityRevoke{IdentityRevoke: &journalv1.IdentityRevoke{
			Role: "submitter", Name: "bob", KeepUntil: begin + 86_400_000, RevokedBy: "admin/ann",
		}}}),
		access(&journalv1.Access{Op: &journalv1.Access_Purge{Purge: &journalv1.AccessPurge{}}}),
	}
	es = append(es, access(&journalv1.Access{Op: &journalv1.Access_GossipKeys{GossipKeys: &journalv1.GossipKeysSet{
		Revision: 1, Keys: []*journalv1.GossipKey{{Key: hash, CreatedAt: begin}},
	}}}))
	es = append(es, deviceEntries()...)
	es = append(es, limitEntries()...)
	es = append(es, movedReport(1), hostPreempt(1), requeuedReport(1, 3), &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
		Size: 1, User: "ann", Spec: &volleyv1.JobSpec{Name: "called", Checkpoint: &volleyv1.Checkpoint{Signal: "SIGUSR1", From: "1"}},
	}}}, &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
		Size: 2, User: "ann", Spec: &volleyv1.JobSpec{Name: "ranks", Run: "a", MultiNode: &volleyv1.MultiNode{Nodes: 2}, Checkpoint: &volleyv1.Checkpoint{OwnRanks: true}},
	}}})
	es = append(es, savedReport(1),
		&journalv1.Entry{Op: &journalv1.Entry_WorkerMachine{WorkerMachine: &journalv1.WorkerMachine{NodeId: "n2", Epoch: 1, Session: 1, Machine: &volleyv1.Machine{
			Spot: true, InstanceType: "g5", Zone: "a", PricePerHour: 0.4, LeftMs: 3_600_000,
		}}}},
		&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
			Size: 3, Array: true, User: "ann", Tally: true, Spec: &volleyv1.JobSpec{Name: "saves", Run: "a", Checkpoint: &volleyv1.Checkpoint{EveryMs: 1000}},
		}}},
	)
	for i, e := range es {
		e.TimeMs = begin + int64(i)*1000
	}
	return es
}

// movedReport is of the first task of a lease of n1, whose machine goes.
func movedReport(lease uint64) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n1", Epoch: 1, Session: 1, Report: &volleyv1.Report{
		Seq: 3, Leases: []*volleyv1.LeaseReport{{LeaseId: lease, Preempted: []uint64{0, 1}, Moved: []uint64{0, 1}}},
	}}}}
}

// savedReport is of the first task of a lease of n1, which has made a checkpoint.
func savedReport(lease uint64) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n1", Epoch: 1, Session: 1, Report: &volleyv1.Report{
		Seq: 4, Leases: []*volleyv1.LeaseReport{{LeaseId: lease, Saved: []uint64{0, 1}, SavedNumber: []uint64{1}, SavedMs: []int64{1}}},
	}}}}
}

// hostPreempt is of a lease whose machine goes.
func hostPreempt(lease uint64) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: &journalv1.Preempt{LeaseId: lease, Host: true}}}
}

// TestGoldenCluster: a batch and a snapshot of format 6 are read, and the batch replays to
// the snapshot. Between them and TestGolden, every kind of entry of that format is there.
func TestGoldenCluster(t *testing.T) {
	t.Parallel()
	kinds := map[protoreflect.Name]bool{}
	note := func(b *journalv1.Batch) {
		for _, e := range b.GetEntries() {
			m := e.ProtoReflect()
			kinds[m.WhichOneof(entryOp()).Name()] = true
			if a := e.GetAccess(); a != nil {
				r := a.ProtoReflect()
				kinds[r.WhichOneof(r.Descriptor().Oneofs().ByName("op")).Name()] = true
			}
		}
	}
	var first journalv1.Batch
	if err := proto.Unmarshal(golden(t, "batch.v1"), &first); err != nil {
		t.Fatal(err)
	}
	note(&first)
	const batch, snapshot = "cluster-batch.v6", "cluster-snapshot.v6"
	if *writeGolden {
		s := New()
		for _, e := range clusterEntries() {
			mustApply(t, s, e)
		}
		data, err := proto.MarshalOptions{Deterministic: true}.Marshal(&journalv1.Batch{Version: BaseFormat, Entries: clusterEntries()})
		if err != nil {
			t.Fatal(err)
		}
		for name, data := range map[string][]byte{batch: data, snapshot: write(t, s.Freeze())} {
			if err := os.WriteFile("testdata/golden/"+name, data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	var b journalv1.Batch
	if err := proto.Unmarshal(golden(t, batch), &b); err != nil {
		t.Fatal(err)
	}
	note(&b)
	s := New()
	for _, e := range b.GetEntries() {
		mustApply(t, s, e)
	}
	old, err := Read(bytes.NewReader(golden(t, snapshot)))
	if err != nil {
		t.Fatal(err)
	}
	if err := old.CheckInvariants(); err != nil {
		t.Error(err)
	}
	if old.Format() != BaseFormat || s.Format() != BaseFormat {
		t.Errorf("snapshot of format %d, state %d; want %d", old.Format(), s.Format(), BaseFormat)
	}
	if !bytes.Equal(write(t, s.Freeze()), write(t, old.Freeze())) {
		t.Error("the batch replays to another state than that of the snapshot")
	}
	var missing []string
	for _, one := range []protoreflect.OneofDescriptor{entryOp(), (&journalv1.Access{}).ProtoReflect().Descriptor().Oneofs().ByName("op")} {
		for i := range one.Fields().Len() {
			if f := one.Fields().Get(i); !kinds[f.Name()] && fieldFormat(f) == BaseFormat {
				missing = append(missing, string(f.FullName()))
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("no golden file has %v", missing)
	}
}

// TestFormatOfReport: FormatOf knows the newer fields of a report without reflection. So it has
// to learn of each new one.
func TestFormatOfReport(t *testing.T) {
	t.Parallel()
	var newer []protoreflect.Name
	var walk func(protoreflect.MessageDescriptor)
	walk = func(d protoreflect.MessageDescriptor) {
		for i := range d.Fields().Len() {
			f := d.Fields().Get(i)
			if fieldFormat(f) > BaseFormat {
				newer = append(newer, f.Name())
			}
			if f.Message() != nil && f.Name() != "shared_files" && f.Name() != "spoiled" { // the first is not journaled, the second counts whole
				walk(f.Message())
			}
		}
	}
	report := &journalv1.WorkerReport{Report: &volleyv1.Report{Leases: []*volleyv1.LeaseReport{{}, {PreemptedAgoMs: []uint64{1}}}}}
	walk(report.ProtoReflect().Descriptor())
	// Tasks are postponed only for the pause of a key, which has neither a scope nor a rate.
	if !slices.Equal(newer, []protoreflect.Name{"preempted_ago_ms", "records", "index", "done", "failed", "rows", "tasks", "histories", "lease_id", "index", "history", "whole", "resumed", "at_rung", "postponed", "runs", "pause", "limit", "key", "until", "reason", "job", "scope", "credential", "resource", "areas", "rate", "spent", "rate_key", "reads", "paths", "path", "uses", "stamp", "gaps", "node_facts", "kind", "name", "value", "text", "modified_s", "created_at", "changed_at", "differs", "workers", "nodes", "stage_times", "reading_us", "preparing_us", "model_us", "writing_us", "reason_findings", "findings", "kind", "subject", "values", "name", "value", "text", "remedy", "severity", "position", "file", "line", "column", "length", "source", "step", "tasks", "examples", "omitted", "shared_files", "bills", "source", "serial", "jobs", "job", "limits", "limit", "bill", "requests", "input_tokens", "cached_tokens", "cache_write_tokens", "output_tokens", "cost_nanos", "unpriced", "estimated", "replayed", "keepable", "not_kept", "tunnels", "gave_up", "distrusted", "permits", "stated_tokens", "repeated", "not_repeated", "not_understood", "not_understood_endpoint", "no_credit", "spoiled"}) {
		t.Errorf("the newer fields of a report are %v: teach FormatOf, and this test", newer)
	}
	if got, want := FormatOf(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: report}}), messageFormat(report.ProtoReflect()); got != want {
		t.Errorf("format %d, want %d", got, want)
	}
}
