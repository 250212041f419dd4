// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/cmd/internal/tasklog"
	"github.com/volley-batch/volley/internal/sys/firstgc"
)

// From largeMapTasks on, a map runs with a GOGC of largeMapGCPercent. Each task leaves about 70 bytes in the heap, which
// the default would double. They have no pointers, so collecting more often costs little beside starting the processes.
const (
	largeMapTasks     = 250_000
	largeMapGCPercent = 40
)

// orderedOutput prints the tasks of one job for runOptions.logsInOrder. Its methods do nothing for nil.
type orderedOutput struct {
	printer *tasklog.OrderedPrinter
	jobID   string
	// isHeldBack is set if the run may go on with another job, which would print the same records again.
	isHeldBack     bool
	hasFailedWrite atomic.Bool
}

// newOrderedOutput returns nil unless the run prints in order.
func newOrderedOutput(r *runner, started launch.Started) *orderedOutput {
	if !r.options.logsInOrder || r.output == nil {
		return nil
	}
	if r.job.Size >= largeMapTasks {
		firstgc.SetPercent(largeMapGCPercent)
	}
	o := &orderedOutput{jobID: started.JobID, isHeldBack: !started.IsOwn() || started.HadFailures}
	o.printer = tasklog.NewOrderedPrinter(r.session, r.out, r.err, func() {
		o.hasFailedWrite.Store(true)
		r.interrupt()
	})
	return o
}

// hasLostReader reports whether a write has failed, as after `| head`. The job is then stopped without a word.
func (o *orderedOutput) hasLostReader() bool { return o != nil && o.hasFailedWrite.Load() }

// start is as tasklog.OrderedPrinter.Start.
func (o *orderedOutput) start(ctx context.Context) (stop func(hasEnded bool)) {
	if o == nil || o.isHeldBack {
		return func(bool) {}
	}
	return o.printer.Start(ctx, o.jobID)
}

// printRest prints what was held back of the ended job, and returns the error of a write that has failed.
func (o *orderedOutput) printRest(ctx context.Context) error {
	if o == nil {
		return nil
	}
	if o.isHeldBack {
		o.printer.Start(ctx, o.jobID)(true)
	}
	err := o.printer.WriteError()
	if isClosedStdout(err) {
		return &reportedError{errors.Join(err, errInterrupted)}
	}
	return err
}

// checkIsWhole returns an error if output was cut or lost. It follows finish.
func (o *orderedOutput) checkIsWhole() error {
	if o == nil {
		return nil
	}
	return o.printer.ReadError()
}
