// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/job/usagereport"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const usageFormats = "table, csv, json or yaml"

func newUsageCommand(a *app) *cobra.Command {
	var month string
	request := &volleyv1.GetUsageRequest{}
	c := &cobra.Command{
		Use:   "usage",
		Short: "Add up a month's hours and cost by user, group, queue or GPU model",
		Long: `Print what tasks have used in this month, or in another time. Days are those of UTC.
Every attempt counts, also if it was interrupted, still runs, or its job was deleted.

  GPU HOURS  GPUs, or fractions of them, times the hours for which tasks held them
  GPU BUSY   the hours of those in which kernels ran, known when an attempt ends
  LOAD       GPU BUSY as a part of the hours whose load is known
  CPU HOURS  CPUs that tasks held, times the hours; CPU BUSY is what they used
  WAITED     the hours in which tasks were ready and had no slot, summed over tasks
  COST       their part of the nodes that have a price (volley worker --price)`,
		Example: "  volley usage\n  volley usage --month last --by group,gpu_model\n  volley usage --from 2027-01-01 --to 2027-03-31 --by day,user -o csv > q1.csv",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !slices.Contains([]string{"table", "wide", "csv", "json", "yaml"}, a.output) {
				return usagef("output format %q: want %s", a.output, usageFormats)
			}
			if err := completeUsageRequest(request, month); err != nil {
				return err
			}
			return a.withSession(cmd.Context(), func(s *session) error {
				report, err := s.Usage(cmd.Context(), request)
				if err != nil {
					return err
				}
				return printUsageReport(a, request.GetBy(), report)
			})
		},
	}
	groupings := strings.Join(usagereport.Groupings[:], ", ")
	f := c.Flags()
	f.Var((*nonEmptyString)(&month), "month", "the `month`: this (the default), last, or one like 2027-01")
	f.Var((*nonEmptyString)(&request.FirstDay), "from", "the first `day` that counts, as in 2027-01-15")
	f.Var((*nonEmptyString)(&request.LastDay), "to", "the last `day` that counts")
	f.StringSliceVar(&request.By, "by", []string{"user"}, "`names` that tell rows apart: "+groupings)
	f.Var((*nonEmptyString)(&request.User), "user", "count only the jobs of this `user`")
	f.Var((*nonEmptyString)(&request.Group), "group", "count only the jobs of this `group`")
	f.Var((*nonEmptyString)(&request.Queue), "queue", "count only the jobs of this `queue`")
	f.Var((*nonEmptyString)(&request.GpuModel), "gpu-model", "count only GPUs with these `words` in their name")
	completeWords(c, "by", groupings)
	completeWords(c, "month", "this or last")
	a.outputFlag(c, "table", usageFormats)
	return c
}

// completeUsageRequest adds the days of --month to the other flags, and checks them all.
func completeUsageRequest(request *volleyv1.GetUsageRequest, month string) error {
	if request.GetFirstDay()+request.GetLastDay() == "" {
		start, err := usagereport.ParseMonth(cmp.Or(month, "this"), time.Now())
		if err != nil {
			return usagef("--month: %w", err)
		}
		request.FirstDay, request.LastDay = usagereport.DaysOfMonth(start)
	} else if month != "" {
		return usagef("give either --month, or --from and --to")
	}
	request.Group = strings.TrimPrefix(request.GetGroup(), "@")
	if at := slices.Index(request.GetBy(), "gpu-model"); at >= 0 { // as the flag is spelled
		request.By[at] = "gpu_model"
	}
	if _, err := usagereport.NewQuery(request); err != nil {
		return usagef("%w", err)
	}
	return nil
}

func printUsageReport(a *app, by []string, report *volleyv1.GetUsageResponse) error {
	format := render.Format(a.output)
	if format == render.FormatJSON || format == render.FormatYAML {
		return render.One(a.out, format, render.Message(report))
	}
	a.note(describeUsagePeriod(report))
	rows := report.GetRows()
	if format == "csv" {
		return usagereport.WriteCSV(a.out, by, rows)
	}
	if len(rows) > 1 {
		rows = append(rows, report.GetTotal())
	}
	return printList(a, format, "usage in this time", usageListing(by, report.GetTotal()), render.Slice(rows))
}

func describeUsagePeriod(report *volleyv1.GetUsageResponse) string {
	period := fmt.Sprintf("from %s to %s, in %s", cmp.Or(report.GetFirstDay(), "the beginning"), cmp.Or(report.GetLastDay(), "today"), report.GetTimeZone())
	if report.GetCountedSince() == 0 {
		return period + "; figures begin with the first job after all coordinators have this version"
	}
	return period + "; figures exist since " + time.UnixMilli(report.GetCountedSince()).UTC().Format("2006-01-02 15:04")
}

func usageListing(by []string, total *volleyv1.UsageRow) render.Listing[*volleyv1.UsageRow] {
	type row = *volleyv1.UsageRow
	var names []render.Column[row]
	for n, grouping := range by {
		names = append(names, render.Column[row]{Name: strings.ToUpper(strings.ReplaceAll(grouping, "_", " ")), Cell: func(r row) string {
			if r == total && n == 0 {
				return "(total)"
			}
			return cmp.Or(usagereport.NameOf(r, grouping), "-")
		}})
	}
	figure := func(name string, isSparse bool, of func(row) float64) render.Column[row] {
		return render.Column[row]{Name: name, Right: true, Sparse: isSparse, Cell: func(r row) string { return usagereport.FormatFigure(of(r)) }}
	}
	return render.Listing[row]{Columns: append(names,
		figure("GPU HOURS", true, row.GetGpuHeldHours),
		figure("GPU BUSY", true, row.GetGpuBusyHours),
		render.Column[row]{Name: "LOAD", Right: true, Sparse: true, Cell: usagereport.FormatLoad},
		figure("CPU HOURS", false, row.GetCpuHeldHours),
		figure("CPU BUSY", false, row.GetCpuBusyHours),
		figure("WAITED", false, row.GetWaitedHours),
		render.Column[row]{Name: "ATTEMPTS", Right: true, Cell: func(r row) string { return render.Count(r.GetAttempts()) }},
		figure("COST", true, row.GetCost),
	)}
}
