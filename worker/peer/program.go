// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/cluster/rsh"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
)

// FindRank waits for the rank beside which a program is to run, and checks the caller's secret.
type FindRank func(ctx context.Context, start *volleyv1.ExecStart) (Rank, error)

// Rank runs programs beside its own process.
type Rank interface {
	// RunBeside starts a program with these files as stdin, stdout and stderr. The caller closes its
	// descriptors afterwards.
	RunBeside(ctx context.Context, b *runner.Beside, files [3]*os.File) (Program, error)
}

// Program runs beside a rank.
type Program interface {
	Signal(sig syscall.Signal)
	// Stop ends it, with a short grace.
	Stop()
	// Wait must be called, once.
	Wait() (runner.Result, error)
}

// serverStream is the program's end of PeerService.Exec.
type serverStream interface {
	Context() context.Context
	Recv() (*volleyv1.ExecRequest, error)
	Send(*volleyv1.ExecResponse) error
}

const (
	// drainTimeout is how long output is waited for after the program has ended: a process that it has
	// left may keep the pipe open. What the pipe holds then is still read, up to maxPipeBytes.
	drainTimeout = time.Second
	maxPipeBytes = 1 << 20
	chunkBytes   = 32 << 10
	// exitNotStarted is the exit code of a program that could not be started, as in a shell.
	exitNotStarted = 127
)

// runProgram runs a program beside a rank and sends how it has ended. An error: the caller has gone.
func runProgram(stream serverStream, start *volleyv1.ExecStart, find FindRank) error {
	rank, err := find(stream.Context(), start)
	if err != nil {
		return sendEnd(stream, exitNotStarted, err)
	}
	theirs, ours, err := openPipes()
	if err != nil {
		return sendEnd(stream, exitNotStarted, err)
	}
	b := &runner.Beside{Line: start.GetLine(), Args: start.GetArgv()}
	for _, e := range start.GetEnv() {
		b.Env = append(b.Env, e.GetName()+"="+e.GetValue())
	}
	if err := stream.Send(&volleyv1.ExecResponse{Begun: true}); err != nil {
		closeFiles(theirs, ours)
		return err
	}
	program, err := rank.RunBeside(stream.Context(), b, theirs)
	closeFiles(theirs)
	if err != nil {
		closeFiles(ours)
		return sendEnd(stream, exitNotStarted, err)
	}
	return relayProgram(stream, program, ours)
}

// openPipes returns the program's and the worker's ends of pipes for stdin, stdout and stderr.
func openPipes() (theirs, ours [3]*os.File, err error) {
	theirs[0], ours[0], err = os.Pipe()
	for i := 1; i < len(ours) && err == nil; i++ {
		ours[i], theirs[i], err = os.Pipe()
	}
	if err != nil {
		closeFiles(theirs, ours)
	}
	return theirs, ours, err
}

func closeFiles(sets ...[3]*os.File) {
	for _, files := range sets {
		for _, f := range files {
			if f != nil {
				_ = f.Close() // one end of a pipe
			}
		}
	}
}

func sendEnd(stream serverStream, code uint32, err error) error {
	end := &volleyv1.ExecEnd{ExitCode: code}
	if err != nil {
		end.Error = err.Error()
	}
	return stream.Send(&volleyv1.ExecResponse{End: end})
}

// relayProgram copies between the stream and the pipes of a program until that has ended, and closes
// the pipes.
func relayProgram(stream serverStream, program Program, pipes [3]*os.File) error {
	stop := context.AfterFunc(stream.Context(), func() {
		if revocationOf(stream.Context()) != nil {
			program.Signal(syscall.SIGKILL) // no grace for the program of a revoked worker
		}
		program.Stop()
	})
	defer stop()
	var mu sync.Mutex // serialises stream.Send
	send := func(m *volleyv1.ExecResponse) error {
		mu.Lock()
		defer mu.Unlock()
		return stream.Send(m)
	}
	in := newStdinBuffer(pipes[0])
	go in.copyLoop(func(n int) error { return send(&volleyv1.ExecResponse{StdinTaken: uint32(n)}) })
	go func() { // ends with the stream, after this function has returned
		for {
			m, err := stream.Recv()
			if err != nil {
				if !errors.Is(err, io.EOF) {
					program.Stop()
				}
				in.closeInput()
				return
			}
			if sig := m.GetSignal(); sig > 0 && sig < 65 {
				program.Signal(syscall.Signal(sig))
			}
			in.add(m.GetStdin())
			if m.GetStdinEnd() {
				in.closeInput()
			}
		}
	}()
	var out sync.WaitGroup
	for i := 1; i <= 2; i++ {
		out.Go(func() {
			err := drainPipe(pipes[i], func(b []byte) error {
				if i == 2 {
					return send(&volleyv1.ExecResponse{Stderr: b})
				}
				return send(&volleyv1.ExecResponse{Stdout: b})
			})
			if err != nil {
				program.Stop()
			}
		})
	}
	res, err := program.Wait()
	in.programEnded()
	for _, f := range pipes[1:] {
		_ = f.SetReadDeadline(time.Now().Add(drainTimeout)) // pipes have deadlines
	}
	out.Wait()
	<-in.copied
	closeFiles([3]*os.File{pipes[1], pipes[2]})
	if err != nil {
		return sendEnd(stream, exitNotStarted, err)
	}
	if res.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED {
		return sendEnd(stream, exitNotStarted, errors.New(res.Reason))
	}
	return sendEnd(stream, uint32(res.ExitCode), nil)
}

