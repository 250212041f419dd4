// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/retention"
)

func TestEpochGrowsWhateverTheClockSays(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open := func() *dataDir {
		t.Helper()
		h, err := openDataDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := h.close(); err != nil {
			t.Fatal(err)
		}
		return h
	}
	first := open()
	second := open()
	if second.epoch <= first.epoch || second.nodeID != first.nodeID {
		t.Errorf("epoch %d after %d, node %s after %s", second.epoch, first.epoch, second.nodeID, first.nodeID)
	}
	future := uint64(time.Now().Add(1000 * time.Hour).UnixNano()) // the clock was wrong then
	if err := second.write("epoch", strconv.FormatUint(future, 10)); err != nil {
		t.Fatal(err)
	}
	if third := open(); third.epoch != future+1 {
		t.Errorf("epoch %d after %d", third.epoch, future)
	}
	if err := second.write("epoch", "many"); err != nil {
		t.Fatal(err)
	}
	if _, err := openDataDir(dir); err == nil || !strings.Contains(err.Error(), `"many" is not a number`) {
		t.Errorf("a damaged epoch: %v", err)
	}
}

func TestConfigErrors(t *testing.T) {
	t.Parallel()
	c := newCoordinator(t)
	for _, tc := range []struct {
		cfg  Config
		want string
	}{
		{Config{Dial: c.dial}, "data directory is empty"},
		{Config{DataDir: "x"}, "dial function is missing"},
		{Config{DataDir: "x", Dial: c.dial, MaxSlots: -1}, "max slots -1"},
		{Config{DataDir: "x", Dial: c.dial, MaxOutputBytes: -1}, "max output of -1"},
		{Config{DataDir: "x", Dial: c.dial, Capacity: &volleyv1.Resources{CpuMilli: -4}}, "negative"},
		{Config{DataDir: filepath.Join(os.DevNull, "x"), Dial: c.dial}, "data directory"},
	} {
		if _, err := New(tc.cfg); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: %v, want %q", tc.cfg, err, tc.want)
		}
	}
}

func TestUnrunAgentCloses(t *testing.T) {
	t.Parallel()
	c := newCoordinator(t)
	dir := t.TempDir()
	for range 2 { // the lock is free again
		a, err := New(Config{DataDir: dir, Dial: c.dial})
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestRetention(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	row := x.run(&volleyv1.JobSpec{Run: "echo kept; touch file"}, 1)[0]
	if row.outcome != 0 || len(x.workDirs()) != 1 {
		t.Fatalf("%+v %v", row, x.workDirs())
	}
	p := x.r.agent.procs
	p.Cleaner.Forget(1, "j1")
	p.Cleaner.Forget(1, "j1") // said again
	p.Cleaner.Forget(2, "../../etc")
	p.Cleaner.Flush()
	p.Cleaner.RemoveForgotten(time.Now().Add(-time.Hour))
	if out, problem := x.log(&volleyv1.LogRequest{}); out != "kept\n" {
		t.Errorf("output before its time: %q %s", out, problem)
	}
	again, err := retention.Open(retention.Config{Dir: x.dir, Work: filepath.Join(x.dir, "work"), Output: p.Output, Logger: x.r.agent.log})
	must(t, err)
	if removed := again.RemoveForgotten(time.Now().Add(time.Hour)); !slices.Equal(removed, []uint64{1}) {
		t.Errorf("after a restart %v are removed", removed)
	}
	if _, problem := x.log(&volleyv1.LogRequest{}); !strings.Contains(problem, "not found") {
		t.Errorf("output after its time: %q", problem)
	}
	if dirs := x.workDirs(); len(dirs) != 0 {
		t.Errorf("work directories after their time: %v", dirs)
	}
	again.Keep(2)
	again.Flush()
	if b, err := os.ReadFile(filepath.Join(x.dir, "forgotten.json")); err != nil || string(b) != "[]" {
		t.Errorf("list: %s, %v", b, err)
	}
}

// TestInputsGetAnotherChance: a job whose inputs could not be had is prepared
// again for the next grant.
func TestInputsGetAnotherChance(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	spec := &volleyv1.JobSpec{Run: "cat in", Inputs: []*volleyv1.Input{{Path: "in", External: filepath.Join(t.TempDir(), "late")}}}
	if row := x.run(spec, 1)[0]; row.outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED {
		t.Fatalf("%+v", row)
	}
	if err := os.WriteFile(spec.Inputs[0].External, []byte("here"), 0o644); err != nil {
		t.Fatal(err)
	}
	lease := x.grant(spec, 2, 1)
	x.s.collect(x.led, true, "result", func() bool { return x.led.finished(lease) == 1 })
	if row := x.led.results[lease][0]; row.outcome != 0 {
		t.Errorf("%+v", row)
	}
}

// TestOutage: results of a long outage come from the spool, in order, and what
// is reported meanwhile comes after them.
func TestOutage(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	r := c.start(Config{Executor: g, Capacity: cpus(1)})
	s := c.welcomed()
	const n = 2 * maxReportsInMemory
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(1, n, nil)}, Grants: []*volleyv1.Grant{grantOf(1, 1, 0, n+1)}})
	x := g.next()
	s.end <- status.Error(codes.Unavailable, "gone")
	s = c.next() // not welcomed: the outage goes on
	for range n {
		x.result <- Result{Output: []byte(`{"a":1}`)}
		x = g.next()
		r.agent.reports.flush() // one report each
	}
	s.send(&volleyv1.ConnectResponse{Welcome: &volleyv1.Welcome{LeaseTtlMs: math.MaxInt32}})
	x.succeed()
	l := newLedger(t)
	s.collect(l, true, "results", func() bool { return l.finished(1) == n+1 })
	if l.results[1][n-1].output != `{"a":1}` {
		t.Errorf("result from the spool: %+v", l.results[1][n-1])
	}
}

