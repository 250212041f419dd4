// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/plainerror"
	"github.com/volley-batch/volley/cmd/internal/slurmface"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/sys/proxyenv"
)

// findSlurmCommand returns the command of Slurm that a whole command line names, as `squeue` or `volley slurm squeue`.
func findSlurmCommand(line []string) (name string, args []string, ok bool) {
	if name := filepath.Base(line[0]); slices.Contains(slurmface.Names, name) {
		return name, line[1:], true
	}
	if len(line) < 3 || line[1] != "slurm" {
		return "", nil, false
	}
	return line[2], line[3:], slices.Contains(slurmface.Names, line[2])
}

// slurmMain runs one of Slurm's commands. It bypasses cobra, since the options are Slurm's.
func slurmMain(name string, args []string) int {
	asksAboutCommand := len(args) == 1 && slices.Contains([]string{"-h", "--help", "--usage", "-V", "--version"}, args[0])
	if name == "srun" && batchstep.IsInJob() && !asksAboutCommand {
		return batchstep.RunSrun(args)
	}
	a := newApp()
	a.proxiedEnv = proxyenv.UndoInProcess()
	ctx, stop := a.signals.interruptible(context.Background())
	defer stop()
	a.out = makeInterruptible(os.Stdout, ctx.Done())
	a.err = a.signals.stderr
	face := &slurmface.Face{Launcher: newLauncher(a), In: a.in, Out: a.out, Err: a.err}
	face.DescribeError = func(err error) string {
		if refusal, ok := errors.AsType[*submit.WarningsError](err); ok {
			err = reportRefusal(a, refusal)
		}
		return plainerror.Describe(err)
	}
	face.RunInTask = func(ctx context.Context, task string, command []string, withTerminal bool) (int, error) {
		a.dir = face.Launcher.Opener.Dir
		err := runInTask(ctx, a, task, command, nil, withTerminal)
		if exit, ok := errors.AsType[*commandExit](err); ok {
			return exit.status, nil
		}
		return 0, err
	}
	return face.Run(ctx, name, args)
}

func newSlurmCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "slurm",
		Short: "Use sbatch, squeue and Slurm's other commands without Slurm",
		Long: `Volley answers to sbatch, srun, squeue, sacct, scancel, sinfo and scontrol, so that
scripts and tools that call them run unchanged. "volley slurm install" puts these
commands into a folder. "volley slurm NAME ARGS" runs one without that.`,
		Example: "  volley slurm install ~/.local/bin\n  volley slurm sbatch --array 1-10 job.sbatch\n  volley slurm squeue --me",
	})
}
