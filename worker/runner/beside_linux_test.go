// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bufio"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// besideSet is a program beside a task, with pipes.
type besideSet struct {
	in      *os.File
	out     *bufio.Reader
	started chan *Task
	ended   chan Result
	failed  chan error
}

func runBeside(t *testing.T, r *Runner, of *Task, b Beside) *besideSet {
	t.Helper()
	ir, iw, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	or, ow, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = iw.Close()
		_ = or.Close()
	})
	b.Stdin, b.Stdout, b.Stderr = int(ir.Fd()), int(ow.Fd()), 2
	s := &besideSet{in: iw, out: bufio.NewReader(or), started: make(chan *Task, 1), ended: make(chan Result, 1), failed: make(chan error, 1)}
	go func() {
		res, err := r.RunBeside(of, &b, func(x *Task) {
			_ = ir.Close()
			_ = ow.Close()
			s.started <- x
		})
		if err != nil {
			_ = ir.Close()
			_ = ow.Close()
			s.failed <- err
			return
		}
		s.ended <- res
	}()
	return s
}

func TestBeside(t *testing.T) {
	t.Parallel()
	for _, noCgroups := range []bool{false, true} {
		r := newRunner(t, Options{NoCgroups: noCgroups})
		spec := shell(`echo up; read -r x`)
		dir := t.TempDir()
		spec.Env, spec.Dir, spec.Host = append(spec.Env, "RANK=7", "KEEP=1"), dir, true
		hold, release, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		spec.Stdin = int(hold.Fd())
		task, out, results := start(t, r, spec)
		line(t, out)

		s := runBeside(t, r, task, Beside{Line: `echo "$RANK $KEEP"; pwd; read -r l; echo "$l"; exit 5`, Env: []string{"KEEP=2"}})
		if got := line(t, s.out); got != "7 2" {
			t.Errorf("environment %q", got)
		}
		if got := line(t, s.out); got != dir {
			t.Errorf("it runs in %q", got)
		}
		if _, err := s.in.WriteString("hello\n"); err != nil {
			t.Fatal(err)
		}
		if got := line(t, s.out); got != "hello" {
			t.Errorf("it has read %q", got)
		}
		if res := <-s.ended; res.ExitCode != 5 {
			t.Errorf("%+v", res)
		}
		// Program and arguments, by the task's PATH.
		s = runBeside(t, r, task, Beside{Args: []string{"echo", "a b"}})
		if got := line(t, s.out); got != "a b" {
			t.Errorf("it has printed %q", got)
		}
		<-s.ended
		if err := <-runBeside(t, r, task, Beside{Args: []string{"no-such-program"}}).failed; err == nil || !strings.Contains(err.Error(), "no-such-program") {
			t.Errorf("%v", err)
		}
		// What has left its group and session is killed with it. It calls no exec, during which it would show no environment.
		s = runBeside(t, r, task, Beside{Line: `setsid sh -c 'echo $$; kill -STOP $$' & echo; read -r x; exit 0`})
		pids := []string{line(t, s.out), line(t, s.out)}
		escaped := pids[0] + pids[1]
		_ = s.in.Close()
		<-s.ended
		stray := int(parseNumber([]byte(escaped)))
		if stray <= 0 {
			t.Fatalf("%q is no process", escaped)
		}
		waittest.Until(t, "the end of process "+escaped, func() bool { return gone(stray) })
		// What runs beside it ends with the task.
		s = runBeside(t, r, task, Beside{Line: `trap '' TERM; echo $$; while :; do sleep 1000; done`})
		pid := pidLine(t, s.out)
		<-s.started
		_ = release.Close()
		_ = hold.Close()
		if res := <-results; res.ExitCode == 0 {
			t.Errorf("%+v", res) // read fails at the end
		}
		if !gone(pid) {
			t.Errorf("process %d lives on after the task", pid)
		}
		if res := <-s.ended; res.ExitCode != 137 {
			t.Errorf("%+v", res)
		}
		if err := <-runBeside(t, r, task, Beside{Line: "true"}).failed; !errors.Is(err, ErrEnded) {
			t.Errorf("beside a task that has ended: %v", err)
		}
	}
}

// TestBesideStopped: a stop of the task is one of what runs beside it.
func TestBesideStopped(t *testing.T) {
	t.Parallel()
	r := newRunner(t, Options{})
	spec := shell(`trap 'exit 0' TERM; echo up; while :; do sleep 0.2 & wait $!; done`)
	spec.Host = true
	task, out, results := start(t, r, spec)
	line(t, out)
	s := runBeside(t, r, task, Beside{Line: `echo up; exec sleep 1000`})
	line(t, s.out)
	<-s.started
	task.Stop("enough")
	if res := <-results; res.Reason != "enough" || res.ExitCode != 0 {
		t.Errorf("%+v", res)
	}
	if res := <-s.ended; res.ExitCode != 128+15 && res.ExitCode != 128+9 {
		t.Errorf("%+v", res)
	}
	plain, _, ended := start(t, r, shell("sleep 1000"))
	if res := <-runBeside(t, r, plain, Beside{Line: "exit 3"}).ended; res.ExitCode != 3 {
		t.Errorf("beside a task without Spec.Host: %+v", res)
	}
	plain.Kill("enough")
	<-ended
}
