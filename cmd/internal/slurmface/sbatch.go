// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/jobfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const sbatchHelp = `Usage: sbatch [OPTIONS...] SCRIPT [ARGS...]
       sbatch [OPTIONS...] --wrap=COMMAND
       sbatch [OPTIONS...] < SCRIPT

This is Volley's sbatch. It starts the script as "volley submit SCRIPT" does, and returns.
It takes the options of Slurm's sbatch, and names those that have no effect.

  -a, --array=INDEXES       run a task for each index, as in 1-100%4
  -c, --cpus-per-task=N     CPUs of each rank
  -d, --dependency=LIST     wait for other jobs, as in afterok:17:18
      --gres=gpu:N          GPUs on each node
  -J, --job-name=NAME       name of the job
      --mem=SIZE            memory on each node
  -N, --nodes=N             nodes on which srun starts ranks
  -n, --ntasks=N            ranks that srun starts
  -o, --output=PATTERN      log file (default: slurm-%j.out)
      --parsable            print only the job's id
  -t, --time=TIME           time limit, in minutes or as D-H:M:S
  -W, --wait                return when the job has ended, with its exit status
`

func runSbatch(ctx context.Context, f *Face, args []string) error {
	options, rest, err := batchscript.ParseArgs("sbatch", args)
	if err != nil {
		return err
	}
	if options.HasAny("--help", "--usage") {
		_, err := io.WriteString(f.Out, sbatchHelp)
		return err
	}
	script, err := readScript(f.In, options, rest)
	if err != nil {
		return err
	}
	directives, _ := batchscript.Read(script.Text) // the launch reports the error
	all := batchscript.Merge(directives.Options, batchscript.FromEnvironment("sbatch", os.LookupEnv), options)
	if all.HasAny("--test-only") {
		return testScript(ctx, f, script)
	}
	isQuiet := all.HasAny("--quiet")
	printsIDAlone := all.HasAny("--parsable")
	// A tool that reads both streams as one would take a warning for the id.
	isSilent := isQuiet || (printsIDAlone && areOutputsCaptured())
	return submitScript(ctx, chooseLauncher(f, isSilent), script, func(s *folder.Session, id string) error {
		switch {
		case printsIDAlone:
			fmt.Fprintln(f.Out, id)
		case !isQuiet:
			fmt.Fprintln(f.Out, "Submitted batch job "+id)
		}
		if !all.HasAny("--wait") {
			return nil
		}
		return awaitExitStatus(ctx, f, s, id)
	})
}

// readScript takes the script from --wrap, from the file that rest begins with, or from in.
func readScript(in io.Reader, options batchscript.Options, rest []string) (*jobfile.Script, error) {
	script := &jobfile.Script{Options: options}
	switch {
	case options.HasAny("--wrap") && len(rest) > 0:
		return nil, errors.New("--wrap takes no script and no arguments: put the whole command in one pair of quotes")
	case options.HasAny("--wrap"):
		script.Name = "wrap"
		script.Text = "#!/bin/sh\n" + options["--wrap"] + "\n"
		return script, nil
	case len(rest) == 0:
		script.Name = "sbatch"
		return script, script.ReadScript(in)
	}
	script.Path = rest[0]
	script.Args = rest[1:]
	if _, err := os.Stat(script.Path); err != nil {
		if found, err := exec.LookPath(script.Path); err == nil {
			script.Path = found
		}
	}
	return script, script.ReadScriptFile()
}

// areOutputsCaptured reports whether standard output and standard error lead into one pipe or file.
func areOutputsCaptured() bool {
	out, outErr := os.Stdout.Stat()
	errs, errsErr := os.Stderr.Stat()
	isOne := outErr == nil && errsErr == nil && os.SameFile(out, errs)
	return isOne && out.Mode()&os.ModeCharDevice == 0
}

// chooseLauncher returns a launcher without Volley's notes, since a user of Slurm expects a job to go on in the background.
func chooseLauncher(f *Face, isSilent bool) launch.Launcher {
	l := f.Launcher
	l.Observer.OnNote = func(string) {}
	l.Opener.Notices.Note = l.Observer.OnNote
	if isSilent {
		l.Observer.OnWarnings = func(...*volleyv1.Finding) {}
		l.Opener.Notices.OnWarnings = l.Observer.OnWarnings
	}
	return l
}

// withLaunch calls use when the job of a script is ready to be submitted.
func withLaunch(ctx context.Context, launcher launch.Launcher, source *launch.Source, use func(*launch.Launch) error) (err error) {
	l := launcher.New(launch.Request{Source: source, Detached: &folder.WorkerOptions{}})
	defer l.Close(ctx, &err, launch.Closing{OnEndingMachines: func() {}, OnWaitForOthers: func() {}})
	for _, step := range []func(context.Context) error{l.Load, l.Place, l.Prepare} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return use(l)
}

// submitScript starts a script, and calls follow with its job.
func submitScript(ctx context.Context, launcher launch.Launcher, script *jobfile.Script, follow func(s *folder.Session, id string) error) error {
	source := new(launch.Source)
	source.UseScript(script)
	return withLaunch(ctx, launcher, source, func(l *launch.Launch) error {
		if err := l.Session.TieFolderToUserQueue(); err != nil {
			return err
		}
		submitted, err := l.SubmitAll(ctx)
		if err == nil {
			err = l.Detach(ctx)
		}
		if err != nil {
			return fmt.Errorf("Batch job submission failed: %w", err) //nolint:staticcheck // Slurm's words, which tools look for
		}
		return follow(l.Session, submitted[0].Response.GetJobId())
	})
}

// testScript is --test-only.
func testScript(ctx context.Context, f *Face, script *jobfile.Script) error {
	source := new(launch.Source)
	source.UseScript(script)
	source.DryRun = true
	return withLaunch(ctx, chooseLauncher(f, false), source, func(l *launch.Launch) error {
		if _, err := l.Plan(ctx); err != nil {
			return err
		}
		l.ShowWarnings()
		_, err := fmt.Fprintln(f.Err, "sbatch: the job is valid, and was not submitted")
		return err
	})
}

// awaitExitStatus waits for a job's end. Its error has the highest exit code of the tasks, or 1 if they have none.
func awaitExitStatus(ctx context.Context, f *Face, s *folder.Session, id string) error {
	var ended *volleyv1.Job
	for job, err := range s.Watch(ctx, id, 0) {
		if err != nil {
			return err
		}
		ended = job
	}
	if err := f.Deliver(ctx, s, ended); err != nil {
		return err
	}
	if ended.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED {
		return nil
	}
	status := 1
	failed := &volleyv1.ListChildrenRequest{JobId: id, States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}}
	for task, err := range s.Children(ctx, failed) {
		if err != nil {
			return err
		}
		if attempts := task.GetAttempts(); len(attempts) > 0 {
			status = max(status, int(attempts[len(attempts)-1].GetExitCode()))
		}
	}
	return &exitError{status: status}
}
