// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/plainerror"
	"github.com/volley-batch/volley/cmd/internal/slurmface"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/sys/proxyenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// findSlurmCommand returns the command of Slurm that a whole command line names, as `squeue` or `volley slurm squeue`.
func findSlurmCommand(line []string) (name string, args []string, ok bool) {
	if name := filepath.Base(line[0]); slurmface.IsCommand(name) {
		return name, line[1:], true
	}
	if len(line) < 3 || line[1] != "slurm" {
		return "", nil, false
	}
	return line[2], line[3:], slurmface.IsCommand(line[2])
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
	face.Deliver = func(ctx context.Context, s *session, job *volleyv1.Job) error {
		return deliverEndedJobs(ctx, a, s, job)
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
	}, newSlurmInstallCommand(a))
}

func newSlurmInstallCommand(a *app) *cobra.Command {
	var mayShadow, withAccounts bool
	c := &cobra.Command{
		Use:   "install FOLDER",
		Short: "Put sbatch, squeue and the other commands into a folder",
		Long: `Create links to this program in FOLDER, named sbatch, srun, squeue, sacct, scancel,
sinfo and scontrol. No other file is replaced. To undo it, delete the links.`,
		Example: "  volley slurm install ~/.local/bin",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			links := slurmface.Installation{Folder: args[0], SearchPath: a.getenv("PATH"), Names: batchstep.CommandNames, MayShadow: mayShadow}
			if withAccounts {
				links.Names = slices.Concat(links.Names, slurmface.AccountNames)
			}
			return installSlurmCommands(a, links)
		},
	}
	c.Flags().BoolVar(&mayShadow, "force", false, "install the links even if they hide a real Slurm")
	c.Flags().BoolVar(&withAccounts, "with-accounts", false, "add sacctmgr and sshare, for tools that check their account before they submit")
	return c
}

func installSlurmCommands(a *app, links slurmface.Installation) (err error) {
	links.Program, err = os.Executable()
	if err != nil {
		return fmt.Errorf("path of this program: %w", err)
	}
	links.Folder, err = filepath.Abs(links.Folder)
	if err != nil {
		return err
	}
	if err := links.Install(); errors.Is(err, slurmface.ErrRefused) {
		return refusedf("%v", err)
	} else if err != nil {
		return err
	}
	a.printf("%s are in %s\n", strings.Join(links.Names, ", "), links.Folder)
	if !links.IsOnPath() {
		a.printf("that folder is not on PATH: add this line to ~/.profile, and run it now\n  export PATH=%s:\"$PATH\"\n", sharding.ShellQuote(links.Folder))
	}
	return nil
}
