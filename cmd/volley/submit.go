// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/jobfile"
	"github.com/volley-batch/volley/internal/progress"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type submitOptions struct {
	from jobSource
	// files is set if there are several job files. Flags apply to each.
	files []string
	reuse bool
	keep  bool
	key   string
}

func newSubmitCommand(a *app) *cobra.Command {
	var o submitOptions
	c := &cobra.Command{
		Use:   "submit FILE... | - | -- COMMAND... | --definition NAME",
		Short: "Submit a job and return",
		Long: `Submit a job and return when it is durable.

The embedded coordinator keeps the job; it runs as soon as a worker does:
with the next run, wait or dev in this directory.

Several files that end in .yaml, .yml or .json are all read first, then submitted in
their order until one is refused. More than 64 go side by side and get their ids in
any order, unless --reuse is given or one names a job, as in dependsOn. Flags apply
to each file; with --key, repeating the command submits those that are missing.

` + sourceHelp,
		Example:           "  volley submit sweep.yaml\n  volley wait $(volley submit sweep.yaml -o name)\n  volley submit jobs/*.yaml\n  volley submit --definition align --param sample=s17\n  volley submit -- python3 train.py --epochs 10",
		Args:              o.parseArgs,
		ValidArgsFunction: completeFile,
		RunE:              func(cmd *cobra.Command, _ []string) error { return runSubmit(cmd.Context(), a, o) },
	}
	a.outputFlag(c, "table", "table, json, yaml or name")
	o.from.register(c)
	o.from.registerDefinitionFlag(a, c)
	c.Flags().BoolVar(&o.reuse, "reuse", false, "reuse the results of tasks that succeeded in earlier jobs of the same name and project")
	c.Flags().BoolVar(&o.keep, "keep-done", false, "--reuse, and "+keepDoneHelp)
	c.Flags().StringVar(&o.key, "key", "", "idempotency `key`: submitting again with the same key returns the first job")
	return c
}

// parseArgs accepts several job files, or what jobSource does.
func (o *submitOptions) parseArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 1 && cmd.ArgsLenAtDash() < 0 && !slices.ContainsFunc(args, func(arg string) bool { return !hasJobFileName(arg) }) {
		o.files, args = args, args[:1]
	}
	return o.from.parseArgs(cmd, args)
}

// pendingJob is a job that `volley submit` has read.
type pendingJob struct {
	file   string
	loaded *jobfile.Loaded
	sub    client.Submission
	// anew says that it starts without the checkpoints of an earlier job; empty: there are none.
	anew string
	// response is nil until it is submitted.
	response *volleyv1.SubmitJobResponse
}

func runSubmit(ctx context.Context, a *app, o submitOptions) (err error) {
	format, err := a.format()
	if err != nil {
		return err
	}
	files := o.files
	if files == nil {
		files = []string{o.from.file}
	}
	// All are read first, so that a mistake in one submits none.
	var jobs []*pendingJob
	defer func() {
		for _, j := range jobs {
			j.loaded.Close()
		}
	}()
	for _, o.from.file = range files {
		j := &pendingJob{file: o.from.file}
		if j.loaded, j.sub, err = loadJob(ctx, a, &o.from); err != nil {
			return err
		}
		jobs = append(jobs, j)
	}
	s, err := a.openSession(ctx, sessionOptions{create: true})
	if err != nil {
		return err
	}
	defer s.closeWithError(&err)
	checkedQueues := map[string]bool{}
	for _, j := range jobs {
		if err := prepareSubmit(ctx, a.err, s, o, j); err != nil {
			return err
		}
		if queue := j.sub.Spec.GetQueue(); !checkedQueues[queue] {
			checkedQueues[queue] = true
			warnOfUnknownQueue(ctx, a.err, s, queue, true)
		}
	}
	refusal := submitJobs(ctx, s, jobs)
	submitted := slices.DeleteFunc(slices.Clone(jobs), func(j *pendingJob) bool { return j.response == nil })
	for _, j := range submitted { // only now, since they may depend on each other
		warnOfEarlyReads(ctx, a.err, s, j.loaded)
	}
	if len(submitted) > 0 {
		err = printSubmitted(a, s, format, submitted, len(jobs) > 1)
	}
	if len(submitted) > 0 && refusal != nil {
		fmt.Fprintf(a.err, "%d of %d jobs are submitted; with --key, repeating a command submits only the rest\n", len(submitted), len(jobs))
	}
	return cmp.Or(refusal, err)
}

