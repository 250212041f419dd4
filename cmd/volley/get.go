// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/companion"
	"github.com/volley-batch/volley/cmd/internal/download"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

type getOptions struct {
	best                uint64
	to, where           string
	list, restore, left bool
	source              bool
}

func (o getOptions) restoresTable(spec *volleyv1.JobSpec) bool {
	return o.restore && !o.list && (spec.GetResults().GetWrittenByTasks() || companion.LeavesRowsToClient(spec))
}

func (o getOptions) restoresWritten(spec *volleyv1.JobSpec) bool {
	return o.restore && !o.list && download.Delivers(spec)
}

func newGetCommand(a *app) *cobra.Command {
	var o getOptions
	c := &cobra.Command{
		Use:   "get [JOB[:INDEX] [FILE...]]",
		Short: "Fetch the outputs of a job: the files that belong to its results",
		Long: `Fetch the files that the tasks wrote, or those that the job file names under
"outputs". No worker is needed.
FILE is a name, a folder or a glob; without one, all are fetched. In a map whose
outputs belong to records, INDEX is the number of a record.

The files of one result (JOB:INDEX, --best 1, a job with one task) go into the
current folder. Otherwise each result gets a folder NAME-ID/INDEX, or DIR/INDEX.
A file with other content is replaced only with --to or --restore.
--list shows the parameters of each index.

If no output matches, as after a failure, it fetches the files that the tasks have
left in their directories. Those come from their nodes, if need be with your ssh.
For a job that names outputs, the exit status is then 4, unless you pass --left.

--source writes what one result was computed from, into a new folder: the files
that the task had, its packages, and a job file for its point. "volley run" in that
folder repeats it, on any machine. Large data is listed with its checksum, and
secrets are only named.`,
		Example: "  volley get train --best 1 model.pt\n  volley get train:3 'plots/*' --to figures\n  volley get masks --restore\n  volley get train:3 --source --to winner",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && o.restore {
				return usagef("--restore replaces files, so it wants a JOB%s", suggestNewestJob(cmd.Context(), a))
			}
			return nil
		},
		ValidArgsFunction: completeTask(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("best") && o.best == 0 {
				return usagef("--best 0: want a number from 1")
			}
			if err := destination.Check(o.to); err != nil {
				return usagef("--to: %w", err)
			}
			get := runGet
			if o.source {
				get = runGetSource
			}
			return a.withSession(cmd.Context(), func(s *session) error { return get(cmd.Context(), a, s, args, o) })
		},
	}
	a.outputFlag(c, "table", "table, wide, json, yaml or name")
	f := c.Flags()
	f.Uint64Var(&o.best, "best", 0, "only the `N` best results by the job's metric, for each value of its per")
	f.StringVar(&o.to, "to", "", "write into this `DIR`, or under an s3:// URL")
	f.StringVar(&o.where, "where", "", "only the results for which this `expression` is true, as in volley results")
	f.BoolVar(&o.list, "list", false, "list the files instead of fetching them")
	f.BoolVar(&o.restore, "restore", false, "write what is missing or differs in the project or at the job's own outputs.to, and the table that its tasks wrote")
	f.BoolVar(&o.left, "left", false, "fetch the files that tasks have left in their directories, instead of outputs")
	f.BoolVar(&o.source, "source", false, "write the files, packages and job file that repeat a result, instead of outputs")
	for _, other := range []string{"where", "list", "restore", "left", "output"} {
		c.MarkFlagsMutuallyExclusive("source", other)
	}
	c.MarkFlagsMutuallyExclusive("to", "restore")
	c.MarkFlagsMutuallyExclusive("left", "restore")
	return defaultToNewestJobs(a, c, 1)
}

