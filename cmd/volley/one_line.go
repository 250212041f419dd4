// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/oneline"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/sharding"
)

// lineHelp ends the help of sweep and map.
const lineHelp = `A COMMAND in one pair of quotes is a line for the shell, in which values are quoted for you.
The job is named after the script, and has "edition: 2027". --set gives it any other key
of a job file, and --save writes that file, which continues with the same results.`

// lineOptions are the flags that sweep and map share.
type lineOptions struct {
	runOptions
	save string
}

func (o *lineOptions) registerFlags(a *app, c *cobra.Command) {
	registerRunFlags(a, c, &o.runOptions)
	c.Flags().Var((*nonEmptyString)(&o.save), "save", "also write the job to this `file`, for volley run")
}

// runLine runs the job that build makes of the arguments before and after `--`.
func (o *lineOptions) runLine(cmd *cobra.Command, a *app, args []string, build func(before, command []string) (*oneline.Job, error)) error {
	if err := oneline.CheckSavePath(o.save); err != nil {
		return usagef("%w", err)
	}
	if cmd.Flags().Changed("image") && o.from.Image == "" {
		return usagef("--image is empty")
	}
	dash := cmd.ArgsLenAtDash()
	if dash == len(args) { // an unset variable must not turn records into commands
		return usagef("no command follows `--`; write one there, as in `-- python train.py`")
	}
	if dash < 0 {
		dash = len(args)
	}
	job, err := build(args[:dash], args[dash:])
	if cmd.Context().Err() != nil && err != nil {
		return errInterrupted
	}
	if err != nil {
		return usagef("%w", err)
	}
	defer job.Close()
	o.from.Command = job.CompleteOptions(&o.from.Options.Options)
	if o.save != "" {
		o.from.onLoad = func(l *jobfile.Loaded) error { return o.saveJobFile(a, job, l.Text) }
	}
	return runOrDetach(cmd, a, o.runOptions)
}

func (o *lineOptions) saveJobFile(a *app, job *oneline.Job, text []byte) error {
	written, err := job.Save(o.save, text)
	if err != nil {
		return usagef("%w", err)
	}
	next := "volley run " + sharding.ShellQuote(o.save)
	if o.on != "" {
		next += " --on " + sharding.ShellQuote(o.on)
	}
	a.note(fmt.Sprintf("wrote %s: `%s` continues with the same results", strings.Join(written, " and "), next))
	return nil
}
