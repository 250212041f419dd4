// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// backgroundName is the first argument of the process that continues a directory's jobs after
	// their command has exited. It is not a user-facing command.
	backgroundName = "background"
	// backgroundLog is that process's log file, in the state directory.
	backgroundLog = "background.log"
	// maxBackgroundLog is the size in bytes at which the log starts over.
	maxBackgroundLog = 1 << 20
	// handoverDelay is how long the process waits before it takes the directory, so that a command
	// that follows one of the jobs can take it first.
	handoverDelay = 300 * time.Millisecond
	// The process exits after idleFor without running or waiting tasks, and after stuckFor if
	// tasks wait but cannot run. It stays while a flow has not ended.
	idleFor, stuckFor = time.Second, time.Minute
)

// continueInBackground starts the background process; the directory must be unlocked. alone lists
// the jobs that no command follows.
func continueInBackground(stderr io.Writer, dir string, n sessionOptions, alone []string) {
	log := filepath.Join(dir, backgroundLog)
	err := startBackground(dir, log, n)
	for _, id := range alone {
		if err != nil {
			fmt.Fprintf(stderr, "job %s has stopped, since no background process could be started (%v): `volley wait %s` continues it\n", id, err, id)
			continue
		}
		fmt.Fprintf(stderr, "job %s continues in the background: `volley cancel %s --terminate` ends it, its log is %s\n", id, id, log)
	}
}

func startBackground(dir, log string, n sessionOptions) error {
	flags := os.O_CREATE | os.O_WRONLY | os.O_APPEND
	if fi, err := os.Stat(log); err == nil && fi.Size() > maxBackgroundLog {
		flags |= os.O_TRUNC
	}
	out, err := os.OpenFile(log, flags, 0o600)
	if err != nil {
		return err
	}
	defer out.Close() // the child has its own descriptor
	if n.fakeGPUs != "" {
		if n.fakeGPUs, err = filepath.Abs(n.fakeGPUs); err != nil {
			return err
		}
	}
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("path of this program: %w", err)
	}
	cmd := exec.Command(program, backgroundName, "--dir", dir,
		"--cpus", strconv.FormatInt(n.capacity.GetCpuMilli(), 10), "--fake-gpus", n.fakeGPUs,
		"--max-output", strconv.FormatInt(n.maxOutput, 10))
	cmd.Dir = "/" // do not keep a directory from being unmounted
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // survive the terminal
	if err := cmd.Start(); err != nil {
		return err
	}
	return cmd.Process.Release()
}

// backgroundMain is the background process. startBackground builds its arguments.
func backgroundMain(args []string) int {
	var cpus int64
	a := newApp()
	a.verbose = true
	f := flag.NewFlagSet(backgroundName, flag.ContinueOnError)
	f.StringVar(&a.dir, "dir", "", "state directory")
	f.Int64Var(&cpus, "cpus", 0, "thousandths of CPUs of the worker; 0: all")
	fake := f.String("fake-gpus", "", fakeGPUsHelp)
	kept := f.Int64("max-output", 0, "bytes that are kept of a stream of a task; 0: as usual")
	if err := f.Parse(args); err != nil {
		return exitUsage
	}
	ctx, stop := a.signals.interruptible(context.Background())
	defer stop()
	n := sessionOptions{worker: true, fakeGPUs: *fake, maxOutput: *kept, placement: placement{isLocal: true}}
	if cpus > 0 {
		n.capacity = &volleyv1.Resources{CpuMilli: cpus}
	}
	err := runUntilIdle(ctx, a, n)
	status := exitStatus(ctx, err)
	if err != nil {
		a.printError(a.err, status, err)
	}
	return status
}

// runUntilIdle runs the directory's tasks, unless another process does, until none are left.
func runUntilIdle(ctx context.Context, a *app, n sessionOptions) (err error) {
	select {
	case <-time.After(handoverDelay):
	case <-ctx.Done():
		return nil
	}
	if _, err := os.Stat(a.dir); err != nil {
		return nil //nolint:nilerr // the user has removed it: there is nothing to continue
	}
	if n.devices, err = findDevices(n.fakeGPUs, true); err != nil {
		return err
	}
	s, err := a.openSession(ctx, n)
	if err != nil {
		return err
	}
	defer s.closeWithError(&err)
	log := a.logger().With("pid", os.Getpid())
	if !s.embedded.RunsTasks() {
		log.Info("not needed: another command runs the tasks", "dir", a.dir)
		return nil
	}
	log.Info("resuming the jobs of a command that has exited", "dir", a.dir)
	defer func() { log.Info("background process exiting", "error", err) }()
	tick := time.NewTicker(idleFor / 4)
	defer tick.Stop()
	var quiet, still time.Time
	for s.embedded.RunsTasks() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil // closing the session stops and requeues the running tasks
		case err := <-s.embedded.Err():
			return err
		}
		if !s.embedded.IsOwner() { // the owner may have exited
			if err := s.retryOnRejoin(ctx, n, func() error {
				_, err := s.ServerInfo(ctx)
				return err
			}); err != nil {
				return err
			}
		}
		runs, waits := s.embedded.Busy()
		now := time.Now()
		if runs || still.IsZero() {
			still = now
		}
		if runs || waits || quiet.IsZero() {
			quiet = now
		}
		if now.Sub(quiet) < idleFor && now.Sub(still) < stuckFor {
			continue
		}
		if len(jobsAwaitingTime(ctx, s)) > 0 {
			quiet, still = now, now
			continue
		}
		// Stop taking tasks. This fails at once if one has just started.
		over, cancel := context.WithCancelCause(ctx)
		cancel(errors.New("tasks are still running"))
		if _, err := s.embedded.PrepareClose(over, now.Sub(still) < stuckFor, func() {}); err == nil {
			return nil
		}
		quiet = now
	}
	return nil
}