func runGet(ctx context.Context, a *app, s *session, args []string, o getOptions) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	selection, err := selectOutputs(ctx, a, s, args, o)
	// A program that reads JSON must not take other files for outputs. With outputs of records, an index names no task.
	orLeftFiles := func(err error) error {
		if client.Kind(err) != client.NotFound || selection.Job == nil || o.restore || format == render.FormatJSON || sharding.HasRecordOutputs(selection.Job.GetSpec()) {
			return err
		}
		return getLeftFiles(ctx, a, s, selection, o, err)
	}
	if err != nil {
		return orLeftFiles(err)
	}
	if o.left {
		return getLeftFiles(ctx, a, s, selection, o, nil)
	}
	if spec := selection.Job.GetSpec(); o.restoresWritten(spec) {
		if o.restoresTable(spec) {
			err = restoreTable(ctx, a, s, selection.Job)
		}
		return errors.Join(err, restoreWritten(ctx, a, s, selection, format))
	}
	if spec := selection.Job.GetSpec(); o.restoresTable(spec) {
		if err := restoreTable(ctx, a, s, selection.Job); err != nil || spec.GetOutputs().GetTo() == "" {
			return err
		}
	}
	job := selection.Job.GetJob()
	selection.Relocate = findRelocation(s, selection.Job.GetSpec()).MoveOutput
	selection.OnClash = clashWarner(a, selection.Job.GetSpec())
	if o.where != "" {
		selection.Where = func(rows download.Results) download.Results { return resultsWhere(a, selection.Job, rows, o.where) }
	}
	results, err := selection.List(ctx, s.Client)
	if err != nil {
		return orLeftFiles(err)
	}
	if !client.Terminal(job.GetState()) {
		fmt.Fprintf(a.err, "job %s has not ended: these are the outputs so far\n", job.GetId())
	}
	if len(results) == 0 {
		return orLeftFiles(&client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("%s has no such outputs: `volley results %s` shows what has failed, or has kept no file", args[0], job.GetId())})
	}
	if job.GetCounts().GetFailed() > 0 && !selection.IsOneResult() && o.best == 0 && format == render.FormatTable {
		fmt.Fprintf(a.err, "failed tasks have no outputs: `volley get %s --left` fetches their files\n", job.GetId())
	}
	var rows []*volleyv1.Child
	for _, result := range results {
		for _, f := range result.GetFiles() {
			rows = append(rows, &volleyv1.Child{Index: result.GetIndex(), State: volleyv1.JobState_JOB_STATE_SUCCEEDED, Params: result.GetParams(), Metric: result.Metric, Files: []*volleyv1.OutputFile{f}})
		}
	}
	if !o.list && !o.restore && o.to == "" {
		if err := checkReplacesNothing(ctx, outputSource(s, job.GetId()), rows, selection.Folder); err != nil {
			return err
		}
	}
	var copied download.Totals
	if !o.list {
		if copied, err = copyOutputs(ctx, a, s, job.GetId(), results); err != nil {
			return err
		}
	}
	if o.list || format != render.FormatTable {
		return printList(a, format, "outputs", outputListing(!o.list), render.Slice(rows))
	}
	for _, result := range results {
		if o.best == 0 {
			break
		}
		value := render.Number(score.RankedValue(result))
		if result.GetScoreGroup() != nil {
			value += ", this task " + render.Number(result.GetMetric())
		}
		a.printf("index %d: %s %s  %s\n", result.GetIndex(), render.Clean(score.Describe(job.GetMetric())), value, render.Params(result.GetParams()))
	}
	a.printf("%s (%s) written to %s", render.Plural(copied.Files, "file"), render.Bytes(copied.Bytes),
		render.Clean(cmp.Or(selection.Folder, selection.Job.GetSpec().GetOutputs().GetTo())))
	if same := int64(len(rows)) - copied.Files; same > 0 {
		a.printf("; %s there already", render.Count(same))
	}
	a.printf("\n")
	return nil
}

