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
	"github.com/volley-batch/volley/internal/text/plot"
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
	// columns are the only ones to write, or the values to draw.
	columns        []string
	hasSeveralJobs bool
}

func newResultsCommand(a *app) *cobra.Command {
	var o resultsOptions
	c := &cobra.Command{
		Use:   "results [JOB...]",
		Short: "Write the results of jobs: table, JSON, YAML, CSV, Parquet, Excel, Markdown, LaTeX",
		Long: `Write one row per task: parameters, reported values, state, exit code, attempts,
duration, peak memory, start time, node, reason, the origin of a reused result, and
the duration of all attempts.
If the job has not ended, it writes the results so far and says so on stderr.

Several jobs give one table, with a column "job". --by keeps their rows apart, unless
--merge is given, which averages the jobs that differ only in parameters. Those with other
code, data, packages, variables or commands stay apart, by the column "merged_jobs".
With --by, Markdown and LaTeX have cells of mean ± standard deviation,
and --history --plot draws mean curves with a band. --columns chooses the values.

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
With "score: best", best_step is the step of the score, and NAME_at_best has each other
metric at that step.

Without -o, the name of the --file gives the format; with .gz or .zst it is compressed.
In CSV and TSV, a cell that a spreadsheet would run as a formula gets an apostrophe
before it, unless --raw is given. For the table of another job, write --data-only.`,
		Example:           "  volley results digits-sweep --sort metric --limit 20\n  volley results train --by rate,depth --where 'depth > 2'\n  volley results train --plot sweep.svg\n  volley results final ablation --by variant --columns loss,accuracy --file table.tex\n  volley results final ablation --by variant --history --plot curves.svg\n  volley results 3 --file sweep.parquet\n  volley results label --data-only --file labels.jsonl\n  volley results label --records --failed",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeJob(a, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			format, err := export.ParseFormat(a.output)
			if !cmd.Flags().Changed("output") {
				format, err = export.FormatOfFile(o.file)
			}
			if err != nil {
				return usagef("%w", err)
			}
			o.hasSeveralJobs = len(args) > 1
			return runResults(cmd.Context(), a, args, format, o)
		},
	}
	a.outputFlag(c, "table", "table, json, yaml, csv, tsv, jsonl, parquet, xlsx, markdown or latex")
	f := c.Flags()
	f.StringVarP(&o.file, "file", "f", "", "write to this `file` or s3:// URL instead of stdout")
	f.StringVar(&o.sort, "sort", "index", "sort by these `columns`, descending with - before one; metric: best first, without tasks that have no value")
	o.addFlags(f)
	f.BoolVar(&o.merge, "merge", false, "with --by, average the rows of different jobs together; a reused result counts once")
	f.StringSliceVar(&o.columns, "columns", nil, "write only these `columns`; with --by, the values to average or to draw")
	f.StringVar(&o.plot, "plot", "", "draw the metric, or the column of --sort, into this SVG `file` instead of writing rows")
	f.StringVar(&o.chart, "chart", "", "with --plot, draw only this `kind` of chart: metric, scatter or parallel")
	completeWords(c, "chart", "metric, scatter or parallel")
	f.Uint64VarP(&o.limit, "limit", "n", 0, "write at most this many rows, in a ranking for each value of metric.per; 0: all")
	f.BoolVar(&o.failed, "failed", false, "write only failed tasks, or failed and skipped records")
	f.BoolVar(&o.records, "records", false, "write a row for each record of a map")
	f.BoolVar(&o.tasks, "tasks", false, "write a row for each task, also for a map with rows")
	f.BoolVar(&o.history, "history", false, "write a row for each task and step at which it has reported metrics")
	f.BoolVar(&o.dirs, "dirs", false, "add a column dir: where on its node each task left files")
	f.BoolVar(&o.dataOnly, "data-only", false, "write only parameters and reported values, without index, state and times")
	f.BoolVar(&o.raw, "raw", false, "write cells of CSV and TSV as they are, also those that look like formulas")
	c.MarkFlagsMutuallyExclusive("records", "tasks")
	for _, other := range []string{"records", "tasks", "dirs"} {
		c.MarkFlagsMutuallyExclusive("history", other)
	}
	c.MarkFlagsMutuallyExclusive("plot", "file")
	return defaultToNewestJobs(a, c, 1)
}

