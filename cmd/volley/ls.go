// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type lsOptions struct {
	states []string
	name   string
	queue  string
	user   string
	labels []string
	sort   string
	asc    bool
	since  time.Duration
	limit  int
}

func newLsCommand(a *app) *cobra.Command {
	var o lsOptions
	c := &cobra.Command{
		Use:   "ls [JOB]",
		Short: "List jobs, or the tasks of a job",
		Long:  "List jobs, newest first, or the tasks of one job by index, or the steps of a flow.",
		Example: "  volley ls --state running,failed\n  volley ls --sort stopped --since 24h\n" +
			"  volley ls digits-sweep --state failed -o json",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeJob(a, 1),
		RunE:              func(cmd *cobra.Command, args []string) error { return runLs(cmd.Context(), a, args, o) },
	}
	a.outputFlag(c, "table", listFormats)
	f := c.Flags()
	f.StringSliceVarP(&o.states, "state", "s", nil, "only these `states`: submitted, pending, runnable, starting, running, succeeded, failed")
	f.StringVar(&o.name, "name", "", "only jobs of this `name`; a trailing * matches anything")
	f.StringVar(&o.queue, "queue", "", "only jobs of this `queue`")
	f.StringVar(&o.user, "user", "", "only jobs that this `user` submitted; me: your own")
	f.StringArrayVarP(&o.labels, "label", "l", nil, "only jobs with this label, `key=value` (repeatable)")
	f.StringVar(&o.sort, "sort", "created", "order by `time`: created, started or stopped")
	f.BoolVar(&o.asc, "ascending", false, "list the oldest jobs first")
	durationFlag(f, &o.since, "since", 0, "only jobs whose --sort time is within this `duration`, as in 24h or 2d")
	f.IntVarP(&o.limit, "limit", "n", 50, "list at most this many rows; 0: all")
	registerFlagCompleter(a, c, "queue", offerQueues)
	registerFlagCompleter(a, c, "name", offerNames)
	completeWords(c, "state", "submitted, pending, runnable, starting, running, succeeded, failed")
	completeWords(c, "sort", "created, started or stopped")
	return c
}

func runLs(ctx context.Context, a *app, args []string, o lsOptions) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	req, err := o.request(time.Now())
	if err != nil {
		return err
	}
	return a.withSession(ctx, func(s *session) error {
		forPeople := format == render.FormatTable || format == render.FormatWide
		more := false
		defer func() {
			if more { // also for a script: `cancel $(volley ls -o name)` would miss the rest without a word
				fmt.Fprintf(a.err, "the list stops after %s: --limit 0 lists all\n", render.Plural(o.limit, "row"))
			}
		}()
		if len(args) == 0 {
			var listed []*volleyv1.Job
			err := printList(a, format, "jobs", jobListing(time.Now()), func(yield func(*volleyv1.Job, error) bool) {
				for j, err := range firstN(s.List(ctx, req), o.limit, &more) {
					if forPeople && err == nil && !client.Terminal(j.State) {
						listed = append(listed, j)
					}
					if !yield(j, err) {
						return
					}
				}
			})
			warnNoWorker(a.err, s, noteHeldJobs(a, listed)...)
			return err
		}
		ref, err := resolveJob(ctx, s, a.err, args[0])
		if err != nil {
			return err
		}
		if ref.Child {
			return usagef("job %q: ls lists the tasks of a whole job: `volley show %s` describes one", args[0], ref)
		}
		d, err := s.Job(ctx, client.Ref{ID: ref.ID})
		if err != nil {
			return err
		}
		if d.Job.Flow {
			flow, err := s.Flow(ctx, ref.ID)
			if err != nil {
				return err
			}
			return printList(a, format, "steps", stepListing(d.Job), firstN(render.Slice(stepsIn(flow, req.States)), o.limit, &more))
		}
		tasks := s.Children(ctx, &volleyv1.ListChildrenRequest{JobId: ref.ID, States: req.States, PageSize: req.PageSize})
		what := "tasks"
		if d.Job.MultiNode {
			what = "ranks"
		}
		err = printList(a, format, what, taskListing(d.Job), firstN(tasks, o.limit, &more))
		if forPeople {
			warnNoWorker(a.err, s, d.Job)
		}
		return err
	})
}

