// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/tablespec"
	"github.com/volley-batch/volley/internal/text/render"
)

func newTableCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "table COMMAND",
		Short: "Show where a table's rows came from, restore rows, and merge parts",
		Long: `These commands are for the folder or s3:// prefix that map_batches writes, or a job
with writer: tasks. They read the folder itself, and need no coordinator.`,
		Example: "  volley table show labels\n  volley table restore labels\n  volley table compact labels",
	}, newTableShowCommand(a), newTableRestoreCommand(a), newTableCompactCommand(a))
}

func newTableShowCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "show FOLDER",
		Short: "List the runs that a table's rows came from, and the rows set aside",
		Long: `List the runs that a table's rows came from, and the rows that runs have set aside.
A row counts for the last run that has made or reused it. Runs with the same VERSION
had the same function or command, variables and named files.`,
		Example: "  volley table show labels\n  volley table show s3://lab/labels -o json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			format, err := a.format()
			if err != nil {
				return err
			}
			summary, err := summarizeTable(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if format == render.FormatJSON || format == render.FormatYAML {
				return render.One(a.out, format, tableSummaryObject(summary))
			}
			return printTableSummary(a.out, a.outStyle(), summary)
		},
	}
	a.outputFlag(c, "table", "table, json or yaml")
	return c
}

func summarizeTable(ctx context.Context, to string) (*tablefolder.Summary, error) {
	if err := destination.Check(to); err != nil {
		return nil, usagef("%w", err)
	}
	summary, err := tablefolder.Summarize(ctx, to)
	if errors.Is(err, tablefolder.ErrNoTable) {
		return nil, &client.Error{Kind: client.NotFound, Msg: err.Error()}
	}
	return summary, err
}

// tableSummaryObject has times in Unix milliseconds, as jobs do.
func tableSummaryObject(s *tablefolder.Summary) render.Object {
	runs := []any{}
	for _, r := range s.Runs {
		runs = append(runs, render.Object{
			{Name: "submittedAt", Value: r.SubmittedAt.UnixMilli()},
			{Name: "rows", Value: r.Rows},
			{Name: "version", Value: tablespec.NameVersion(r.Spec)},
			{Name: "source", Value: tablespec.NameSource(r.Spec)},
		})
	}
	drops := []any{}
	for _, d := range s.Drops {
		drops = append(drops, render.Object{
			{Name: "id", Value: strconv.FormatInt(d.ID, 10)},
			{Name: "rows", Value: d.Rows},
			{Name: "bytes", Value: d.Bytes},
			{Name: "keptUntil", Value: d.KeptUntil.UnixMilli()},
			{Name: "keptRows", Value: d.KeptRows},
			{Name: "keptFiles", Value: uint64(len(d.KeptFiles))},
		})
	}
	return render.Object{
		{Name: "rows", Value: s.Rows},
		{Name: "unknownRows", Value: s.UnknownRows},
		{Name: "changedRows", Value: s.ChangedRows},
		{Name: "runs", Value: runs},
		{Name: "setAside", Value: drops},
	}
}

func printTableSummary(w io.Writer, style render.Style, s *tablefolder.Summary) error {
	runs := render.Table{Header: []string{"RUN", "ROWS", "VERSION", "SOURCE"}, Right: []bool{false, true}, Style: style}
	for _, r := range s.Runs {
		runs.Add(render.Time(r.SubmittedAt.UnixMilli()), render.Count(r.Rows), tablespec.NameVersion(r.Spec), render.Clean(tablespec.NameSource(r.Spec)))
	}
	if s.ChangedRows > 0 {
		runs.Add("changed parts", render.Count(s.ChangedRows), "", "")
	}
	if s.UnknownRows > 0 {
		runs.Add("not known", render.Count(s.UnknownRows), "", "")
	}
	if err := runs.Write(w); err != nil || len(s.Drops) == 0 {
		return err
	}
	drops := render.Table{Header: []string{"SET ASIDE", "ROWS", "SIZE", "KEPT UNTIL", "ID"}, Right: []bool{false, true, true}, Style: style}
	for _, d := range s.Drops {
		id := strconv.FormatInt(d.ID, 10)
		if d.Bytes > d.KeptBytes {
			drops.Add(render.Time(d.ID), render.Count(d.Rows-d.KeptRows), render.Bytes(d.Bytes-d.KeptBytes), d.KeptUntil.Format(time.DateOnly), id)
		}
		if len(d.KeptFiles) > 0 {
			drops.Add(render.Time(d.ID), render.Count(d.KeptRows), render.Bytes(d.KeptBytes), "deleted", id)
		}
	}
	fmt.Fprintln(w)
	if err := drops.Write(w); err != nil {
		return err
	}
	for _, d := range s.Drops {
		for _, path := range d.KeptFiles {
			fmt.Fprintln(w, "kept until you delete it:", render.Clean(path))
		}
	}
	return nil
}

func newTableRestoreCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "restore FOLDER [ID]",
		Short: "Bring back the rows that a run has dropped",
		Long: `Bring back the rows that the last run has dropped, or those with an ID from volley
table show. They replace the rows of the same records, and rows whose types do not
fit theirs. Those are set aside in turn, and all other rows stay.

A job that still writes the table fails.`,
		Example: "  volley table restore labels",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			id := int64(0)
			if len(args) > 1 {
				if id, err = strconv.ParseInt(args[1], 10, 64); err != nil || id <= 0 {
					return usagef("%q is no ID: `volley table show` lists them", args[1])
				}
			}
			return restoreDroppedRows(cmd.Context(), a, args[0], id)
		},
	}
}

func restoreDroppedRows(ctx context.Context, a *app, to string, id int64) error {
	if err := destination.Check(to); err != nil {
		return usagef("%w", err)
	}
	restored, err := tablefolder.Restore(ctx, to, id)
	if errors.Is(err, tablefolder.ErrNoDrop) {
		return &client.Error{Kind: client.NotFound, Msg: err.Error() + ": `volley table show` lists what there is"}
	}
	if err != nil {
		return fmt.Errorf("restore rows of %s: %w", to, err)
	}
	a.printf("restored %s", render.Plural(restored.Rows, "row"))
	if restored.Replaced > 0 {
		a.printf(", and set %s aside in their place", render.Plural(restored.Replaced, "newer row"))
	}
	a.printf("\n")
	drops, _ := tablefolder.ListDrops(ctx, to) // the rows are restored all the same
	for _, d := range drops {
		if d.ID != restored.DropID && d.Rows > 0 {
			fmt.Fprintf(a.err, "%s that the run of %s has dropped can be restored too, by the ID %d\n", render.Plural(d.Rows, "row"), render.Time(d.ID), d.ID)
		}
	}
	return nil
}

func newTableCompactCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "compact FOLDER",
		Short: "Merge the small parts of a table",
		Long: `Merge the parts below 32 MiB into files of up to 128 MiB. The rows stay the same, and
runs reuse them as before. A part that you have changed is left as it is.

If the command is interrupted, some rows may be in two files until it or the table's
job runs again. It is refused while a job writes the table.`,
		Example: "  volley table compact labels\n  volley table compact s3://lab/labels",
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return compactTable(cmd.Context(), a, args[0]) },
	}
}

func compactTable(ctx context.Context, a *app, to string) error {
	if err := destination.Check(to); err != nil {
		return usagef("%w", err)
	}
	files, err := tablefolder.Compact(ctx, to)
	switch {
	case errors.Is(err, tablefolder.ErrNoTable):
		return &client.Error{Kind: client.NotFound, Msg: err.Error()}
	case errors.Is(err, tablefolder.ErrNotReady):
		return &client.Error{Kind: client.Refused, Msg: err.Error()}
	case err != nil:
		return fmt.Errorf("compact %s: %w", to, err)
	case files.After < files.Before:
		a.printf("the table had %s, and now has %s\n", render.Plural(files.Before, "part"), render.Count(files.After))
	default:
		a.printf("the table has %s, and none to merge\n", render.Plural(files.After, "part"))
	}
	if files.Changed > 0 {
		fmt.Fprintf(a.err, "left alone: %s that you have changed\n", render.Plural(files.Changed, "part"))
	}
	if files.Kept > 0 {
		fmt.Fprintf(a.err, "set aside until you delete them: the originals of %s, since Volley has no record that it has made them; `volley table show` lists them\n",
			render.Plural(files.Kept, "merged part"))
	}
	return nil
}
