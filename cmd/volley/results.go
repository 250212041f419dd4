// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strings"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/outfile"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/partrows"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type resultsOptions struct {
	queryOptions
	file    string
	plot    string
	chart   string
	limit   uint64
	failed  bool
	dirs    bool
	history bool
	// dataOnly and raw are those of export.Options.
	dataOnly, raw bool
	// At most one of these is set.
	records, tasks bool
}

func newResultsCommand(a *app) *cobra.Command {
	var o resultsOptions
	c := &cobra.Command{
		Use:   "results JOB",
		Short: "Write the results of a job: table, JSON, YAML, CSV, JSON lines, Parquet, Excel",
		Long: `Write one row per task: parameters, reported values, state, exit code, attempts,
duration, peak memory, start time, node, reason, the origin of a reused result, and
the duration of all attempts.
If the job has not ended, it writes the results so far and says so on stderr.

A map whose tasks have reported rows gets one row per record instead: its fields, its
row, state and error, also for records that earlier jobs did. With onError or serve in
the job file, so does a map with failed records.
--records and --tasks choose. A record that was skipped has the state FAILED.
With "writer: tasks" the rows are read from the job's table, where a record may have
several or none. Parquet then keeps their types, and --data-only gives just the table.

A column's type is inferred from all its values. Parameters and outputs keep their
names, with the prefix "param." or "output." if the name is taken.
In JSON lines and Parquet, lists and objects stay what they are. The other formats
have a column for each member of an object, such as eval.loss.

Without -o, the name of the --file gives the format; with .gz or .zst it is compressed.
In CSV and TSV, a cell that a spreadsheet would run as a formula gets an apostrophe
before it, unless --raw is given. For the table of another job, write --data-only.`,
		Example:           "  volley results digits-sweep --sort metric --limit 20\n  volley results train --by rate,depth --where 'depth > 2'\n  volley results train --plot sweep.svg\n  volley results 3 --file sweep.parquet\n  volley results label --data-only --file labels.jsonl\n  volley results label --records --failed",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeJob(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			format, err := export.ParseFormat(a.output)
			if !cmd.Flags().Changed("output") {
				format, err = export.FormatOfFile(o.file)
			}
			if err != nil {
				return usagef("%w", err)
			}
			return runResults(cmd.Context(), a, args[0], format, o)
		},
	}
	a.outputFlag(c, "table", "table, json, yaml, csv, tsv, jsonl, parquet or xlsx")
	f := c.Flags()
	f.StringVarP(&o.file, "file", "f", "", "write to this `file` or s3:// URL instead of stdout")
	f.StringVar(&o.sort, "sort", "index", "sort by these `columns`, descending with - before one; metric: best first, without tasks that have no value")
	o.addFlags(f)
	f.StringVar(&o.plot, "plot", "", "draw the metric, or the column of --sort, into this SVG `file` instead of writing rows")
	f.StringVar(&o.chart, "chart", "", "with --plot, draw only this `kind` of chart: metric, scatter or parallel")
	completeWords(c, "chart", "metric, scatter or parallel")
	f.Uint64VarP(&o.limit, "limit", "n", 0, "write at most this many rows; 0: all")
	f.BoolVar(&o.failed, "failed", false, "write only failed tasks, or failed and skipped records")
	f.BoolVar(&o.records, "records", false, "write a row for each record of a map")
	f.BoolVar(&o.tasks, "tasks", false, "write a row for each task, also for a map with rows")
	f.BoolVar(&o.history, "history", false, "write a row for each task and step at which it has reported metrics")
	f.BoolVar(&o.dirs, "dirs", false, "add a column dir: where on its node each task left files")
	f.BoolVar(&o.dataOnly, "data-only", false, "write only parameters and reported values, without index, state and times")
	f.BoolVar(&o.raw, "raw", false, "write cells of CSV and TSV as they are, also those that look like formulas")
	c.MarkFlagsMutuallyExclusive("records", "tasks")
	for _, other := range []string{"records", "tasks", "dirs", "plot"} {
		c.MarkFlagsMutuallyExclusive("history", other)
	}
	c.MarkFlagsMutuallyExclusive("plot", "file")
	return c
}

// rowKind decides whether the rows are tasks or records.
func rowKind(o resultsOptions, d *volleyv1.JobDetail) (export.RowKind, error) {
	switch {
	case d.Job.Flow && (o.records || o.dirs || o.history || o.plot != "" || o.sort == "metric"):
		return 0, flowNeedsStep("results", d)
	case o.records && d.Job.GetRecords() == nil: // checked here, since an older coordinator would list tasks
		return 0, usagef("--records: job %s is not a map, or an older volley submitted it", d.Job.Id)
	case !o.tasks && !o.dirs && !o.history && d.Job.GetRecords() != nil && d.Spec.GetResults().GetWrittenByTasks():
		return export.Records, nil
	case !o.records && (o.tasks || o.dirs || !d.Job.GetRecords().GetHasRows()):
		return export.Tasks, nil
	case !sharesProcesses(d.Spec.GetSpace().GetMap()):
		return export.RecordTasks, nil
	case !o.records && o.sort == "metric" && d.Job.GetBest() != nil: // the shards report the metric
		return export.Tasks, nil
	}
	return export.Records, nil
}

