// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/bench/load"
	"github.com/volley-batch/volley/internal/text/render"
)

// benchFlags are the flags of one benchmark.
type benchFlags struct {
	load.Config
	command    string
	supervised bool
}

const benchHelp = `Measure a coordinator under load: the one named by --coordinator, or a temporary
one with its data in --dir or the system's temporary directory.

The journal is always on disk and fsynced. Ctrl-C stops the run and prints the
measurements so far.

dispatch and scale start workers that only pretend to run tasks, so they refuse a
coordinator that has workers or unfinished jobs. spawn and latency use the existing
workers of --coordinator; for latency these must run on this machine. jobs always
starts its own coordinator, and gives each process its number as an argument.

With -o json the report is one JSON object. The exit status is 1 if a check fails,
for example if a task was lost.
`

func newBenchCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:     "bench BENCHMARK",
		Short:   "Measure dispatch, spawn, separate jobs, latency and scale",
		Long:    benchHelp,
		Example: "  volley bench dispatch\n  volley bench scale --workers 10000 --tasks 10000000",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			return usagef("there is no benchmark %q: want dispatch, spawn, jobs, latency or scale", args[0])
		},
	}
	c.AddCommand(
		newBenchKindCommand(a, load.Dispatch, "No-op tasks through real workers: tasks per second", "tasks", "users", "jobs", "submit-first", "workers", "slots"),
		newBenchKindCommand(a, load.Spawn, "Processes with captured output: tasks per second", "tasks", "workers", "slots", "command"),
		newBenchKindCommand(a, load.Jobs, "Separate jobs of one process each, against one array: tasks per second", "tasks", "waiting", "workers", "slots", "command", "supervisor"),
		newBenchKindCommand(a, load.Latency, "From submit to the first process", "workers", "slots", "samples", "queued", "queued-on"),
		newBenchKindCommand(a, load.Scale, "Thousands of simulated workers, while more join", "tasks", "users", "jobs", "task-time", "workers", "slots", "connections", "samples"),
		newBenchServeCommand(a),
	)
	return c
}

// newBenchKindCommand returns the command of one benchmark, with only the flags that it uses.
func newBenchKindCommand(a *app, kind load.Kind, short string, flags ...string) *cobra.Command {
	o := benchFlags{Config: load.Config{Kind: kind}}
	c := &cobra.Command{
		Use: string(kind), Short: short, Long: short + ".\n\n" + benchHelp, Args: noBenchArgs, DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, _ []string) error { return runBench(a, cmd, o) },
	}
	f := c.Flags()
	for _, name := range flags {
		switch name {
		case "tasks":
			f.Uint64Var(&o.Tasks, name, 0, "tasks of the array job (default: 1,000,000; spawn and jobs: 20,000)")
		case "waiting":
			f.Uint64Var(&o.Waiting, name, 0, "keep this many separate jobs waiting by submitting more (default: submit all first)")
		case "supervisor":
			f.BoolVar(&o.supervised, name, true, "run tasks under a supervisor, as volley worker does")
		case "users":
			f.IntVar(&o.Users, name, 1, "split the tasks among this many users")
		case "jobs":
			f.IntVar(&o.Arrays, name, 0, "split the tasks into this many jobs (default: one for each user)")
		case "submit-first":
			f.BoolVar(&o.SubmitFirst, name, false, "submit all jobs before the first task runs, and start the clock then")
		case "task-time":
			f.DurationVar(&o.TaskTime, name, 20*time.Millisecond, "how long a simulated worker takes for each task; 0: no time")
		case "workers":
			f.IntVar(&o.Workers, name, 0, "number of workers to start (default: dispatch 4, scale 1000, else 1)")
		case "slots":
			f.IntVar(&o.Slots, name, 0, "tasks at once on each worker (default: dispatch 2, scale 1, else the CPUs)")
		case "connections":
			f.IntVar(&o.Connections, name, 0, "number of connections shared by the simulated workers (default: one per 100)")
		case "samples":
			f.IntVar(&o.Samples, name, 0, "number of submits to measure; for scale, the most workers that join (default: 200)")
		case "queued":
			f.Uint64Var(&o.Queued, name, 0, "number of tasks that wait in another queue during the run")
		case "queued-on":
			f.StringVar(&o.QueuedOn, name, load.QueuedOnMissing, "what the --queued tasks wait for: missing (GPUs that no node has) or busy (a worker that is full)")
			completeWords(c, name, "missing or busy")
		case "command":
			f.StringVar(&o.command, name, "", "`command` line to run, split at blanks, without a shell (default: true)")
		}
	}
	if kind != load.Jobs {
		f.DurationVar(&o.Duration, "duration", 0, "repeat for this long (latency: stop after it)")
	}
	f.Uint64Var(&o.Seed, "seed", 1, "random seed for pauses and names")
	f.BoolVar(&o.Separate, "separate", kind == load.Scale, "run the coordinator in its own process, to measure its CPU and memory")
	a.outputFlag(c, "table", "table or json")
	return c
}

func noBenchArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return &usageError{err: fmt.Errorf("%s takes no arguments, not %q", cmd.Name(), args[0]), command: cmd.CommandPath()}
	}
	return nil
}

func runBench(a *app, cmd *cobra.Command, o benchFlags) error {
	if a.output != "table" && a.output != "json" {
		return usagef("-o %q: want one of table, json", a.output)
	}
	// 0 means the default internally, so an explicit 0 is an error.
	for _, name := range []string{"tasks", "waiting", "users", "jobs", "workers", "slots", "connections", "samples"} {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "0" {
			return usagef("--%s 0: want a number from 1", name)
		}
	}
	if f := cmd.Flags().Lookup("duration"); f != nil && f.Changed && o.Duration <= 0 {
		return usagef("--duration %v: want a duration above 0", o.Duration)
	}
	if f := cmd.Flags().Lookup("command"); f != nil && f.Changed {
		if o.Command = strings.Fields(o.command); len(o.Command) == 0 {
			return usagef("--command is empty: name a program")
		}
	}
	o.Coordinator = a.addr()
	if o.Coordinator != "" && !cmd.Flags().Lookup("separate").Changed {
		o.Separate = false
	}
	if o.Separate {
		program, err := os.Executable()
		if err != nil {
			return fmt.Errorf("find this program, to start a coordinator: %w", err)
		}
		o.Program, o.Arguments = program, []string{"bench", "serve"}
	}
	if o.supervised {
		var err error
		if o.Supervisor, err = supervisorCommand(); err != nil {
			return err
		}
	}
	o.Dir, o.Version, o.Logger = a.dir, version(), a.logger()
	a.signals.stopsInOrder.Store(true)
	report, err := load.Run(cmd.Context(), o.Config)
	if report == nil {
		return err
	}
	if perr := printBench(a, report); err == nil {
		err = perr
	}
	switch {
	case err != nil:
		return err
	case report.Interrupted:
		return errInterrupted
	case !report.OK():
		return errTaskFailed
	}
	return nil
}

func printBench(a *app, r *load.Report) error {
	r.StartedAt = r.StartedAt.UTC().Truncate(time.Millisecond)
	if a.output == "json" {
		e := json.NewEncoder(a.out)
		e.SetIndent("", "  ")
		return e.Encode(r)
	}
	return r.Table(a.out, render.Style{Color: a.outStyle().Color})
}

// newBenchServeCommand returns the hidden command that runs the coordinator for --separate.
func newBenchServeCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "serve", Hidden: true, Short: "The coordinator of a benchmark", Args: noBenchArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			a.signals.stopsInOrder.Store(true)
			return load.Serve(context.WithoutCancel(cmd.Context()), a.in, a.out, version(), a.logger())
		},
	}
}
