// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/sharding"
)

func newInitCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "init [FILE] -- COMMAND...",
		Short: "Write a job file for a command",
		Long: `Write a short job file with comments that runs COMMAND. FILE is job.yaml unless you name
another, or - for standard output. An existing file is never overwritten.

Options with a number, such as --lr 0.1 or lr=0.1, become parameters of a sweep, to
which you can add values. Those with one dash, such as -n 3, do so only after a script
like train.py or ./train. A COMMAND in one pair of quotes is a line for the shell.
Paths in COMMAND are copied as they are, and start at the folder of FILE.`,
		Example: "  volley init -- python train.py --lr 0.1\n  volley init count.yaml -- 'sort words.txt | uniq -c'",
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash < 0 || dash > 1 || dash == len(args) {
				return usagef("write the command after `--`, as in `volley init -- python train.py --lr 0.1`")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() == 1 {
				return writeStarter(a, args[0], args[1:])
			}
			return writeStarter(a, "job.yaml", args)
		},
	}
}

func writeStarter(a *app, path string, command []string) error {
	text, err := jobfile.Starter(command)
	if err != nil {
		return usagef("%w", err)
	}
	if path == "-" {
		_, err := a.out.Write(text)
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if errors.Is(err, fs.ErrExist) {
		return usagef("%s exists already; name another file, as in `volley init other.yaml -- COMMAND`", path)
	}
	if err != nil {
		return usagef("%w", err)
	}
	_, err = file.Write(text)
	if err := errors.Join(err, file.Close()); err != nil {
		os.Remove(path)
		return usagef("%w", err)
	}
	_, err = fmt.Fprintf(a.out, "wrote %s\nnext: volley run %s\n", path, sharding.ShellQuote(path))
	return err
}
