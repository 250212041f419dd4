// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	supervisorv1 "github.com/volley-batch/volley/proto/volley/supervisor/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/spool"
)

// golden returns the bytes of that name in testdata/version3.txt.
func golden(t testing.TB, name string) []byte {
	t.Helper()
	text, err := os.ReadFile("testdata/version3.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if digits, ok := strings.CutPrefix(line, name+" "); ok {
			b, err := hex.DecodeString(strings.TrimSpace(digits))
			if err != nil {
				t.Fatal(err)
			}
			return b
		}
	}
	t.Fatalf("no golden bytes for %s", name)
	return nil
}

// What the golden bytes say.
var (
	plainRecord = &supervisorv1.TaskRecord{Job: 1, Lease: 2, Attempt: 3, Index: 4, Count: 1, TaskIndex: 4, TaskCount: 1, Dir: "/w", OwnDir: true}
	fullRecord  = &supervisorv1.TaskRecord{
		Job: 1, Lease: 2, Attempt: 3, Index: 300, Count: 5, TaskIndex: 296, TaskCount: 10,
		Dir: "/w\xff", OwnDir: true, RecordsPath: "/r", SocketPath: "/s", OutputSegment: 6, StdoutOffset: 7, StderrOffset: 8,
		StaleResultsInode: 9, StaleResultsSize: 11, StaleResultsModifiedUnixNs: -12,
		Devices: []string{"GPU-1", ""}, DeviceShareMilli: 250, DeviceMemoryBytes: 1 << 34,
		PermitTokens: []uint64{13, 14}, PermitTtlNs: 15000, PermitsRenewed: 16000,
	}
	metricResult = &supervisorv1.TaskResult{Reason: "note", Output: []byte(`{"y":1.5}`), HasMetric: true, Metric: 1.5}
	killedExit   = &supervisorv1.Exit{
		Seq: 7, Outcome: volleyv1.Outcome_OUTCOME_KILLED, ExitCode: 137, Signal: 9, StartedUnixNs: 1700000000123456789,
		DurationNs: 2000, PeakMemoryBytes: 3000, CpuTimeNs: 4000, Reason: "why", Stragglers: true,
	}
	endedTask = &supervisorv1.Task{Slot: 5, Seq: 7, Record: fullRecord, Result: metricResult, Exit: killedExit, PermitsRenewed: 17000}

	goldenFrames = []struct {
		name    string
		kind    byte
		message proto.Message
	}{
		{"welcome", kindWelcome, &supervisorv1.Welcome{
			Version: 3, Generation: 2, Pid: 4711, Identity: "n/1", Program: "v1",
			Tasks: []*supervisorv1.Task{endedTask, {Slot: 6, Seq: 8, Record: plainRecord, Pid: 4712}},
		}},
		{"spawn", kindSpawn, &supervisorv1.Spawn{
			Seq: 7, Record: plainRecord, Path: "/bin/sh", ArgsAndEnv: []byte("sh-cexit 3"), ArgLengths: []uint32{2, 2, 6}, WantPid: true,
		}},
		{"spawn-with-permits", kindSpawn, &supervisorv1.Spawn{
			Seq: 7, Record: fullRecord, Stdout: "/o", Stderr: "/e", Path: "/p", Dir: "/w",
			ArgsAndEnv: []byte("pA=\xff"), ArgLengths: []uint32{1, 0}, EnvLengths: []uint32{3},
			CpuMilli: 500, MemoryBytes: 1 << 30, HiddenDevices: "195:1", TimeoutNs: 1000, GraceNs: -1, AllowBeside: true,
			PermitsRenewed: 16000, PermitTtlNs: 15000,
		}},
		{"started", kindStarted, &supervisorv1.Started{Seq: 7, Pid: 4712}},
		{"exit", kindExit, killedExit},
		{"stop", kindStop, &supervisorv1.Stop{Slot: 5, Seq: 7, Kill: true, Reason: "why"}},
		{"save-result", kindSaveResult, &supervisorv1.SaveResult{Slot: 5, Seq: 7, Result: metricResult}},
		{"save-gpu-result", kindSaveResult, &supervisorv1.SaveResult{Slot: 5, Seq: 7, Result: &supervisorv1.TaskResult{
			Outcome: volleyv1.Outcome_OUTCOME_FAILED.Enum(), GpuPeakMib: 1, GpuMs: 2, GpuMj: 3, GpuUtilizationMilli: 4,
			GpuSmMilli: 5, GpuDramMilli: 6, GpuTensorMilli: 7, GpuFlags: 8,
		}}},
		{"ack", kindAck, &supervisorv1.Ack{Slots: []uint32{5, 6}, Seqs: []uint64{7, 300}}},
		{"renew-lease", kindRenewLease, &supervisorv1.RenewLease{At: 1000, EarliestLossNs: 2000}},
		{"renew-permits", kindRenewPermits, &supervisorv1.RenewPermits{At: 1000}},
		{"shutdown", kindShutdown, &supervisorv1.Shutdown{}},
		{"run-beside", kindRunBeside, &supervisorv1.RunBeside{Generation: 2, Slot: 5, Seq: 7, Line: "l", Args: []string{"a", "b"}, Env: []string{"C=d"}}},
		{"signal", kindSignal, &supervisorv1.Signal{Number: 10}},
	}
)

