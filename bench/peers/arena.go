// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// paths are where things are outside the arena.
type paths struct {
	volley    string // the binary
	python    string // of the virtual environment; empty: there is none
	apptainer string // where install puts it
}

// arena is the place of one turn.
type arena struct {
	paths
	dir   string // empty at first; its path is short, for the sockets in it
	slots int    // tasks at once
	// errs keeps the end of what the programs say, for errors.
	errs tail
}

// environ is the environment of every program: nothing of the user's home is
// read or written.
func (a *arena) environ() []string {
	env := slices.DeleteFunc(os.Environ(), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return slices.Contains([]string{"HOME", "TMPDIR", "XDG_CONFIG_HOME", "SHELL", "PARALLEL", "PARALLEL_SHELL", "MAKEFLAGS", "MAKELEVEL", "MFLAGS"}, name) ||
			strings.HasPrefix(name, "VOLLEY_") || strings.HasPrefix(name, "RAY_") || strings.HasPrefix(name, "DASK_") || strings.HasPrefix(name, "SLURM_") ||
			strings.HasPrefix(name, "SBATCH_") || strings.HasPrefix(name, "HQ_")
	})
	return append(env, "SHELL=/bin/sh", "HOME="+a.dir, "TMPDIR="+a.dir, "XDG_CONFIG_HOME="+filepath.Join(a.dir, "config"), "SLURM_CONF="+filepath.Join(a.dir, "slurm.conf"))
}

// command prepares a program. When ctx ends it is killed with its group.
func (a *arena) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = a.dir, a.environ(), &a.errs
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 5 * time.Second
	return cmd
}

// runTimed runs a program to its end.
func (a *arena) runTimed(ctx context.Context, stdin io.Reader, name string, args ...string) (string, sample, error) {
	cmd := a.command(ctx, name, args...)
	cmd.Stdin = stdin
	var out bytes.Buffer
	cmd.Stdout = &out
	s, err := a.wait(cmd)
	return out.String(), s, err
}

// wait runs a prepared program to its end.
func (a *arena) wait(cmd *exec.Cmd) (sample, error) {
	begin := time.Now()
	err := cmd.Run()
	s := sample{seconds: time.Since(begin).Seconds()}
	if err != nil {
		return s, fmt.Errorf("%s: %w%s", filepath.Base(cmd.Path), err, a.stderrTail())
	}
	return s, nil
}

// stderrTail is the end of what the programs wrote to standard error.
func (a *arena) stderrTail() string {
	if s := strings.TrimSpace(a.errs.String()); s != "" {
		return "\n" + s
	}
	return ""
}

func (a *arena) start(ctx context.Context, name string, args ...string) (*daemon, error) {
	d := &daemon{cmd: a.command(ctx, name, args...), done: make(chan struct{})}
	d.cmd.Stdout = &a.errs
	if err := d.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() {
		d.err = d.cmd.Wait()
		close(d.done)
	}()
	return d, nil
}

// awaitReady calls check until it succeeds.
func (a *arena) awaitReady(ctx context.Context, what string, check func(context.Context) error, daemons ...*daemon) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		for _, d := range daemons {
			select {
			case <-d.done:
				return fmt.Errorf("%s ended before %s was ready: %w%s", filepath.Base(d.cmd.Path), what, errors.Join(d.err, err), a.stderrTail())
			default:
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s did not get ready: %w%s", what, errors.Join(ctx.Err(), err), a.stderrTail())
		case <-tick.C:
		}
	}
}

func (a *arena) newStartTimer(r row) (*startTimer, error) {
	s := &startTimer{path: filepath.Join(a.dir, "started"), processes: 1}
	if r == rowMultiNode {
		s.processes = jobRanks
	}
	if err := syscall.Mkfifo(s.path, 0o600); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("make a named pipe: %w", err)
	}
	var err error
	// Read and write: a reader alone would see the end of the pipe whenever a
	// process has closed it. Non-blocking, so that a deadline ends the read.
	if s.pipe, err = os.OpenFile(s.path, os.O_RDWR|syscall.O_NONBLOCK, 0); err != nil {
		return nil, err
	}
	return s, nil
}

// daemon is a program that runs until it is stopped.
type daemon struct {
	cmd  *exec.Cmd
	done chan struct{}
	err  error // set before done is closed
}

// stop asks with a signal and kills what has not ended after ten seconds.
func (d *daemon) stop(sig os.Signal) error {
	if d == nil {
		return nil
	}
	_ = d.cmd.Process.Signal(sig) // it has ended already: done says so
	select {
	case <-d.done:
	case <-time.After(10 * time.Second):
		_ = syscall.Kill(-d.cmd.Process.Pid, syscall.SIGKILL)
		<-d.done
		return fmt.Errorf("%s had to be killed", filepath.Base(d.cmd.Path))
	}
	return nil
}

// tail keeps the last bytes that were written.
type tail struct {
	mu  sync.Mutex
	buf []byte
}

const tailSize = 2 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = append(t.buf, p...)
	if n := len(t.buf) - tailSize; n > 0 {
		t.buf = append(t.buf[:0], t.buf[n:]...)
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.buf)
}
