// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newDuCommand(a *app) *cobra.Command {
	var limit uint32
	c := showCommand(a, &cobra.Command{
		Use:   "du",
		Short: "Show which jobs and caches take the space",
		Long: `List the largest jobs, and then what the coordinators, their store and the nodes hold.

A flow counts with its steps. Content that jobs share counts for each of them, and once
in the total. Jobs that you may not read are summed up for each user.`,
		Example: "  volley du\n  volley du --limit 0 -o json",
		Args:    cobra.NoArgs,
	}, listFormats, func(ctx context.Context, s *session, _ []string) (*volleyv1.GetSpaceUsageResponse, error) {
		usage, err := s.SpaceUsage(ctx, limit)
		for _, text := range usage.GetUnmeasured() {
			fmt.Fprintf(a.err, "not counted: %s\n", render.Clean(text))
		}
		return usage, err
	}, func(usage *volleyv1.GetSpaceUsageResponse, format render.Format) error {
		return printSpaceUsage(a, usage, format)
	})
	c.Flags().Uint32VarP(&limit, "limit", "n", 20, "list at most this `number` of jobs; 0: all")
	return c
}

func printSpaceUsage(a *app, usage *volleyv1.GetSpaceUsageResponse, format render.Format) error {
	jobs := usage.GetJobs()
	if format == render.FormatName {
		jobs = slices.DeleteFunc(jobs, func(j *volleyv1.JobSpace) bool { return j.GetJobId() == "" })
	}
	if err := printList(a, format, "jobs take space", jobSpaceListing(), render.Slice(jobs)); err != nil || format == render.FormatName {
		return err
	}
	if more := usage.GetMoreJobs(); more > 0 {
		a.printf("and %s: --limit 0 lists all\n", render.Plural(int(more), "smaller job"))
	}
	a.printf("\n")
	type area = *volleyv1.SpaceArea
	return printList(a, format, "places", render.Listing[area]{Columns: []render.Column[area]{
		{Name: "PLACE", Cell: func(x area) string { return render.Clean(x.GetPlace()) }},
		{Name: "KIND", Cell: func(x area) string { return render.Clean(x.GetKind()) }},
		bytesColumn("SIZE", area.GetBytes),
		bytesColumn("BOUND", area.GetMaxBytes),
	}}, render.Slice(append(usage.GetAreas(), &volleyv1.SpaceArea{Place: "total", Bytes: usage.GetTotalBytes()})))
}

func jobSpaceListing() render.Listing[*volleyv1.JobSpace] {
	type row = *volleyv1.JobSpace
	return render.Listing[row]{Name: row.GetJobId, Columns: []render.Column[row]{
		{Name: "JOB", Cell: func(j row) string { return cmp.Or(j.GetJobId(), "-") }},
		{Name: "NAME", Cell: func(j row) string {
			if j.GetJobId() == "" {
				return "(private jobs of " + render.Clean(j.GetUser()) + ")"
			}
			return render.Clean(j.GetName())
		}},
		{Name: "USER", Varied: true, Cell: func(j row) string { return render.Clean(j.GetUser()) }},
		bytesColumn("SIZE", row.GetTotalBytes),
		bytesColumn("INPUTS", row.GetInputBytes),
		bytesColumn("OUTPUTS", row.GetOutputBytes),
		bytesColumn("CHECKPOINTS", row.GetCheckpointBytes),
		bytesColumn("LOGS", row.GetLogBytes),
		bytesColumn("WORKDIRS", row.GetWorkdirBytes),
		{Name: "PINNED", Sparse: true, Cell: func(j row) string { return pinnedCell(j.GetPinned()) }},
	}}
}

// bytesColumn is left out if all its sizes are 0.
func bytesColumn[T any](name string, size func(T) int64) render.Column[T] {
	return render.Column[T]{Name: name, Right: true, Sparse: true, Cell: func(row T) string {
		if size(row) == 0 {
			return "-"
		}
		return render.Bytes(size(row))
	}}
}
