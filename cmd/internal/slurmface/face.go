// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/launch"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Face has what Slurm's commands get from the program.
type Face struct {
	Launcher launch.Launcher
	In       io.Reader
	Out, Err io.Writer
	// RunInTask is `volley shell TASK -- COMMAND`, and returns the command's exit status.
	RunInTask func(ctx context.Context, task string, command []string, withTerminal bool) (status int, err error)
	// Deliver puts what an ended job has written on other machines into its folder.
	Deliver func(context.Context, *folder.Session, *volleyv1.Job) error
	// DescribeError puts an error into words for the user. If it is nil, the error's own text is printed.
	DescribeError func(error) string
}

// commands get their arguments without the name.
var commands = map[string]func(ctx context.Context, f *Face, args []string) error{
	"sacct":    withOptions(sacctUsage, sacctOptions, runSacct),
	"sacctmgr": runSacctmgr,
	"sbatch":   runSbatch,
	"scancel":  withOptions(scancelUsage, scancelOptions, runScancel),
	"scontrol": withOptions(scontrolUsage, scontrolOptions, runScontrol),
	"sinfo":    withOptions(sinfoUsage, sinfoOptions, runSinfo),
	"squeue":   withOptions(squeueUsage, squeueOptions, runSqueue),
	"srun":     runSrun,
	"sshare":   listNoAccounts,
}

// IsCommand reports whether the face answers to a name.
func IsCommand(name string) bool { return commands[name] != nil }

// Run runs a command, and returns its exit status.
func (f *Face) Run(ctx context.Context, name string, args []string) int {
	err := f.run(ctx, name, args)
	if err == nil {
		return 0
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return statusInterrupted
	}
	exit, ok := errors.AsType[*exitError](err)
	if !ok {
		exit = &exitError{status: 1, err: err}
	}
	if exit.err != nil {
		f.printError(name, exit.err)
	}
	return exit.status
}

func (f *Face) run(ctx context.Context, name string, args []string) error {
	command, ok := commands[name]
	if !ok {
		return fmt.Errorf("no such command: want one of %s", strings.Join(slices.Sorted(maps.Keys(commands)), ", "))
	}
	if len(args) > 0 && (args[0] == "--version" || args[0] == "-V") {
		fmt.Fprintln(f.Out, versionLine)
		return nil
	}
	if err := chooseState(f.Launcher.Opener); err != nil {
		return err
	}
	return command(ctx, f, args)
}

func (f *Face) printError(name string, err error) {
	for line := range strings.SplitSeq(f.describe(err), "\n") {
		fmt.Fprintf(f.Err, "%s: error: %s\n", name, line)
	}
}

func (f *Face) describe(err error) string {
	if f.DescribeError == nil {
		return err.Error()
	}
	return strings.TrimRight(f.DescribeError(err), "\n")
}

// failPlainly prints one of the messages that Slurm gives without the command's name, and returns an error with status 1.
func failPlainly(w io.Writer, format string, args ...any) error {
	fmt.Fprintf(w, format+"\n", args...)
	return &exitError{status: 1}
}

const (
	// slurmVersion is the release whose output the commands follow.
	slurmVersion = "23.02.0"
	// versionLine has no third word, because clients take all after the first space for the number.
	versionLine = "slurm " + slurmVersion

	statusInterrupted = 130
)

// exitError ends a command with a status of its choice. err is nil if there is nothing more to print.
type exitError struct {
	status int
	err    error
}

func (e *exitError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit status %d", e.status)
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }
