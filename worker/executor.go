// SPDX-License-Identifier: Apache-2.0

package worker

import "github.com/volley-batch/volley/worker/executor"

// Executor runs tasks instead of processes.
type Executor interface {
	// Execute runs the task to its end and stores the outcome in r, which is zero. It is called from many
	// goroutines at once, must keep neither pointer, and must return soon after t.Stopped() is closed.
	Execute(t *Task, r *Result)
}

type (
	// Task is what an Executor runs. It is valid until Execute returns.
	Task = executor.Task
	// Result is how a task ended. The zero Result is a success.
	Result = executor.Result
)

// taskRunner runs the tasks of one slot: an executor.Slot or a customRunner.
type taskRunner interface {
	Run(t *Task, r *Result)
	// Warm returns the warm program that the last task has left; nil: none.
	Warm() *executor.WarmProgram
	// Idle is called when no task follows the last one. It ends a warm program.
	Idle()
	Close()
}

// customRunner runs tasks with Config.Executor.
type customRunner struct{ Executor }

func (c customRunner) Run(t *Task, r *Result) {
	if t.MultiNode != nil {
		if err := t.MultiNode.AwaitStart(t); err != nil {
			r.SetNotStarted(err)
			return
		}
	}
	if err := t.AwaitPermit(); err != nil {
		r.SetNotStarted(err)
		return
	}
	c.Execute(t, r)
}

func (c customRunner) Warm() *executor.WarmProgram { return nil }

func (c customRunner) Idle()  {}
func (c customRunner) Close() {}