// hasShardsWithoutRows reports whether shards of a map have succeeded, and none has reported a row.
func hasShardsWithoutRows(d *volleyv1.JobDetail) bool {
	r, m := d.Job.GetRecords(), d.Spec.GetSpace().GetMap()
	return r != nil && !r.GetHasRows() && dataset.HasShards(m) && !m.GetServe() && d.Job.GetCounts().GetSucceeded() > 0
}

// toTerminal reports whether the stream is a terminal, even with TERM=dumb.
func toTerminal(out io.Writer, path string) bool {
	f, _ := out.(*os.File)
	switch path {
	case "", "/dev/stdout":
	case "/dev/stderr":
		f = os.Stderr
	case "/dev/tty":
		return true
	default:
		return false
	}
	return f != nil && isatty.IsTerminal(f.Fd())
}

func runResults(ctx context.Context, a *app, name string, format export.Format, o resultsOptions) error {
	if o.records && o.dirs {
		return usagef("directories belong to tasks, not to records: use --dirs without --records")
	}
	if o.chart != "" && o.plot == "" {
		return usagef("--chart needs --plot FILE")
	}
	if o.plot != "" && !strings.EqualFold(filepath.Ext(o.plot), ".svg") {
		return usagef("--plot %q: the picture is SVG, so the name must end in .svg", o.plot)
	}
	req := &volleyv1.ListResultsRequest{Limit: o.limit, Order: volleyv1.ResultOrder_RESULT_ORDER_INDEX, WithScoreStep: true}
	if o.sort == "metric" && len(o.by) == 0 && !o.history {
		req.Order = volleyv1.ResultOrder_RESULT_ORDER_METRIC
	}
	if o.failed {
		req.States = []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}
	}
	if format == export.Table && (o.limit == 0 || o.limit > export.MaxTableRows) {
		req.Limit = export.MaxTableRows + 1 // one more, to know that there are more
	}
	if format.IsBinary() && toTerminal(a.out, o.file) {
		return usagef("-o %s is not text: name a file for it with --file, or use a pipe", format)
	}
	return a.withSession(ctx, func(s *session) error {
		// Read the job's state before the rows: tasks that end meanwhile may be missing from them.
		d, err := describeWholeJob(ctx, a, s, "results", name)
		if err != nil {
			return err
		}
		if err := checkMayRead(d.Job); err != nil {
			return err
		}
		kind, err := rowKind(o, d)
		if err != nil {
			return err
		}
		req.JobId, req.Records = d.Job.Id, kind != export.Tasks
		var info export.Info
		var parts splitTasks
		opts := export.Options{Rows: kind, Dirs: o.dirs, DataOnly: o.dataOnly, Raw: o.raw, FileName: o.file}
		limit, needsTable := req.Limit, o.needsTable() || o.plot != "" || o.history && o.sort != "index"
		inParts := newPartResults(s, d, kind, format, o)
		if inParts != nil && req.Order == volleyv1.ResultOrder_RESULT_ORDER_METRIC { // the coordinator knows no values
			req.Order, needsTable = volleyv1.ResultOrder_RESULT_ORDER_INDEX, true
		}
		if needsTable {
			req.Limit = 0
		}
		rows := query.WithScores(s.Results(ctx, req), d.Job.GetMetric())
		if inParts != nil {
			rows = inParts.readRows(ctx, s, req, needsTable)
		}
		if d.Job.Flow {
			rows = firstN(stepResults(ctx, s, req), int(req.Limit), nil)
		}
		if o.history { // like records, steps have no times and exit codes
			rows, opts.Rows, opts.NoError = historyRows(ctx, a, s, req), export.Records, true
		}
		if o.dirs {
			rows = parts.watch(d, withWorkdirs(ctx, s, d, rows))
		}
		if needsTable {
			t, err := o.loadTable(a, rows, opts.Rows, d.Job.GetMetric())
			if err != nil {
				return err
			}
			defer t.Close()
			if o.plot != "" {
				return writePlot(ctx, a, s, d.Job, t, o)
			}
			t.Limit(limit)
			// Groups have no index and state. An empty table has no other columns.
			rows, opts.DataOnly = t.Results(), (o.dataOnly || len(o.by) > 0) && t.Len() > 0
		}
		write := func(w io.Writer) error {
			if o.file == "" {
				opts.Style, opts.Width = a.outStyle(), a.width(a.out)
			}
			if inParts != nil && inParts.keepsTypes {
				info, err = partrows.WriteParquet(ctx, w, inParts.table, rows, opts.DataOnly)
				return err
			}
			info, err = export.Write(w, format, rows, opts)
			return err
		}
		if o.file == "" {
			err = write(a.out)
		} else {
			err = outfile.WriteOrUpload(ctx, o.file, write)
		}
		if errors.Is(err, outfile.ErrDirectory) {
			return usagef("--file %w; name a file in it", err)
		}
		if err != nil {
			return err
		}
		if j := d.Job; !client.Terminal(j.State) && !o.history {
			ended, total, noun := countEnded(j, req.Records)
			fmt.Fprintf(a.err, "job %s has not ended: these are results of %s of %s so far\n", j.Id, render.Count(ended), render.Plural(total, noun))
			if j.GetRecords() != nil && s.LacksWorker() {
				fmt.Fprintln(a.err, "if its run was killed, more may appear at the next `volley run`: the worker keeps the rows that it had not yet reported")
			}
		}
		if req.Order == volleyv1.ResultOrder_RESULT_ORDER_METRIC && !o.failed {
			warnUnranked(ctx, a.err, s, d.Job, req.Records)
		}
		if format == export.Table && !o.records && !o.tasks && !o.dirs && hasShardsWithoutRows(d) {
			fmt.Fprintln(a.err, "these are shards: no task has reported rows, which are lines of JSON in results.jsonl; --records lists the records")
		}
		parts.warn(a.err, d.Job)
		noteChangesOfExport(a.err, info)
		if o.file != "" {
			fmt.Fprintf(a.err, "%s in %s\n", render.Plural(info.Rows, "row"), o.file)
		}
		return nil
	})
}

