// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestOldResultsLeaveTheState: a directory in which all results are in the journal, as
// earlier versions left it, is read once more; then a start reads little.
func TestOldResultsLeaveTheState(t *testing.T) {
	t.Parallel()
	const tasks, length = 64, 60_000
	dir := t.TempDir()
	putOldResults(t, dir, tasks, length)
	for range 2 {
		s := start(t, Config{DataDir: dir, Version: "v"})
		wantResults(t, s, tasks, length)
		held := 0
		if err := s.engine.View(t.Context(), func(st *state.State) { held = len(st.Job(1).AppendHeld(nil, 1)) }); err != nil {
			t.Fatal(err)
		}
		if held > 0 {
			t.Errorf("%d results are in the state", held)
		}
		stop(t, s)
	}
	size := int64(0)
	if err := filepath.WalkDir(filepath.Join(dir, "journal", "snapshots"), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != "state.bin" {
			return err
		}
		info, err := os.Stat(path)
		size += info.Size()
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if size == 0 || size > tasks*1000 {
		t.Errorf("a start reads a snapshot of %d bytes", size)
	}
}

// TestKilledWhileMoving: a process that moves old results into files is killed after each of
// the files; the next one goes on, and all results are there.
//
//test:system
//test:norace
func TestKilledWhileMoving(t *testing.T) {
	const task = "VOLLEY_TEST_MOVING"
	if dir := os.Getenv(task); dir != "" {
		s, err := Open(limit(t), Config{DataDir: dir, Version: "v", Moving: func(moved, total uint64) {
			if moved < total {
				p, err := os.FindProcess(os.Getpid())
				if err := errors.Join(err, p.Kill()); err != nil {
					t.Error(err)
				}
				select {}
			}
		}})
		if err == nil {
			err = s.Close()
		}
		if err != nil {
			t.Error(err)
		}
		return
	}
	t.Parallel()
	const tasks, length = 400, 60_000 // three files
	dir := t.TempDir()
	putOldResults(t, dir, tasks, length)
	killed := 0
	for {
		// Without a deadline of its own: that kill would be counted.
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), task+"="+dir)
		out, err := cmd.CombinedOutput()
		if err == nil {
			break
		}
		if cmd.ProcessState.ExitCode() != -1 {
			t.Fatalf("%v: %s", err, out)
		}
		killed++
	}
	if killed != 2 {
		t.Errorf("it was killed %d times", killed)
	}
	wantResults(t, start(t, Config{DataDir: dir, Version: "v"}), tasks, length)
}

// putOldResults makes a directory as earlier versions left it: the results of job 1 are in
// the journal.
func putOldResults(t *testing.T, dir string, tasks uint64, length int) {
	t.Helper()
	ctx := limit(t)
	log, err := journal.OpenRaft(journal.RaftConfig{Dir: filepath.Join(dir, "journal")})
	if err != nil {
		t.Fatal(err)
	}
	e := engine.New(engine.Config{Journal: log, ClusterID: "x", Release: func(*state.State, []state.Effect) {}})
	run, end := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- e.Run(run) }()
	<-e.Leads()
	spec := array(tasks)
	spec.Queue = "default"
	must := func(entry *journalv1.Entry) {
		t.Helper()
		if _, err := e.Do(ctx, entry); err != nil {
			t.Fatal(err)
		}
	}
	must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: tasks, Array: true}}})
	must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "n", Epoch: 1, Number: 1, Capacity: &volleyv1.Resources{CpuMilli: int64(tasks) * 1000, MemoryBytes: 1 << 40},
	}}}})
	for seq, done := uint64(1), false; !done; seq++ {
		report := &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Report: &volleyv1.Report{Seq: seq}}
		if err := e.View(ctx, func(s *state.State) {
			report.Session = s.WorkerByNode("n").Session
			done = s.Job(1).Terminal()
			for _, id := range s.Job(1).Leases() {
				l := &volleyv1.LeaseReport{LeaseId: id}
				for i := range tasks {
					if s.Job(1).TaskState(s, i) == volleyv1.JobState_JOB_STATE_STARTING { // one worker has one lease
						l.Finished = append(l.Finished, i, 1)
						l.Output = append(l.Output, []byte(`{"text":"`+strings.Repeat("x", length)+`"}`))
					}
				}
				report.Report.Leases = append(report.Report.Leases, l)
			}
		}); err != nil {
			t.Fatal(err)
		}
		if len(report.GetReport().GetLeases()) > 0 {
			must(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: report}})
		}
	}
	end()
	if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}

func wantResults(t *testing.T, s *Server, tasks uint64, length int) {
	t.Helper()
	stream, err := volleyv1.NewJobServiceClient(s.Conn()).ListResults(t.Context(), &volleyv1.ListResultsRequest{JobId: "1"})
	if err != nil {
		t.Fatal(err)
	}
	n := uint64(0)
	for m, err := stream.Recv(); err == nil; m, err = stream.Recv() {
		for _, r := range m.GetRows() {
			if len(r.GetOutput()) > length {
				n++
			}
		}
	}
	if n != tasks {
		t.Errorf("%d of %d results can be read", n, tasks)
	}
}