func TestLegacyGoldenFrames(t *testing.T) {
	t.Parallel()
	for _, tt := range goldenFrames {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			want := golden(t, tt.name)
			if got, err := encodeFrame(nil, legacyVersion, tt.kind, tt.message); err != nil || !bytes.Equal(got, want) {
				t.Errorf("encoded %x, %v\nwant    %x", got, err, want)
			}
			got := tt.message.ProtoReflect().New().Interface()
			if err := frame(want[frameHeader:]).decode(tt.kind, got); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tt.message, got, protocmp.Transform()); diff != "" {
				t.Errorf("decoded (-want +got):\n%s", diff)
			}
			if cut := frame(want[frameHeader : len(want)-1]); len(cut) > 0 && cut.decode(tt.kind, got.ProtoReflect().New().Interface()) == nil {
				t.Error("no error without the last byte")
			}
		})
	}
}

func TestGoldenHandshake(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]hello{
		"hello":      {min: 1, max: 3},
		"slot-hello": {min: 3, max: 3, isSlot: true, generation: 2, slot: 5, waitSeq: 7},
	} {
		b := golden(t, name)
		var got hello
		if err := got.decode(b[frameHeader:]); err != nil || got != want || got.version() != legacyVersion {
			t.Errorf("%s: decoded %+v, %v", name, got, err)
		}
		if !bytes.Equal(want.encode(), b) {
			t.Errorf("%s: encoded %x", name, want.encode())
		}
	}
	if b := golden(t, "refusal"); !bytes.Equal(refusalFrame(notAttached), b) || refusalReason(b[frameHeader:]) != notAttached {
		t.Errorf("refusal: encoded %x, decoded %q", refusalFrame(notAttached), refusalReason(b[frameHeader:]))
	}
}

// TestLegacySpool: a supervisor tells the exits that one of version 3 has left.
func TestLegacySpool(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	if err := h.c.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	s, _, err := spool.Open(SpoolDir(h.dir))
	if err != nil {
		t.Fatal(err)
	}
	_, damaged := s.Append([]byte{5})
	_, err = s.Append(golden(t, "spooled-task"))
	if err := errors.Join(damaged, err, s.Close()); err != nil {
		t.Fatal(err)
	}
	h.launch(0)
	if diff := cmp.Diff([]*supervisorv1.Task{endedTask}, h.c.welcome.GetTasks(), protocmp.Transform()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestLegacyAgent: a supervisor runs the task of an agent that sends the golden bytes, and the
// next agent gets its record.
func TestLegacyAgent(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	h.close()
	connect := func(hello []byte) (send func(string), receive func(byte, proto.Message), hangUp func() error) {
		conn, err := dial(h.dir)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		in := bufio.NewReader(conn)
		receive = func(kind byte, m proto.Message) {
			f, err := readFrame(in, new([]byte))
			if err != nil || f[0] != kind || unmarshalLegacy(f[1:], m) != nil {
				t.Fatalf("got %x, %v; want kind %d of version 3", f, err, kind)
			}
		}
		write := func(b []byte) {
			if _, err := conn.Write(b); err != nil {
				t.Fatal(err)
			}
		}
		write(hello)
		receive(kindWelcome, &supervisorv1.Welcome{})
		return func(name string) { write(golden(t, name)) }, receive, conn.Close
	}
	sendControl, _, hangUp := connect(golden(t, "hello"))
	send, receive, _ := connect((&hello{min: 3, max: 3, isSlot: true, generation: 2, slot: 5}).encode())
	send("spawn")
	receive(kindStarted, &supervisorv1.Started{})
	exit := &supervisorv1.Exit{}
	receive(kindExit, exit)
	sendControl("save-result")
	if err := hangUp(); err != nil || exit.GetExitCode() != 3 {
		t.Fatalf("exit %v, %v", exit, err)
	}
	h.attach()
	want := []*supervisorv1.Task{{Slot: 5, Seq: 7, Record: plainRecord, Result: metricResult, Exit: exit}}
	if diff := cmp.Diff(want, h.c.welcome.GetTasks(), protocmp.Transform()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestLegacyClient: a client that has agreed on version 3 takes a task over and runs the next.
func TestLegacyClient(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	s := h.spawn("sleep 1000")
	s.Record, s.WantPID, s.Spec.Host = fullRecord, true, true
	first := h.openSlot(0, 0)
	h.start(first, s)
	if _, err := first.Wait(func(int) { h.close() }); !errors.Is(err, ErrGone) {
		t.Fatal(err)
	}
	c, err := attach(t.Context(), h.dir, &hello{min: legacyVersion, max: legacyVersion})
	if err != nil {
		t.Fatal(err)
	}
	h.use(c)
	if tasks := c.Tasks(); !c.IsOutdated(c.Program()) || len(tasks) != 1 || !proto.Equal(tasks[0].Record, fullRecord) || tasks[0].PID == 0 {
		t.Fatalf("version %d, tasks %+v", c.welcome.GetVersion(), tasks)
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	beside, err := c.RunBeside(t.Context(), 0, s.Seq, &runner.Beside{Line: "exit 4"}, [3]*os.File{null, null, null})
	if err != nil {
		t.Fatal(err)
	}
	if res, err := beside.Wait(); err != nil || res.ExitCode != 4 {
		t.Errorf("program beside the task: %+v, %v", res, err)
	}
	slot := h.openSlot(0, s.Seq)
	if err := c.Stop(0, s.Seq, true, "enough"); err != nil {
		t.Fatal(err)
	}
	if e := h.wait(slot); e.ExitCode != 137 || e.Reason != "enough" {
		t.Errorf("stopped task: %+v", e)
	}
	h.start(slot, h.spawn("exit 5"))
	if e := h.wait(slot); e.ExitCode != 5 {
		t.Errorf("next task: %+v", e)
	}
}