// noteChangesOfExport says where the output is not simply the rows.
func noteChangesOfExport(stderr io.Writer, info export.Info) {
	if info.Omitted > 0 {
		fmt.Fprintf(stderr, "a table ends after %d rows: use -o csv, jsonl or parquet\n", export.MaxTableRows)
	}
	if info.Escaped > 0 {
		fmt.Fprintf(stderr, "%s escaped with an apostrophe, so that a spreadsheet runs no formula; --raw writes them as they are\n", render.Plural(info.Escaped, "cell"))
	}
	for _, column := range info.Gathered {
		fmt.Fprintf(stderr, "the column %q has the many names that few rows have, as one object; -o jsonl keeps them apart\n", column)
	}
}

// countEnded counts the tasks of a job, or its records.
func countEnded(j *volleyv1.Job, records bool) (ended, total uint64, noun string) {
	if r := j.GetRecords(); records {
		return r.GetReused() + r.GetDone() + r.GetFailed(), r.GetTotal(), "record"
	}
	return j.GetCounts().GetSucceeded() + j.GetCounts().GetFailed(), j.GetSize(), "task"
}

// warnUnranked reports how many ended tasks or records --sort metric leaves out.
func warnUnranked(ctx context.Context, stderr io.Writer, s *session, j *volleyv1.Job, records bool) {
	best := s.Best
	if records {
		best = s.BestRecords
	}
	_, ranked, err := best(ctx, j.Id, 1)
	// In a multi-node job one rank reports for all.
	if ended, _, noun := countEnded(j, records); err == nil && ended > ranked && !j.MultiNode {
		fmt.Fprintf(stderr, "left out: %s without a number for %s (failed, NaN or not reported); --sort index lists all\n",
			render.Plural(ended-ranked, noun), render.Clean(j.GetMetric().GetName()))
	}
}

// withWorkdirs fills in the working directory of each task. Only workers know it, so with a running
// worker this costs one call per task.
func withWorkdirs(ctx context.Context, s *session, d *volleyv1.JobDetail, rows iter.Seq2[*volleyv1.Child, error]) iter.Seq2[*volleyv1.Child, error] {
	find := func(c *volleyv1.Child) error {
		ref := client.ChildRef(d.Job, c.Index)
		switch {
		case len(c.Attempts) == 0:
		case d.Spec.GetWorkdir() != "":
			c.Workdir = d.Spec.GetWorkdir()
		case s.LacksWorker():
			s.FindWorkdirs(ref, c)
		default:
			found, err := s.Describe(ctx, false, ref.String())
			if err != nil || len(found) == 0 {
				return err
			}
			c.Workdir = found[0].GetChild().GetWorkdir()
		}
		return nil
	}
	return func(yield func(*volleyv1.Child, error) bool) {
		for c, err := range rows {
			if err == nil {
				err = find(c)
			}
			if !yield(c, err) {
				return
			}
		}
	}
}
