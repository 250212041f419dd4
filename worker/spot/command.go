// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"bytes"
	"context"
	"log/slog"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/shellscript"
)

const (
	// Longer lines are cut: no notice is that long.
	maxLine = 4096
	// maxBackoff is the longest pause before a failed command is restarted. Running for longer resets
	// the backoff.
	maxBackoff = time.Minute
)

// commandSource takes notices from the output of Config.Command.
type commandSource struct {
	line    string
	log     *slog.Logger
	backoff time.Duration // first one
}

func (s *commandSource) Name() string { return "command" }

func (s *commandSource) Watch(ctx context.Context, notify func([]Notice)) {
	log := s.log.With("source", "command")
	var holds, bad bool
	handleLine := func(line string) {
		list, err := parseNoticeText(line, time.Now())
		if err != nil {
			if bad {
				return // the immediate notice was already given
			}
			log.Error("malformed notice; treating it as an immediate shutdown", "error", err)
		}
		holds, bad = len(list) > 0, err != nil
		notify(list)
	}
	backoff := clock.NewBackoff(s.backoff, maxBackoff)
	for ctx.Err() == nil {
		began := time.Now()
		stderr, err := s.runOnce(ctx, handleLine)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			if !holds {
				handleLine("")
			}
			return
		}
		if time.Since(began) > maxBackoff {
			backoff.Reset()
		}
		// Warn only once: later failures repeat every minute for as long as the worker runs.
		level := slog.LevelDebug
		if backoff.IsFirst() {
			level = slog.LevelWarn
		}
		log.Log(ctx, level, "notice command failed; restarting it", "error", err, "stderr", stderr, "wait", backoff.Peek())
		_ = backoff.Sleep(ctx)
	}
}

// runOnce runs the command once, and returns the last line of its standard error.
func (s *commandSource) runOnce(ctx context.Context, handleLine func(string)) (stderr string, err error) {
	// Linux ends the command with the thread that started it, which has to live on.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	out := lineWriter{line: handleLine}
	errs := lineWriter{line: func(l string) { stderr = l }}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", shellscript.Strict(s.line))
	cmd.Stdout, cmd.Stderr = &out, &errs
	cmd.SysProcAttr = newSysProcAttr()
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second // for children that keep the pipes open
	if err := cmd.Start(); err != nil {
		return "", err
	}
	err = cmd.Wait()
	// The group's number is not given to others while any of its members lives.
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	errs.flush()
	if !cmd.ProcessState.Success() {
		return stderr, err // a line that it did not finish is none
	}
	out.flush()
	return stderr, nil // whatever its children did with the pipes
}

// lineWriter calls a function for each line that is written.
type lineWriter struct {
	line func(string)
	rest []byte
}

func (l *lineWriter) Write(p []byte) (int, error) {
	l.rest = append(l.rest, p...)
	for {
		i := bytes.IndexByte(l.rest, '\n')
		if i < 0 {
			l.rest = l.rest[:min(len(l.rest), maxLine)]
			return len(p), nil
		}
		l.line(string(l.rest[:min(i, maxLine)]))
		l.rest = l.rest[i+1:]
	}
}

// flush passes on a last line that has no newline.
func (l *lineWriter) flush() {
	if len(l.rest) > 0 {
		l.line(string(l.rest))
	}
}
