// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/rsh"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
)

// fakeCaller is a serverStream that records what it is sent.
type fakeCaller struct {
	ctx context.Context
	in  chan *volleyv1.ExecRequest
	// hold is called before anything is taken.
	hold func()

	mu   sync.Mutex
	out  bytes.Buffer
	took int
	end  *volleyv1.ExecEnd
}

func (f *fakeCaller) Context() context.Context { return f.ctx }

func (f *fakeCaller) Recv() (*volleyv1.ExecRequest, error) {
	select {
	case m := <-f.in:
		return m, nil
	case <-f.ctx.Done():
		return nil, io.EOF
	}
}

func (f *fakeCaller) Send(m *volleyv1.ExecResponse) error {
	if f.hold != nil {
		f.hold()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.out.Write(m.GetStdout())
	f.took += int(m.GetStdinTaken())
	if m.GetEnd() != nil {
		f.end = m.GetEnd()
	}
	return nil
}

// fakeProgram is a program that ends when it is told, or killed.
type fakeProgram struct {
	end  chan struct{}
	once sync.Once
	sigs chan syscall.Signal
}

func newProgram() *fakeProgram {
	return &fakeProgram{end: make(chan struct{}), sigs: make(chan syscall.Signal, 8)}
}

func (p *fakeProgram) Signal(sig syscall.Signal) { p.sigs <- sig }
func (p *fakeProgram) Stop()                     { p.once.Do(func() { close(p.end) }) }

func (p *fakeProgram) Wait() (runner.Result, error) {
	<-p.end
	return runner.Result{}, nil
}

// pipes are those of a program, with its ends, which stay open until the test ends:
// something that it has left has them.
func pipes(t *testing.T) (ours, theirs [3]*os.File) {
	t.Helper()
	for i := range ours {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		if ours[i], theirs[i] = r, w; i == 0 {
			ours[i], theirs[i] = w, r
		}
	}
	t.Cleanup(func() { closeFiles(theirs) })
	return ours, theirs
}

// TestProgramSlowReader: what a program has written before its end is not lost when
// nobody takes it for longer than the rest is waited for.
func TestProgramSlowReader(t *testing.T) {
	t.Parallel()
	ours, theirs := pipes(t)
	const size = 60 << 10 // a pipe has it
	if _, err := theirs[1].Write(make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	run := newProgram()
	run.Stop()
	f := &fakeCaller{ctx: t.Context(), hold: sync.OnceFunc(func() { <-time.After(drainTimeout + drainTimeout/4) })}
	if err := relayProgram(f, run, ours); err != nil {
		t.Fatal(err)
	}
	if f.out.Len() != size || f.end == nil {
		t.Errorf("%d bytes of %d, end %v", f.out.Len(), size, f.end)
	}
}

// TestProgramFullStdin: a program that does not read gets its signals, and its end is
// that of its stdin, though something has that which does not read either.
func TestProgramFullStdin(t *testing.T) {
	t.Parallel()
	ours, _ := pipes(t)
	run := newProgram()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f := &fakeCaller{ctx: ctx, in: make(chan *volleyv1.ExecRequest)}
	done := make(chan error, 1)
	go func() { done <- relayProgram(f, run, ours) }()
	say := func(m *volleyv1.ExecRequest) {
		t.Helper()
		select {
		case f.in <- m:
		case <-time.After(patience):
			t.Fatal("the end of the program's side does not listen")
		}
	}
	for range rsh.Window / chunkBytes {
		say(&volleyv1.ExecRequest{Stdin: make([]byte, chunkBytes)})
	}
	say(&volleyv1.ExecRequest{Signal: uint32(syscall.SIGUSR1)})
	select {
	case <-run.sigs:
	case <-time.After(patience):
		t.Fatal("the signal waits behind stdin")
	}
	run.Stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if f.took >= rsh.Window {
		t.Errorf("%d bytes were taken, which nobody has read", f.took)
	}
	if _, err := ours[0].Write([]byte("x")); !errors.Is(err, os.ErrClosed) {
		t.Errorf("its stdin after its end: %v", err)
	}
}