// prepareSubmit completes the submission of a job, and stores its image.
func prepareSubmit(ctx context.Context, stderr io.Writer, s *session, o submitOptions, j *pendingJob) error {
	l, sub := j.loaded, &j.sub
	if err := fitJobToCluster(ctx, stderr, s, l, sub); err != nil {
		return err
	}
	warnLargeFiles(stderr, s, l)
	if err := storeLocalImage(ctx, stderr, s, l); err != nil {
		return err
	}
	sub.Reuse, sub.KeepDone, sub.Key = o.reuse && !l.NoReuse || o.keep, o.keep && !o.from.sharesName(), o.key
	if o.key != "" && o.files != nil {
		sub.Key = fmt.Sprintf("%x", sha256.Sum256([]byte(o.key+"\x00"+j.file))) // a path may be longer than a key may
	}
	if !sub.Reuse {
		j.anew = earlierCheckpointHint(ctx, s, sub.Spec, l.Size, "--reuse, or ")
	} else if sub.Spec.GetCheckpoint() != nil {
		if p, err := s.PlanSubmission(ctx, *sub); err == nil && p.GetChanged() > 0 { // Submit reports the error
			j.anew = earlierCheckpointHint(ctx, s, sub.Spec, l.Size, "")
		}
	}
	return nil
}

// submitsAtOnce is how many jobs are under way at a time, which the client sends in batches. No more jobs
// than that are sent one by one, which costs little and keeps their order.
const submitsAtOnce = 64

// submitJobs submits jobs, and begins no more once one is refused.
func submitJobs(ctx context.Context, s *session, jobs []*pendingJob) error {
	var calls errgroup.Group
	calls.SetLimit(submitsAtOnce)
	if len(jobs) <= submitsAtOnce || slices.ContainsFunc(jobs, refersToEarlierJobs) {
		calls.SetLimit(1)
	}
	var failed atomic.Bool // cancelling the calls under way would leave open whether their jobs exist
	for _, j := range jobs {
		calls.Go(func() (err error) {
			if failed.Load() {
				return nil
			}
			if j.response, err = s.Submit(ctx, j.sub); err == nil {
				return nil
			}
			failed.Store(true)
			if err = withSourcePosition(j.loaded, err); len(jobs) > 1 {
				return fmt.Errorf("%s: %w", render.Clean(j.file), err)
			}
			return err
		})
	}
	return calls.Wait()
}

// refersToEarlierJobs reports whether what a job means depends on which jobs were submitted before it.
func refersToEarlierJobs(j *pendingJob) bool {
	spec := j.sub.Spec
	return j.sub.Reuse || spec.GetCheckpoint().GetFrom() != "" || slices.ContainsFunc(spec.GetDependsOn(), func(d *volleyv1.Dependency) bool { return d.GetJobId() != "" })
}

// printSubmitted prints the jobs in the order of their files. With asList, JSON and YAML have a list.
func printSubmitted(a *app, s *session, format render.Format, jobs []*pendingJob, asList bool) error {
	var responses []*volleyv1.SubmitJobResponse
	var ids []string
	for _, j := range jobs {
		responses, ids = append(responses, j.response), append(ids, j.response.JobId)
	}
	switch format {
	case render.FormatName:
		_, err := fmt.Fprintln(a.out, strings.Join(ids, "\n"))
		return err
	case render.FormatJSON, render.FormatYAML:
		if asList {
			return render.Listing[*volleyv1.SubmitJobResponse]{}.Write(a.out, format, a.outStyle(), 0, render.Slice(responses))
		}
		return render.One(a.out, format, render.Message(responses[0]))
	}
	for _, j := range jobs {
		r, what := j.response, "submitted"
		if r.Existed {
			what = "was submitted before"
		}
		fmt.Fprintf(a.out, "job %s %s: %s, %s\n", r.JobId, what, render.Clean(j.sub.Spec.Name), render.Plural(r.GetJob().GetSize(), progress.Noun(j.sub.Spec)))
		if j.anew != "" && !r.Existed {
			fmt.Fprintln(a.err, "it "+j.anew)
		}
	}
	switch {
	case s.embedded == nil || s.embedded.HasWorker():
	case len(ids) == 1:
		fmt.Fprintf(a.err, "no worker runs in %s: `volley wait %s` runs it\n", s.embedded.Dir(), ids[0])
	default:
		fmt.Fprintf(a.err, "no worker runs in %s: `volley wait` with their ids runs them\n", s.embedded.Dir())
	}
	return nil
}
