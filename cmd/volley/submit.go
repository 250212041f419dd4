// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/progress"
	"github.com/volley-batch/volley/internal/render"
)

type submitOptions struct {
	from  jobSource
	reuse bool
	keep  bool
	key   string
}

func newSubmitCommand(a *app) *cobra.Command {
	var o submitOptions
	c := &cobra.Command{
		Use:   "submit FILE | - | -- COMMAND...",
		Short: "Submit a job and return",
		Long: `Submit a job and return when it is durable.

The embedded coordinator keeps the job; it runs as soon as a worker does:
with the next run, wait or dev in this directory.

` + sourceHelp,
		Example:           "  volley submit sweep.yaml\n  volley wait $(volley submit sweep.yaml -o name)\n  volley submit -- python3 train.py --epochs 10",
		Args:              o.from.parseArgs,
		ValidArgsFunction: completeFile,
		RunE:              func(cmd *cobra.Command, _ []string) error { return runSubmit(cmd.Context(), a, o) },
	}
	a.outputFlag(c, "table", "table, json, yaml or name")
	o.from.register(c)
	c.Flags().BoolVar(&o.reuse, "reuse", false, "reuse the results of tasks that succeeded in earlier jobs of the same name")
	c.Flags().BoolVar(&o.keep, "keep-done", false, "--reuse, and "+keepDoneHelp)
	c.Flags().StringVar(&o.key, "key", "", "idempotency `key`: submitting again with the same key returns the first job")
	return c
}

func runSubmit(ctx context.Context, a *app, o submitOptions) (err error) {
	format, err := a.format()
	if err != nil {
		return err
	}
	l, sub, err := loadJob(ctx, a, &o.from)
	if err != nil {
		return err
	}
	defer l.Close()
	s, err := a.openSession(ctx, sessionOptions{create: true})
	if err != nil {
		return err
	}
	defer s.closeWithError(&err)
	if err := fitMapToCluster(ctx, a.err, s, l, &sub); err != nil {
		return err
	}
	warnLargeFiles(a.err, s, l)
	if err := storeLocalImage(ctx, a.err, s, l); err != nil {
		return err
	}
	sub.Reuse, sub.KeepDone, sub.Key = o.reuse || o.keep, o.keep && !o.from.sharesName(), o.key
	anew := ""
	if !sub.Reuse {
		anew = earlierCheckpointHint(ctx, s, sub.Spec, l.Size, "--reuse, or ")
	} else if sub.Spec.GetCheckpoint() != nil {
		if p, err := s.PlanSubmission(ctx, sub); err == nil && p.GetChanged() > 0 { // Submit reports the error
			anew = earlierCheckpointHint(ctx, s, sub.Spec, l.Size, "")
		}
	}
	r, err := s.Submit(ctx, sub)
	if err != nil {
		return withSourcePosition(l, err)
	}
	switch format {
	case render.FormatName:
		_, err = fmt.Fprintln(a.out, r.JobId)
		return err
	case render.FormatJSON, render.FormatYAML:
		return render.One(a.out, format, render.Message(r))
	}
	what := "submitted"
	if r.Existed {
		what = "was submitted before"
	}
	fmt.Fprintf(a.out, "job %s %s: %s, %s\n", r.JobId, what, render.Clean(sub.Spec.Name), render.Plural(r.GetJob().GetSize(), progress.Noun(sub.Spec)))
	if anew != "" && !r.Existed {
		fmt.Fprintln(a.err, "it "+anew)
	}
	if s.embedded != nil && !s.embedded.HasWorker() {
		fmt.Fprintf(a.err, "no worker runs in %s: `volley wait %s` runs it\n", s.embedded.Dir(), r.JobId)
	}
	return nil
}
