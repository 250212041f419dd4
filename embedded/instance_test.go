// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// deaf is a connection of a worker that is lost with the first result.
type deaf struct {
	grpc.ClientStream
	lost func()
}

func (d deaf) SendMsg(m any) error {
	if r, ok := m.(*volleyv1.ConnectRequest); ok {
		var report volleyv1.Report // the worker's is encoded already
		encoded, err := proto.Marshal(r.GetReport())
		if err = errors.Join(err, proto.Unmarshal(encoded, &report)); err != nil {
			return err
		}
		for _, l := range report.GetLeases() {
			if len(l.GetFinished()) > 0 {
				d.lost()
				return io.ErrUnexpectedEOF
			}
		}
	}
	return d.ClientStream.SendMsg(m)
}

// What a worker finished and could not report counts before anybody plans.
func TestSpoolBeforePlan(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	in := open(t, Config{Dir: dir})
	id := submit(t, in, &volleyv1.JobSpec{Name: "a", Command: []string{"/bin/true"}})
	lost := make(chan struct{})
	lose := sync.OnceFunc(func() { close(lost) })
	intercept := grpc.WithStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, streamer grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		s, err := streamer(ctx, desc, cc, method, opts...)
		return deaf{s, lose}, err
	})
	a, err := worker.New(worker.Config{DataDir: filepath.Join(dir, "worker"), Dial: func(context.Context) (grpc.ClientConnInterface, io.Closer, error) {
		select {
		case <-lost:
			return nil, nil, io.ErrUnexpectedEOF
		default:
		}
		conn, err := client.Connect(client.Options{Addr: in.endpoint.Addr, Token: in.endpoint.Token}, append(worker.DialOptions(), intercept)...)
		return conn, conn, err
	}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	<-lost
	cancel()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	closeNow(t, in)
	open(t, Config{Dir: dir, Worker: true, Before: func(ctx context.Context, c *client.Client) error {
		d, err := c.Job(ctx, client.Ref{ID: id})
		if err == nil && (d.Job.GetCounts().GetSucceeded() != 1 || d.Job.FinishedAttempts != 1) {
			t.Errorf("before the plan the job is %v", d.Job)
		}
		return err
	}})
}

// An instance that is about to leave runs nothing more; the job waits for the next one.
func TestLeave(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	in := open(t, Config{Dir: dir, Worker: true})
	if goOn, err := in.PrepareClose(t.Context(), false, func() { t.Error("waits for nothing") }); goOn || err != nil {
		t.Fatal(goOn, err)
	}
	id := submit(t, in, &volleyv1.JobSpec{Name: "a", Command: []string{"/bin/true"}})
	closeNow(t, in)
	in = open(t, Config{Dir: dir, Worker: true})
	if j := wait(t, in.Client(), id); j.State != volleyv1.JobState_JOB_STATE_SUCCEEDED || j.FinishedAttempts != 1 {
		t.Errorf("the job is %v", j)
	}
	guest := open(t, Config{Dir: dir, Worker: true})
	if killed, others := guest.Kill(); guest.RunsTasks() || !in.RunsTasks() || killed != 0 || others {
		t.Error("the guest of a working owner runs tasks")
	}
	if goOn, err := guest.PrepareClose(t.Context(), false, func() { t.Error("a guest waits") }); goOn || err != nil {
		t.Error(goOn, err)
	}
}

// A killed instance ends its tasks, and what was left is for the next one.
func TestKill(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	started := filepath.Join(filepath.Dir(dir), "started")
	in := open(t, Config{Dir: dir, Worker: true})
	id := submit(t, in, &volleyv1.JobSpec{Name: "a", Command: []string{"/bin/sh", "-c", "trap '' TERM; echo; test -e " + started + " && exit 0; echo > " + started + "; while :; do sleep 1; done"}})
	for _, err := range in.Logs(t.Context(), client.Ref{ID: id}, &volleyv1.ReadLogsRequest{Follow: true}) {
		if err != nil {
			t.Fatal(err)
		}
		break // it has begun
	}
	resting, cancel := context.WithCancel(t.Context())
	if _, err := in.PrepareClose(resting, false, cancel); !errors.Is(err, context.Canceled) {
		t.Errorf("leaves beside a task: %v", err)
	}
	if n, others := in.Kill(); n != 1 || others {
		t.Errorf("%d tasks killed, want 1; others: %v", n, others)
	}
	closeNow(t, in)
	in = open(t, Config{Dir: dir, Worker: true})
	if _, err := in.Client().Job(t.Context(), client.Ref{ID: id}); err != nil {
		t.Fatal(err)
	}
	if err := in.Client().Terminate(t.Context(), id, "enough"); err != nil && client.Kind(err) != client.Refused {
		t.Fatal(err)
	}
	if j := wait(t, in.Client(), id); !client.Terminal(j.State) {
		t.Errorf("the job is %v", j)
	}
	in.Kill()
}

// The tasks of other commands go on when an instance closes, its own are handed back; the next
// instance takes them over, and records what has ended between the two.
func TestOthersGoOn(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	folder := filepath.Dir(dir)
	spec := func(name string) *volleyv1.JobSpec {
		return &volleyv1.JobSpec{Name: name, Resources: &volleyv1.Resources{CpuMilli: 100}, Command: []string{
			"/bin/sh", "-c", "cd " + folder + "; echo ran >> " + name + "; until test -e go; do sleep 0.01; done; echo '{\"x\": 7}' > \"$OLDPWD/results.json\"; echo said",
		}}
	}
	own := &OwnJobs{}
	c := Config{Dir: dir, Worker: true, Supervisor: []string{os.Args[0], asSupervisor}, Own: own}
	in := open(t, c)
	other := submit(t, in, spec("other"))
	var mine string
	if err := own.Submit(func() (string, error) { mine = submit(t, in, spec("mine")); return mine, nil }); err != nil {
		t.Fatal(err)
	}
	tick := time.NewTicker(2 * time.Millisecond) // another process writes it
	defer tick.Stop()
	begun := func(name string, times int) {
		for range tick.C {
			if b, _ := os.ReadFile(filepath.Join(folder, name)); strings.Count(string(b), "ran") == times {
				return
			}
		}
	}
	begun("other", 1)
	begun("mine", 1)
	interrupted, cancel := context.WithCancel(t.Context())
	if goOn, err := in.PrepareClose(interrupted, false, cancel); !goOn || !errors.Is(err, context.Canceled) {
		t.Fatalf("leaves with the task of another command %v: %v", goOn, err)
	}
	closeNow(t, in)
	if err := os.WriteFile(filepath.Join(folder, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	in = open(t, c)
	for id, attempts := range map[string]uint64{other: 1, mine: 2} {
		if j := wait(t, in.Client(), id); j.State != volleyv1.JobState_JOB_STATE_SUCCEEDED || j.FinishedAttempts != attempts {
			t.Errorf("job %s: %v", id, j)
		}
		if out, _, err := logs(t, in, client.Ref{ID: id}, &volleyv1.ReadLogsRequest{}); out != "said\n" || err != nil {
			t.Errorf("job %s: output %q, %v", id, out, err)
		}
	}
	begun("other", 1)
	begun("mine", 2)
	if goOn, err := in.PrepareClose(t.Context(), false, func() {}); goOn || err != nil {
		t.Error(goOn, err)
	}
}

// Left tells the errors of an owner that has gone from those of a call.
func TestLeft(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	owner := open(t, Config{Dir: dir})
	guest := open(t, Config{Dir: dir})
	_, notFound := guest.Client().Job(t.Context(), client.Ref{ID: "9"})
	if owner.IsOwnerGone(notFound) || guest.IsOwnerGone(notFound) || guest.IsOwnerGone(nil) {
		t.Error("an answer is no loss")
	}
	closeNow(t, owner)
	// The next owner has another token.
	next := open(t, Config{Dir: dir})
	_, err := guest.Client().Job(t.Context(), client.Ref{ID: "9"})
	if err == nil || client.Kind(err) == client.NotFound || !guest.IsOwnerGone(err) || next.IsOwnerGone(err) {
		t.Errorf("after the owner has changed: %v", err)
	}
}

// One command at a time plans.
func TestAlone(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	owner, guest := open(t, Config{Dir: dir}), open(t, Config{Dir: dir})
	release, err := owner.LockSubmit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := guest.LockSubmit(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("both are alone: %v", err)
	}
	release()
	release, err = guest.LockSubmit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	release()
}

// slowReports is a connection of a worker on which a report takes longer than the worker needs to leave.
type slowReports struct{ grpc.ClientStream }

func (s slowReports) SendMsg(m any) error {
	if r, ok := m.(*volleyv1.ConnectRequest); ok && r.GetReport() != nil {
		select {
		case <-time.After(300 * time.Millisecond):
		case <-s.Context().Done():
			return io.ErrUnexpectedEOF
		}
	}
	return s.ClientStream.SendMsg(m)
}

// An attempt counts even if its worker detaches before the coordinator has heard of its start.
func TestAttemptStoppedByDetachCounts(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	in := open(t, Config{Dir: dir})
	intercept := grpc.WithStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, streamer grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		s, err := streamer(ctx, desc, cc, method, opts...)
		return slowReports{s}, err
	})
	a, err := worker.New(worker.Config{
		DataDir: filepath.Join(dir, "worker"), Supervisor: []string{os.Args[0], asSupervisor}, Apart: func(job uint64) bool { return job == 1 },
		Dial: func(context.Context) (grpc.ClientConnInterface, io.Closer, error) {
			conn, err := client.Connect(client.Options{Addr: in.endpoint.Addr, Token: in.endpoint.Token}, append(worker.DialOptions(), intercept)...)
			return conn, conn, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- a.Run(t.Context()) }()
	wait(t, in.Client(), submit(t, in, &volleyv1.JobSpec{Name: "starts-the-supervisor", Run: "true"}))
	started := filepath.Join(filepath.Dir(dir), "started")
	id := submit(t, in, &volleyv1.JobSpec{Name: "own", Run: "test -e " + started + " && exit; echo > " + started + "; exec sleep 600"})
	waittest.File(t, started)
	if !a.Detach() {
		t.Fatal("the agent has no supervisor")
	}
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	closeNow(t, in)
	in = open(t, Config{Dir: dir, Worker: true, Supervisor: []string{os.Args[0], asSupervisor}})
	if j := wait(t, in.Client(), id); j.FinishedAttempts != 2 {
		t.Errorf("%d attempts, want 2", j.FinishedAttempts)
	}
}
