// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// startTimer measures from a submission until all processes of it have said so
// through a named pipe. Every contestant starts the same shell line.
type startTimer struct {
	path string
	pipe *os.File
	// processes is how many processes a submission has.
	processes int
}

// script is what the process runs.
func (s *startTimer) script() string { return "echo >" + s.path }

// measure calls submit, waits for the process, and calls settle, which returns
// when the system is idle again.
func (s *startTimer) measure(ctx context.Context, samples int, submit, settle func(context.Context) error) (sample, error) {
	var out sample
	stop := context.AfterFunc(ctx, func() { _ = s.pipe.SetReadDeadline(time.Now()) })
	defer stop()
	buf := make([]byte, s.processes)
	for range samples {
		begin := time.Now()
		if err := submit(ctx); err != nil {
			return out, err
		}
		if _, err := io.ReadFull(s.pipe, buf); err != nil {
			return out, fmt.Errorf("wait for the processes: %w", errors.Join(ctx.Err(), err))
		}
		took := time.Since(begin)
		if err := settle(ctx); err != nil {
			return out, err
		}
		out.latencies = append(out.latencies, took.Seconds()*1e3)
		out.seconds += took.Seconds()
	}
	return out, nil
}

func (s *startTimer) close() { _ = s.pipe.Close() } // nothing was written

// measureProgram measures programs without a server: the program is started, and then
// its first process.
// said is what it has written to its standard error.
func (s *startTimer) measureProgram(ctx context.Context, samples int, said func() string, program func(context.Context) *exec.Cmd) (sample, error) {
	var ended chan error
	var failed error
	out, err := s.measure(ctx, samples, func(ctx context.Context) error {
		cmd := program(ctx)
		cmd.Stdout = io.Discard
		if err := cmd.Start(); err != nil {
			return err
		}
		ended = make(chan error, 1)
		go func() {
			err := cmd.Wait()
			if err != nil {
				// Nothing more will come.
				_ = s.pipe.SetReadDeadline(time.Now())
			}
			ended <- err
		}()
		return nil
	}, func(context.Context) error {
		failed = <-ended
		return failed
	})
	if err != nil && failed == nil && ctx.Err() == nil && ended != nil {
		failed = <-ended
	}
	if failed != nil {
		err = fmt.Errorf("it failed: %w%s", failed, said())
	}
	return out, err
}