// request validates the flags and converts them.
func (o *lsOptions) request(now time.Time) (*volleyv1.ListJobsRequest, error) {
	r := &volleyv1.ListJobsRequest{Name: o.name, Queue: o.queue, Ascending: o.asc}
	if o.user == "me" {
		r.Mine = true
	} else {
		r.User = o.user
	}
	if o.limit < 0 {
		return nil, usagef("--limit %d: want a number from 0", o.limit)
	}
	if o.limit > 0 && o.limit < 1000 {
		r.PageSize = int32(o.limit) + 1 // to know whether there are more
	}
	sort, ok := volleyv1.JobSort_value["JOB_SORT_"+strings.ToUpper(o.sort)]
	if !ok || sort == 0 {
		return nil, usagef("--sort %q: want created, started or stopped", o.sort)
	}
	r.Sort = volleyv1.JobSort(sort)
	var err error
	if r.States, err = parseStates(o.states); err != nil {
		return nil, err
	}
	if r.Labels, err = parseLabels(o.labels); err != nil {
		return nil, err
	}
	if o.since > 0 {
		r.Since = now.Add(-o.since).UnixMilli()
	}
	return r, nil
}

func parseStates(names []string) ([]volleyv1.JobState, error) {
	var out []volleyv1.JobState
	for _, n := range names {
		v, ok := volleyv1.JobState_value["JOB_STATE_"+strings.ToUpper(n)]
		if !ok || v == 0 {
			return nil, usagef("--state %q: want submitted, pending, runnable, starting, running, succeeded or failed", n)
		}
		out = append(out, volleyv1.JobState(v))
	}
	return out, nil
}

type jobColumn = render.Column[*volleyv1.Job]

func jobListing(now time.Time) render.Listing[*volleyv1.Job] {
	count := func(n func(*volleyv1.Counts) uint64) func(*volleyv1.Job) string {
		return func(j *volleyv1.Job) string { return strconv.FormatUint(n(j.GetCounts()), 10) }
	}
	failed := count((*volleyv1.Counts).GetFailed)
	return render.Listing[*volleyv1.Job]{
		Name: (*volleyv1.Job).GetId,
		Columns: []jobColumn{
			{Name: "JOB", Right: true, Cell: (*volleyv1.Job).GetId},
			{Name: "NAME", Cell: (*volleyv1.Job).GetName},
			{Name: "DEFINITION", Sparse: true, Cell: func(j *volleyv1.Job) string { return cmp.Or(j.GetDefinition(), "-") }},
			{Name: "USER", Varied: true, Cell: func(j *volleyv1.Job) string { return cmp.Or(j.GetUser(), "-") }},
			{Name: "GROUP", Wide: true, Sparse: true, Cell: func(j *volleyv1.Job) string { return cmp.Or(j.GetGroup(), "-") }},
			{Name: "STATE", Cell: func(j *volleyv1.Job) string { return render.Enum(j.State) }, Paint: func(s render.Style, j *volleyv1.Job, _ string) string { return s.State(j.State) }},
			{Name: "SIZE", Right: true, Cell: sizeCell},
			{Name: "SUCCEEDED", Right: true, Cell: func(j *volleyv1.Job) string { return strconv.FormatUint(render.StepsDone(j), 10) }},
			{Name: "FAILED", Right: true, Cell: failed, Paint: func(s render.Style, j *volleyv1.Job, text string) string {
				if j.GetCounts().GetFailed() > 0 {
					return s.Red(text)
				}
				return text
			}},
			{Name: "RUNNING", Right: true, Cell: count((*volleyv1.Counts).GetRunning)},
			{Name: "SKIPPED", Right: true, Wide: true, Cell: count((*volleyv1.Counts).GetSkipped)},
			{Name: "TIME", Right: true, Cell: func(j *volleyv1.Job) string {
				if j.StartedAt == 0 {
					return "-"
				}
				return render.Duration(progress.Elapsed(j, now))
			}},
			{Name: "CREATED", Cell: func(j *volleyv1.Job) string { return render.Ago(j.CreatedAt, now) }},
			{Name: "QUEUE", Wide: true, Cell: (*volleyv1.Job).GetQueue},
			{Name: "PRIORITY", Right: true, Wide: true, Cell: func(j *volleyv1.Job) string { return strconv.Itoa(int(j.Priority)) }},
			{Name: "STARTED", Wide: true, Cell: func(j *volleyv1.Job) string { return render.Time(j.StartedAt) }},
			{Name: "STOPPED", Wide: true, Cell: func(j *volleyv1.Job) string { return render.Time(j.StoppedAt) }},
			{Name: "TAGS", Wide: true, Sparse: true, Cell: func(j *volleyv1.Job) string { return strings.Join(assignments(j.GetTags()), " ") }},
			{Name: "HELD", Sparse: true, Cell: heldCell},
			{Name: "PINNED", Sparse: true, Cell: func(j *volleyv1.Job) string { return pinnedCell(j.GetPinned()) }},
			{Name: "BEST", Right: true, Wide: true, Sparse: true, Cell: bestCell},
			{Name: "REASON", Wide: true, Sparse: true, Cell: jobReasonCell},
			{Name: "WARNINGS", Right: true, Wide: true, Sparse: true, Cell: warningsCell},
		},
	}
}