func selectOutputs(ctx context.Context, a *app, s *session, args []string, o getOptions) (download.Selection, error) {
	selection := download.Selection{Best: o.best, Names: args[1:], Folder: o.to}
	ref, err := resolveJob(ctx, s, a.err, args[0])
	if err == nil {
		selection.Job, err = s.Job(ctx, client.Ref{ID: ref.ID})
	}
	job, outputs := selection.Job.GetJob(), selection.Job.GetSpec().GetOutputs()
	if err == nil {
		err = checkMayRead(job)
	}
	if ref.Child {
		selection.Index = &ref.Index
	}
	switch {
	case err != nil:
	case o.restoresWritten(selection.Job.GetSpec()) && !job.GetReadOnly():
		if ref.Child || o.best > 0 || o.where != "" {
			err = usagef("--restore puts the files of the whole job into the project: for those of some tasks, use --to")
		}
	case job.GetFlow():
		err = flowNeedsStep("get", selection.Job)
	case o.restoresTable(selection.Job.GetSpec()):
		if job.GetReadOnly() {
			err = refusedf("--restore would write where another user has chosen: use `volley results %s --file FILE`", ref.ID)
		}
	case !sharding.KeepsFiles(selection.Job.GetSpec()) && !o.left:
		err = &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("job %s keeps no files: name them under `outputs` in its job file", ref.ID)}
	case ref.Child && o.best > 0:
		err = usagef("--best chooses among all results: name the job without an index")
	case o.restore && outputs.GetTo() == "":
		err = usagef("--restore: job %s has no outputs.to; name a folder with --to", ref.ID)
	case o.restore && job.GetReadOnly():
		err = refusedf("--restore would write where another user has chosen: name a folder with --to")
	case o.restore || o.to != "":
	case selection.IsOneResult():
		selection.Folder = "."
	default:
		selection.Folder = job.GetName() + "-" + job.GetId()
	}
	return selection, err
}

// resultsWhere returns the rows for which an expression is true, in their order.
func resultsWhere(a *app, d *volleyv1.JobDetail, rows download.Results, where string) download.Results {
	kind := export.Tasks
	if sharding.HasRecordOutputs(d.GetSpec()) {
		kind = export.Records
	}
	return func(yield func(*volleyv1.Child, error) bool) {
		t, err := query.Load(query.WithScores(rows, d.GetJob().GetMetric()), kind, d.GetJob().GetMetric())
		if err == nil {
			defer t.Close()
			err = applyWhere(a, t, where)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		t.Results()(yield)
	}
}

// checkReplacesNothing protects the user's files in a folder that the user has not named. Each row has one file.
func checkReplacesNothing(ctx context.Context, source download.Source, rows []*volleyv1.Child, folder string) error {
	for _, row := range rows {
		f := row.GetFiles()[0]
		if _, err := os.Lstat(f.GetDestination()); err == nil && !source.IsAtDestination(ctx, f) {
			return refusedf("%s exists with other content: `--to %s` replaces it, or name another folder", render.Clean(f.GetDestination()), folder)
		}
	}
	return nil
}

// outputListing is for results that have one file each.
func outputListing(fetched bool) render.Listing[*volleyv1.Child] {
	type row = *volleyv1.Child
	path := func(c row) string {
		if fetched {
			return render.Clean(c.Files[0].GetDestination())
		}
		return render.Clean(c.Files[0].GetName())
	}
	return render.Listing[row]{Name: path, Columns: []render.Column[row]{
		{Name: "INDEX", Right: true, Cell: func(c row) string { return strconv.FormatUint(c.GetIndex(), 10) }},
		{Name: "SIZE", Right: true, Cell: func(c row) string { return render.Bytes(c.Files[0].GetSize()) }},
		{Name: "SHA-256", Wide: true, Cell: func(c row) string { return hex.EncodeToString(c.Files[0].GetDigest()) }},
		{Name: "FILE", Cell: path},
		{Name: "PARAMETERS", Sparse: true, Cell: func(c row) string { return render.Params(c.GetParams()) }},
	}}
}