// drainPipe reads a pipe to its end, or until its deadline has passed and it is empty. It returns only
// errors of send.
func drainPipe(f *os.File, send func([]byte) error) error {
	buf := make([]byte, chunkBytes)
	for rest := -1; rest != 0; {
		var n int
		var err error
		if rest < 0 {
			n, err = f.Read(buf)
		} else {
			n, err = readNow(f, buf[:min(rest, len(buf))])
			rest -= n
		}
		if n > 0 {
			if err := send(buf[:n]); err != nil {
				return err
			}
		}
		if rest < 0 && errors.Is(err, os.ErrDeadlineExceeded) {
			rest = maxPipeBytes
		} else if err != nil {
			return nil // end of the output
		}
	}
	return nil
}

// readNow reads without blocking, and returns io.EOF if the pipe is empty.
func readNow(f *os.File, buf []byte) (n int, err error) {
	if err := f.SetReadDeadline(time.Time{}); err != nil {
		return 0, err
	}
	raw, err := f.SyscallConn()
	if err != nil {
		return 0, err
	}
	rerr := raw.Read(func(fd uintptr) bool {
		for {
			n, err = syscall.Read(int(fd), buf)
			if !errors.Is(err, syscall.EINTR) {
				return true
			}
		}
	})
	if err = errors.Join(rerr, err); err != nil || n <= 0 {
		return 0, errors.Join(err, io.EOF)
	}
	return n, nil
}

// stdinBuffer holds input that the program has not read yet.
type stdinBuffer struct {
	to     *os.File
	copied chan struct{} // closed when copyLoop has returned

	mu      sync.Mutex
	changed sync.Cond
	data    []byte // at most rsh.Window bytes
	// eof: the caller sends no more. ended: the program reads no more.
	eof, ended bool
}

func newStdinBuffer(to *os.File) *stdinBuffer {
	in := &stdinBuffer{to: to, copied: make(chan struct{})}
	in.changed.L = &in.mu
	return in
}

// add blocks only when the caller exceeds its window.
func (in *stdinBuffer) add(b []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for len(b) > 0 {
		for len(in.data) >= rsh.Window && !in.ended {
			in.changed.Wait()
		}
		if in.ended || in.eof {
			return
		}
		n := min(len(b), rsh.Window-len(in.data))
		in.data, b = append(in.data, b[:n]...), b[n:]
		in.changed.Broadcast()
	}
}

func (in *stdinBuffer) closeInput() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.eof = true
	in.changed.Broadcast()
}

func (in *stdinBuffer) programEnded() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.ended = true
	in.changed.Broadcast()
	// A process that it has left may hold the pipe without reading.
	_ = in.to.SetWriteDeadline(time.Now())
}

// copyLoop writes the input to the program and acknowledges each write, which lets the caller send
// more. Input that comes after the program has stopped reading is dropped and not acknowledged.
func (in *stdinBuffer) copyLoop(acknowledge func(int) error) {
	defer close(in.copied)
	defer in.to.Close()
	var b []byte
	for {
		in.mu.Lock()
		in.data = in.data[len(b):]
		in.changed.Broadcast()
		for len(in.data) == 0 && !in.eof && !in.ended {
			in.changed.Wait()
		}
		b = in.data[:min(len(in.data), chunkBytes)]
		ended := in.ended
		in.mu.Unlock()
		if len(b) == 0 || ended {
			return
		}
		_, err := in.to.Write(b)
		if err == nil {
			err = acknowledge(len(b))
		}
		if err != nil {
			in.mu.Lock()
			in.ended = true
			in.changed.Broadcast()
			in.mu.Unlock()
			return
		}
	}
}
