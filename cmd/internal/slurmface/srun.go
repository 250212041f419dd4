// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/jobfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const srunHelp = `Usage: srun [OPTIONS...] COMMAND [ARGS...]

This is Volley's srun. In a batch script it starts ranks on the nodes of the job.
Elsewhere it first waits for a job of its own, which ends with the command.

  -c, --cpus-per-task=N     CPUs of each rank
      --gres=gpu:N          GPUs on each node
      --jobid=JOB           run in a job that is running
  -l, --label               begin each line with its rank
      --mem=SIZE            memory on each node
  -N, --nodes=N             number of nodes
  -n, --ntasks=N            number of ranks
      --pty                 give the command your terminal, as in: srun --pty bash
  -t, --time=TIME           time limit, in minutes or as D-H:M:S
`

// optionsOfAllocation are those of srun that say what its own job is. The others are about the ranks.
var optionsOfAllocation = strings.Fields(`--job-name --comment --partition --account --qos --constraint --nodes --ntasks --ntasks-per-node
	--cpus-per-task --cpus-per-gpu --mincpus --gres --gpus --gpus-per-node --gpus-per-task --mem --mem-per-cpu --mem-per-gpu --exclusive
	--time --signal --dependency --begin --hold --priority`)

// queuedNoteAfter is how long srun waits for its job before it says so.
const queuedNoteAfter = time.Second

// runSrun is srun outside of a job. Package batchstep has the one inside, which this one ends up calling.
func runSrun(ctx context.Context, f *Face, args []string) error {
	options, command, err := batchscript.ParseArgs("srun", args)
	switch {
	case err != nil:
		return err
	case options.HasAny("--help", "--usage"):
		_, err := io.WriteString(f.Out, srunHelp)
		return err
	case len(command) == 0:
		return errors.New("no command is given")
	case options.HasAny("--jobid"):
		return f.Launcher.Opener.With(ctx, folder.Needs{}, func(s *folder.Session) error {
			ref, err := resolveJobID(ctx, s.Client, options["--jobid"])
			if err != nil {
				return err
			}
			return attachRanks(ctx, f, ref.String(), args, options.HasAny("--pty"))
		})
	}
	allocation := maps.Clone(options)
	maps.DeleteFunc(allocation, func(name, _ string) bool { return !slices.Contains(optionsOfAllocation, name) })
	// A script without text only holds its resources.
	script := &jobfile.Script{Name: filepath.Base(command[0]), Options: allocation}
	return submitScript(ctx, chooseLauncher(f, options.HasAny("--quiet")), script, func(s *folder.Session, id string) error {
		job, err := awaitStart(ctx, s.Client, id, f.Err)
		if err == nil {
			err = attachRanks(ctx, f, client.ChildRef(job, 0).String(), args, options.HasAny("--pty"))
		}
		if _, hasRun := errors.AsType[*exitError](err); err != nil && !hasRun { // otherwise the job ends by itself
			_ = s.Terminate(context.WithoutCancel(ctx), id, "srun has ended") // it may have ended already
		}
		return err
	})
}

// awaitStart returns the job when it runs.
func awaitStart(ctx context.Context, c *client.Client, id string, notes io.Writer) (*volleyv1.Job, error) {
	note := time.AfterFunc(queuedNoteAfter, func() { fmt.Fprintf(notes, "srun: job %s queued and waiting for resources\n", id) })
	defer note.Stop()
	var last *volleyv1.Job
	for job, err := range c.Watch(ctx, id, 20*time.Millisecond) {
		if err != nil {
			return nil, err
		}
		if job.GetCounts().GetRunning() > 0 {
			return job, nil
		}
		last = job
	}
	return nil, fmt.Errorf("job %s has ended before it could be used: %s", id, last.GetStatusReason())
}

// attachRanks runs srun with args in a task. An exit status other than 0 is an exitError.
func attachRanks(ctx context.Context, f *Face, task string, args []string, withTerminal bool) error {
	status, err := f.RunInTask(ctx, task, slices.Concat([]string{"volley", "batch-step", "attach"}, args), withTerminal)
	if err != nil || status == 0 {
		return err
	}
	return &exitError{status: status}
}
