// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/worker/limit"
)

// TestHelperLimit is `volley limit` when TestLimitRun starts it, with the words of
// HELPER_LIMIT, a line each.
func TestHelperLimit(t *testing.T) {
	words := os.Getenv("HELPER_LIMIT")
	if words == "" {
		return // an ordinary run of the tests: nothing to help
	}
	a := newApp()
	ctx, stop := a.signals.interruptible(t.Context())
	defer stop()
	c := &cobra.Command{Use: "limit", SilenceErrors: true, SilenceUsage: true}
	c.AddCommand(newLimitAcquireCommand(a), newLimitRunCommand(a))
	c.SetArgs(strings.Split(words, "\n"))
	err := c.ExecuteContext(ctx)
	status := exitStatus(ctx, err)
	if _, told := errors.AsType[*reportedError](err); err != nil && !told {
		a.printError(os.Stderr, status, err)
	}
	os.Exit(status)
}

// oneLimit is a worker with a limit "one" of so many slots.
type oneLimit struct {
	free  chan uint64 // tokens
	lost  chan struct{}
	waits chan struct{} // one for each that has to wait
	conns sync.WaitGroup
}

func (l *oneLimit) Take(ctx context.Context, r limit.Request) (limit.Permit, error) {
	if r.Limits[0].GetName() != "one" {
		return nil, &limit.RefusedError{Reason: "there is no limit " + r.Limits[0].GetName()}
	}
	select {
	case token := <-l.free:
		return &oneSlot{l, token}, nil
	default:
		l.waits <- struct{}{}
	}
	select {
	case token := <-l.free:
		return &oneSlot{l, token}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *oneLimit) Signal(string, limit.Signal) {}

type oneSlot struct {
	l     *oneLimit
	token uint64
}

func (s *oneSlot) Use() error            { return nil }
func (s *oneSlot) Tokens() []uint64      { return []uint64{s.token} }
func (s *oneSlot) Lost() <-chan struct{} { return s.l.lost }
func (s *oneSlot) Release()              { s.l.free <- s.token + 1 }

// newOneLimit answers on a socket as the worker of a task does. The first token is 5.
func newOneLimit(t *testing.T) (l *oneLimit, path string) {
	t.Helper()
	l = &oneLimit{free: make(chan uint64, 1), lost: make(chan struct{}), waits: make(chan struct{}, 9)}
	l.free <- 5
	path = filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	l.conns.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			l.conns.Go(func() {
				defer conn.Close()
				lines := limit.NewLineServer(limit.Requester{Taker: l}, func(b []byte) bool {
					_, err := conn.Write(b)
					return err == nil
				})
				defer lines.Close()
				for in, more := bufio.NewScanner(conn), true; more; {
					more = in.Scan() && lines.Serve(in.Bytes())
				}
			})
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		l.conns.Wait()
	})
	return l, path
}

type limitProcess struct {
	*exec.Cmd
	out, err bytes.Buffer
}

func startLimit(t *testing.T, socket string, words ...string) *limitProcess {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p := &limitProcess{Cmd: exec.Command(exe, "-test.run=^TestHelperLimit$")}
	p.Env = append(os.Environ(), "HELPER_LIMIT="+strings.Join(words, "\n"), "VOLLEY_SOCKET="+socket, "GORACE=atexit_sleep_ms=0")
	p.Env = append(p.Env, "TMPDIR="+t.TempDir()) // the helper exits before testscript removes its copy of the program
	p.Stdout, p.Stderr = &p.out, &p.err
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *limitProcess) want(t *testing.T, status int, out, errs string) {
	t.Helper()
	_ = p.Wait() // the status says it
	if got := p.ProcessState.ExitCode(); got != status || p.out.String() != out || !strings.Contains(p.err.String(), errs) || errs == "" && p.err.Len() > 0 {
		t.Errorf("exit status %d, want %d\nstdout %q, want %q\nstderr %q, want %q", got, status, p.out.String(), out, p.err.String(), errs)
	}
}

func TestLimitRun(t *testing.T) {
	t.Parallel()
	l, socket := newOneLimit(t)
	run := func(script string) *limitProcess {
		return startLimit(t, socket, "run", "one", "--", "/bin/sh", "-c", script)
	}
	run(`echo "token $VOLLEY_LIMIT_TOKEN"; exit 7`).want(t, 7, "token 5\n", "")
	startLimit(t, socket, "acquire", "one").want(t, 0, "", "")
	startLimit(t, socket, "acquire", "one", "--tokens", "5", "--cost", "bytes=3", "-o", "json").want(t, 0, `{"permit":1,"tokens":{"one":7}}`+"\n", "")
	startLimit(t, socket, "acquire", "two").want(t, exitRefused, "", "there is no limit two")
	startLimit(t, socket, "acquire", "one", "--cost", "bytes").want(t, exitUsage, "", "--cost bytes: want")
	startLimit(t, socket, "run", "one", "true").want(t, exitUsage, "", "NAME -- COMMAND...")
	startLimit(t, socket, "run", "one", "--", "/nonexistent").want(t, exitUsage, "", "/nonexistent")
	startLimit(t, "", "acquire", "one").want(t, exitUnreachable, "", "there is no .volley here")

	// Signals are the command's, also a second one.
	ready := filepath.Join(t.TempDir(), "ready")
	p := run(`trap 'n=x$n' INT; trap 'echo "ends $n"; exit 3' TERM; : > ` + ready + `; while :; do sleep 0.01; [ -z "$n" ] || : > ` + ready + `$n; done`)
	for _, path := range []string{ready, ready + "x", ready + "xx"} {
		waittest.File(t, path)
		s := syscall.SIGINT
		if path == ready+"xx" {
			s = syscall.SIGTERM
		}
		if err := p.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	p.want(t, 3, "ends xx\n", "")

	// Who waits can be interrupted, and has no slot then.
	token := <-l.free
	for len(l.waits) > 0 {
		<-l.waits // for the one before
	}
	for _, words := range [][]string{{"acquire", "one"}, {"run", "one", "--", "true"}} {
		p := startLimit(t, socket, words...)
		<-l.waits
		if err := p.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		p.want(t, exitInterrupted, "", "")
	}
	l.free <- token

	// The command ends with its slot.
	p = run(`: > ` + ready + `lost; while :; do sleep 0.01; done`)
	waittest.File(t, ready+"lost")
	close(l.lost)
	p.want(t, 137, "", "the slot of limit one was lost")
}
