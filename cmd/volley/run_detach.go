// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"runtime"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/job/jobfile"
)

// runOrDetach follows a job to its end or, with -d, leaves it running.
func runOrDetach(cmd *cobra.Command, a *app, o runOptions) error {
	if err := o.from.applyKeyFlags(); err != nil {
		return err
	}
	o.logsGiven = cmd.Flags().Changed("logs")
	hasManyTasks := o.from.IsReusableLine() || o.from.keys.Array != ""
	mayLackOwnWorker := o.on != "" || o.from.detach
	stopsAtFailure := hasManyTasks && !o.keepGoing // then no worker may hold tasks in reserve
	if stopsAtFailure && o.on == "" && opener(a).UsesFolder() {
		o.jobs = cmp.Or(o.jobs, runtime.GOMAXPROCS(0))
	}
	if stopsAtFailure || (o.from.detach && !o.keepGoing) {
		o.from.PrependSettings(jobfile.Setting{Typed: "--keep-going=false", Key: "maxFailures", Value: "0"})
		o.keepGoing = true
	}
	wouldShrinkWorker := o.jobs < runtime.GOMAXPROCS(0) // and so hold up the folder's other lines
	cannotBoundWorker := mayLackOwnWorker || wouldShrinkWorker
	needsOwnBound := stopsAtFailure || (hasManyTasks && cannotBoundWorker)
	if needsOwnBound && o.jobs > 0 {
		atOnce := strconv.Itoa(o.jobs)
		o.from.PrependSettings(jobfile.Setting{Typed: "--jobs " + atOnce, Key: "concurrency", Value: atOnce})
		if o.on != "" || wouldShrinkWorker {
			o.jobs = 0
		}
	}
	if !o.from.detach || o.from.DryRun {
		return runJob(cmd.Context(), a, o)
	}
	switch {
	case o.logs:
		return usagef("-d returns at once, so it cannot show --logs: `volley logs -f` follows them")
	case o.from.PassesStdin:
		return usagef("--stdin does not work with -d: write the input to a file, and run `sh -c 'PROGRAM < FILE'`")
	case cmd.Flags().Changed("keep-age") || cmd.Flags().Changed("keep-jobs"):
		return usagef("--keep-age and --keep-jobs hold while this command runs, and with -d it returns at once")
	}
	worker, err := parseWorkerFlags(o)
	if err != nil {
		return err
	}
	applyReuseFlags(&o.from.Source, o.fresh)
	return runSubmit(cmd.Context(), a, submitOptions{from: o.from, on: o.on, yes: o.yes, worker: worker})
}