// rowKind decides whether the rows are tasks or records.
func rowKind(o resultsOptions, d *volleyv1.JobDetail) (export.RowKind, error) {
	switch {
	case d.Job.Flow && (o.records || o.dirs || o.history || o.plot != "" || o.sort == "metric"):
		return 0, flowNeedsStep("results", d)
	case o.records && d.Job.GetRecords() == nil:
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

// checkResultsOptions refuses the flags that do not go together.
func checkResultsOptions(o resultsOptions) error {
	isGrouped := len(o.by) > 0
	isPlot := o.plot != ""
	switch {
	case o.records && o.dirs:
		return usagef("directories belong to tasks, not to records: use --dirs without --records")
	case o.chart != "" && !isPlot:
		return usagef("--chart needs --plot FILE")
	case isPlot && !strings.EqualFold(filepath.Ext(o.plot), ".svg"):
		return usagef("--plot %q: the picture is SVG, so the name must end in .svg", o.plot)
	case o.merge && !isGrouped:
		return usagef("--merge needs --by")
	case !isPlot:
		return nil
	case o.history && !isGrouped:
		return usagef("--history --plot draws mean curves and needs --by, as in --by rate; without --history, --plot draws the curve of each task")
	case o.chart != "" && (o.history || len(o.columns) > 0):
		return usagef("--chart does not go with --history or --columns, which draw one kind of chart")
	case len(o.columns) > 0 && !isGrouped:
		return usagef("--plot takes --columns only with --by; otherwise name the value to draw with --sort")
	case len(o.columns) > plot.MaxPanels:
		return usagef("--columns: a picture has at most %d values", plot.MaxPanels)
	}
	return nil
}

func runResults(ctx context.Context, a *app, names []string, format export.Format, o resultsOptions) error {
	if err := checkResultsOptions(o); err != nil {
		return err
	}
	if format.IsBinary() && toTerminal(a.out, o.file) {
		return usagef("-o %s is not text: name a file for it with --file, or use a pipe", format)
	}
	return a.withSession(ctx, func(s *session) error {
		jobs, err := openResultsOfJobs(ctx, a, s, names, format, o)
		if err != nil {
			return err
		}
		if o.plot != "" {
			return withPrintedColumns(ctx, a, s, jobs, func() error { return plotResults(ctx, a, s, jobs, o) })
		}
		var info export.Info
		err = withPrintedColumns(ctx, a, s, jobs, func() (err error) {
			info, err = writeResults(ctx, a, jobs, format, o)
			return err
		})
		if errors.Is(err, outfile.ErrDirectory) {
			return usagef("--file %w; name a file in it", err)
		}
		if err != nil {
			return err
		}
		for _, j := range jobs {
			j.noteMissingRows(ctx, a, s, format, o)
		}
		noteChangesOfExport(a.err, info)
		if o.file != "" {
			fmt.Fprintf(a.err, "%s in %s\n", render.Plural(info.Rows, "row"), o.file)
		}
		return nil
	})
}

// writeResults writes the rows that the options ask for, to stdout or to the file.
func writeResults(ctx context.Context, a *app, jobs []*jobResults, format export.Format, o resultsOptions) (info export.Info, err error) {
	first := jobs[0]
	opts := export.Options{Rows: commonRowKind(jobs), Dirs: o.dirs, DataOnly: o.dataOnly, NoError: o.history, Raw: o.raw, FileName: o.file}
	rows := first.rows
	var t *query.Table
	if first.isQueried || o.hasSeveralJobs || len(o.columns) > 0 {
		if t, err = queryResults(a, jobs, o, rowLimit(format, o)); err != nil {
			return info, err
		}
		defer t.Close()
		rows = t.Results()
		// Groups have no index and state. An empty table has no other columns.
		hasOnlyData := o.dataOnly || len(o.by) > 0 || len(o.columns) > 0
		opts.DataOnly = hasOnlyData && t.Len() > 0
		opts.Dirs = o.dirs && len(o.columns) == 0
	}
	write := func(w io.Writer) (err error) {
		switch {
		case format.IsMarkup() && len(o.by) > 0:
			info, err = query.WriteGroups(w, format, t, o.file)
		case first.inParts != nil && first.inParts.keepsTypes:
			info, err = partrows.WriteParquet(ctx, w, first.inParts.table, rows, opts.DataOnly)
		default:
			info, err = export.Write(w, format, rows, opts)
		}
		return err
	}
	if o.file == "" {
		opts.Style = a.outStyle()
		opts.Width = a.width(a.out)
		err = write(a.out)
	} else {
		err = outfile.WriteOrUpload(ctx, o.file, write)
	}
	return info, err
}

// rowLimit is how many rows are written; 0: all.
func rowLimit(format export.Format, o resultsOptions) uint64 {
	isTable := format == export.Table || format.IsMarkup()
	if isTable && (o.limit == 0 || o.limit > export.MaxTableRows) {
		return export.MaxTableRows + 1 // one more, to know that there are more
	}
	return o.limit
}

// queryResults returns the first rows that the options ask for, with their columns. The table must be closed.
func queryResults(a *app, jobs []*jobResults, o resultsOptions, limit uint64) (*query.Table, error) {
	t, err := loadResults(jobs)
	if err != nil {
		return nil, err
	}
	if !jobs[0].isQueried {
		o.sort = "index" // the coordinator has sorted
	}
	if t, err = o.applyQuery(a, t); err != nil {
		return nil, err
	}
	t.Limit(limit)
	if len(o.columns) == 0 {
		return t, nil
	}
	defer t.Close()
	selected, err := query.SelectColumns(t, o.columns)
	if err != nil {
		return nil, fmt.Errorf("--columns: %w", err)
	}
	return selected, nil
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