func warningsCell(j *volleyv1.Job) string {
	if j.GetSummary().GetWarningCount() == 0 {
		return ""
	}
	return strconv.FormatUint(j.GetSummary().GetWarningCount(), 10)
}

func jobReasonCell(j *volleyv1.Job) string {
	if j.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED && j.GetStatusReason() == why.Exited {
		return ""
	}
	return why.Plain(j.GetStatusReason())
}

// sizeCell is the number of tasks, or nodes × ranks per node for a multi-node job.
func sizeCell(j *volleyv1.Job) string {
	if !j.MultiNode {
		return strconv.FormatUint(j.Size, 10)
	}
	ranks := uint64(max(j.RanksPerNode, 1))
	nodes := uint64(j.Nodes)
	if nodes == 0 {
		nodes = j.Size / ranks
	}
	return fmt.Sprintf("%d×%d", nodes, ranks)
}

func bestCell(j *volleyv1.Job) string {
	if j.Best == nil {
		return "-"
	}
	return fmt.Sprintf("%s (%d)", render.Number(j.Best.Value), j.Best.Index)
}

type taskColumn = render.Column[*volleyv1.Child]

func taskListing(job *volleyv1.Job) render.Listing[*volleyv1.Child] {
	last := func(cell func(*volleyv1.Attempt) string) func(*volleyv1.Child) string {
		return func(c *volleyv1.Child) string {
			if n := len(c.Attempts); n > 0 {
				return cell(c.Attempts[n-1])
			}
			return "-"
		}
	}
	index := "INDEX"
	if job.MultiNode {
		index = "RANK"
	}
	return render.Listing[*volleyv1.Child]{
		Name: func(c *volleyv1.Child) string { return client.ChildRef(job, c.Index).String() },
		Columns: []taskColumn{
			{Name: index, Right: true, Cell: func(c *volleyv1.Child) string { return strconv.FormatUint(c.Index, 10) }},
			{Name: "STATE", Cell: render.TaskState, Paint: func(s render.Style, c *volleyv1.Child, _ string) string { return s.TaskState(c) }},
			{Name: "EXIT", Right: true, Cell: last(exitCell)},
			{Name: "ATTEMPT", Right: true, Cell: last(func(t *volleyv1.Attempt) string { return strconv.Itoa(int(t.Attempt)) })},
			{Name: "TIME", Right: true, Cell: func(c *volleyv1.Child) string {
				if len(c.Attempts) == 0 {
					return "-"
				}
				return render.AttemptTime(c.Attempts[len(c.Attempts)-1], c.State == volleyv1.JobState_JOB_STATE_RUNNING, time.Now())
			}},
			{Name: "METRIC", Right: true, Sparse: true, Cell: func(c *volleyv1.Child) string {
				if c.Metric == nil {
					return "-"
				}
				return render.Number(*c.Metric)
			}},
			{Name: "MEMORY", Right: true, Wide: true, Cell: last(peakMemoryText)},
			{Name: "GPU", Right: true, Sparse: true, Cell: last(render.GPUBusy)},
			{Name: "GPU MEMORY", Right: true, Wide: true, Sparse: true, Cell: last(render.GPUMemory)},
			{Name: "NODE", Wide: !job.MultiNode, Cell: last((*volleyv1.Attempt).GetNode)},
			{Name: "STARTED", Wide: true, Cell: last(func(t *volleyv1.Attempt) string { return render.Time(t.StartedAt) })},
			{Name: "PARAMETERS", Sparse: true, Cell: func(c *volleyv1.Child) string { return render.Params(c.Params) }},
			{Name: "REASON", Wide: true, Sparse: true, Cell: reasonCell},
		},
	}
}

func exitCell(t *volleyv1.Attempt) string {
	if t.ExitCode == nil {
		return "-"
	}
	return strconv.Itoa(int(*t.ExitCode))
}

func reasonCell(c *volleyv1.Child) string {
	switch {
	case c.ReusedFrom != "":
		return "reused from " + c.ReusedFrom
	case c.State != volleyv1.JobState_JOB_STATE_FAILED:
		return ""
	case len(c.Attempts) == 0:
		return why.Plain(c.StatusReason)
	}
	t := c.Attempts[len(c.Attempts)-1]
	return progress.FailureText(t.ExitCode, t.Reason, t.StatusReason)
}
