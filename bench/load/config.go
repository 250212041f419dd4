// SPDX-License-Identifier: Apache-2.0

package load

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/volley-batch/volley/client"
)

// Kind names a benchmark.
type Kind string

// The benchmarks.
const (
	Dispatch Kind = "dispatch"
	Spawn    Kind = "spawn"
	Jobs     Kind = "jobs"
	Latency  Kind = "latency"
	Scale    Kind = "scale"
)

// What the tasks of Config.Queued wait for.
const (
	// QueuedOnMissing makes them ask for GPUs that no node has.
	QueuedOnMissing = "missing"
	// queuedOnBusy makes them wait for the worker, of which one of them takes all CPUs but one.
	queuedOnBusy = "busy"
)

// Limits of a Config.
const (
	maxTasks   = 1_000_000_000
	maxWaiting = 1_000_000
	maxWorkers = 10_000
	maxUsers   = 5000 // fewer than the ended jobs that a coordinator keeps
	maxSlots   = 1024
	maxSamples = 1_000_000
)

// Config configures a run. Zero fields get defaults.
type Config struct {
	Kind Kind
	// Tasks of the array job. Default: 1,000,000; spawn and jobs: 20,000.
	Tasks uint64
	// Waiting is how many separate jobs wait all the time: more are submitted as they start, until Tasks have
	// ended. Default: all are submitted before the first runs, unless they are more than maxWaiting.
	Waiting uint64
	// Users of dispatch and scale submit Arrays in turn, which are jobs with an equal part of Tasks each.
	// Defaults: 1, and one for each user.
	Users, Arrays int
	// SubmitFirst has dispatch submit while its workers are drained, and start the clock when they resume. Without
	// it, no-op jobs end about as fast as they come, so that few users wait at once.
	SubmitFirst bool
	// Duration: submit the array again and again for so long; latency stops
	// after it. Default: once; latency: no bound.
	Duration time.Duration
	// Workers: agents of dispatch and spawn, simulated workers of scale.
	// Default: 4; spawn and latency: 1; scale: 1000.
	Workers int
	// Slots of each worker: tasks at once. Default: 2; spawn: the CPUs; scale: 1.
	Slots int
	// TaskTime is how long a simulated worker takes for each task. Default: 0, which measures the
	// coordinator's maximum.
	TaskTime time.Duration
	// Connections that simulated workers share. Default: one for 100 workers.
	Connections int
	// Samples of latency, and at most so many joining workers of scale.
	// Default: 200.
	Samples int
	// Queued is how many tasks wait in another queue while latency is measured, and QueuedOn what for.
	// Defaults: 0 and QueuedOnMissing.
	Queued   uint64
	QueuedOn string
	// Command of spawn and jobs. Default: true, as found in PATH.
	Command []string
	// Supervisor is the command line of a supervisor for the workers that run processes; empty: tasks are
	// children of this process.
	Supervisor []string
	// Seed of the pauses between samples and of the names of workers. Default: 1.
	Seed uint64

	// Coordinator is the address of one that runs already; else Separate says
	// whether it gets a process of its own.
	Coordinator string
	Separate    bool
	// Program is the path of this executable. With Separate it is started with Arguments, which must
	// make it call Serve.
	Program   string
	Arguments []string
	// Dir: the run's own directory is made in it. Default: the system's
	// directory for temporary files.
	Dir     string
	Version string
	Logger  *slog.Logger
}