// TestForgottenWhileAway: a worker asks which of the jobs that have left something the coordinator
// still needs, and deletes what the others have left after a while. What was there before the
// first session with the cluster may be of another one, and stays.
func TestForgottenWhileAway(t *testing.T) {
	t.Parallel()
	c := newCoordinator(t)
	dir := t.TempDir()
	kept := func(job int) string { return filepath.Join(dir, "work", strconv.Itoa(job)) }
	must(t, os.MkdirAll(kept(1), 0o755))
	r := c.start(Config{DataDir: dir, Capacity: cpus(1)})
	s := c.welcomed()
	keep := r.agent.procs.Cleaner
	eventually(t, "the first session is noted", func() bool {
		_, err := os.Stat(filepath.Join(dir, "origin.json"))
		return err == nil
	})
	for job := range 3 {
		must(t, os.MkdirAll(kept(2+job), 0o755))
	}
	keep.AskSoon()
	s.await("question", func(m *volleyv1.ConnectRequest) bool {
		return slices.Equal(m.GetLeftJobs().GetJobs(), []uint64{2, 3, 4})
	})
	keep.Forget(2, "2")
	keep.Forget(4, "4")
	s.send(&volleyv1.ConnectResponse{UnneededJobs: &volleyv1.JobList{Jobs: []uint64{3, 4}}})
	eventually(t, "the answer is taken", func() bool {
		b, _ := os.ReadFile(filepath.Join(dir, "forgotten.json"))
		return strings.Contains(string(b), `"number":3`)
	})
	if removed := keep.RemoveForgotten(time.Now().Add(-time.Hour)); len(removed) > 0 {
		t.Errorf("%v are removed before their time", removed)
	}
	keep.RemoveForgotten(time.Now().Add(time.Hour))
	for job, want := range map[int]bool{1: true, 2: true, 3: false, 4: false} {
		if _, err := os.Stat(kept(job)); (err == nil) != want {
			t.Errorf("job %d: %v; is it needed: %v", job, err, want)
		}
	}
	keep.Keep(1) // this cluster has a job of that number too
	keep.AskSoon()
	s.await("question about it", func(m *volleyv1.ConnectRequest) bool { return slices.Equal(m.GetLeftJobs().GetJobs(), []uint64{1, 2}) })
	keep.SetCluster("another")
	if b, err := os.ReadFile(filepath.Join(dir, "origin.json")); err != nil || string(b) != `{"cluster":"another","others":[1,2]}` {
		t.Errorf("after a session with another cluster: %s, %v", b, err)
	}
}

// TestFilesOfPurgedJobWaitForTheAnswer: another job may reuse the results of one that the coordinator has
// purged, so its files stay however long the worker is away.
func TestFilesOfPurgedJobWaitForTheAnswer(t *testing.T) {
	t.Parallel()
	x := newSite(t, 1)
	x.run(&volleyv1.JobSpec{Run: "touch file"}, 1)
	x.s.send(&volleyv1.ConnectResponse{ForgetJobs: []uint64{1}})
	x.s.send(&volleyv1.ConnectResponse{UnneededJobs: &volleyv1.JobList{Jobs: []uint64{2}}})
	eventually(t, "the answer is taken", func() bool {
		b, _ := os.ReadFile(filepath.Join(x.dir, "forgotten.json"))
		return strings.Contains(string(b), `"number":2`)
	})
	if removed := x.r.agent.procs.Cleaner.RemoveForgotten(time.Now().Add(time.Hour)); !slices.Equal(removed, []uint64{2}) || len(x.workDirs()) != 1 {
		t.Errorf("%v are removed, and %v is left", removed, x.workDirs())
	}
}

// TestAgentNotes: the file is there while the agent is, also when New fails
// late.
func TestAgentNotes(t *testing.T) {
	t.Parallel()
	c := newCoordinator(t)
	dir := t.TempDir()
	note := filepath.Join(dir, "running")
	a, err := New(Config{DataDir: dir, Dial: c.dial})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(note); err != nil {
		t.Error(err)
	}
	if err := a.Close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(note); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after Close: %v", err)
	}
	if _, err := New(Config{DataDir: dir, Dial: c.dial, SocketDir: "/" + strings.Repeat("long", 50)}); err == nil {
		t.Fatal("a socket directory that is too long was taken")
	}
	if _, err := os.Stat(note); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after a failed New: %v", err)
	}
	if err := os.MkdirAll(filepath.Join(note, "x"), 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := New(Config{DataDir: dir, Dial: c.dial}); err == nil || !strings.Contains(err.Error(), "running") {
		t.Errorf("a note that cannot be written: %v", err)
	}
}

func TestDataDirectoryKeepsFilesOfTheUser(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	hash := strings.Repeat("ab", 32)
	foreigntest.Plant(t, dir, ".part-00000.crc", "jobs/train.yaml", "jobs/7/script.sh", "jobs/007", "gangs/notes", "records/2024-05-01-12.csv",
		"output/123456.out", "blobs/"+hash, "blobs/video.part", "blobs/family.tree", "images/"+hash+"/cat.jpg", "images/.part-1/a",
		"work/thesis/v1.0/main.tex", "notes/todo", "spool/mail")
	a, err := New(Config{DataDir: dir, Dial: newCoordinator(t).dial})
	must(t, err)
	_, err = a.procs.TakeAdoption() // as with a supervisor
	must(t, err)
	must(t, a.Close())
	must(t, Sweep(dir, func(jobs []uint64) []uint64 { return jobs }))
	_, closeImages, err := OpenImages(dir, nil)
	must(t, err)
	must(t, closeImages())
}