func (c *Config) setDefaults(cpus int) {
	pick := func(v *int, dispatch, spawn, latency, scale int) {
		if *v == 0 {
			*v = map[Kind]int{Dispatch: dispatch, Spawn: spawn, Jobs: spawn, Latency: latency, Scale: scale}[c.Kind]
		}
	}
	pick(&c.Workers, 4, 1, 1, 1000)
	pick(&c.Slots, 2, cpus, cpus, 1)
	if c.Tasks == 0 {
		c.Tasks = 1_000_000
		if c.Kind == Spawn || c.Kind == Jobs {
			c.Tasks = 20_000
		}
	}
	if c.Waiting == 0 && c.Kind == Jobs && c.Tasks > maxWaiting {
		c.Waiting = maxWaiting
	}
	if c.Users == 0 {
		c.Users = 1
	}
	if c.Arrays == 0 {
		c.Arrays = c.Users
	}
	if c.Samples == 0 {
		c.Samples = 200
	}
	if c.Connections == 0 {
		c.Connections = (c.Workers + 99) / 100
	}
	if c.QueuedOn == "" {
		c.QueuedOn = QueuedOnMissing
	}
	if c.Seed == 0 {
		c.Seed = 1
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

// invalid is a mistake in the options.
func invalid(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	return &client.Error{Kind: client.Invalid, Msg: text, Err: errors.New(text)}
}

// validate validates the options.
func (c *Config) validate() error {
	between := func(name string, v, least, most int64) error {
		if v < least || v > most {
			return invalid("--%s %d: want a number from %d to %d", name, v, least, most)
		}
		return nil
	}
	switch c.Kind {
	case Dispatch, Spawn, Jobs, Latency, Scale:
	default:
		return invalid("there is no benchmark %q", c.Kind)
	}
	if c.Tasks > maxTasks {
		return invalid("--tasks %d: want a number from 1 to %d", c.Tasks, maxTasks)
	}
	if c.Queued > maxTasks {
		return invalid("--queued %d: want a number from 0 to %d", c.Queued, maxTasks)
	}
	if c.Waiting > maxWaiting {
		return invalid("--waiting %d: want a number from 1 to %d", c.Waiting, maxWaiting)
	}
	if c.Kind == Jobs && c.Coordinator != "" {
		return invalid("--coordinator %s: jobs drains all workers while it submits, so it needs a coordinator of its own; leave the option out", c.Coordinator)
	}
	if c.Users > 1 && c.Coordinator != "" {
		return invalid("--users %d: only a coordinator of the benchmark's own takes jobs in the names of others; leave out --coordinator", c.Users)
	}
	if c.Arrays > 1 && c.Coordinator != "" {
		return invalid("--jobs %d: needs a coordinator of the benchmark's own; leave out --coordinator", c.Arrays)
	}
	if c.SubmitFirst && c.Coordinator != "" {
		return invalid("--submit-first: drains all workers, so it needs a coordinator of the benchmark's own; leave out --coordinator")
	}
	if err := between("users", int64(c.Users), 1, int64(min(maxUsers, c.Tasks))); err != nil {
		return err
	}
	if c.Duration < 0 {
		return invalid("--duration %v: want a duration above 0", c.Duration)
	}
	if c.TaskTime < 0 || c.TaskTime > time.Hour {
		return invalid("--task-time %v: want a duration from 0 to 1h", c.TaskTime)
	}
	if c.QueuedOn != QueuedOnMissing && c.QueuedOn != queuedOnBusy {
		return invalid("--queued-on %q: want %s or %s", c.QueuedOn, QueuedOnMissing, queuedOnBusy)
	}
	if c.QueuedOn == queuedOnBusy && c.Coordinator != "" {
		return invalid("--queued-on %s: needs a worker of known size, so it cannot be used with --coordinator", queuedOnBusy)
	}
	if c.Separate && c.Coordinator != "" {
		return invalid("--separate: the coordinator at %s has a process of its own already", c.Coordinator)
	}
	agents := int64(maxWorkers)
	if c.Kind != Scale {
		agents = 256 // each is a whole worker, with a directory of its own
	}
	return errors.Join(
		between("workers", int64(c.Workers), 1, agents),
		between("jobs", int64(c.Arrays), int64(c.Users), int64(min(maxUsers, c.Tasks))),
		between("slots", int64(c.Slots), 1, maxSlots),
		between("connections", int64(c.Connections), 1, maxWorkers),
		between("samples", int64(c.Samples), 1, maxSamples),
	)
}
