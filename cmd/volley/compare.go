// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/cmd/internal/source"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/partrows"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func newCompareCommand(a *app) *cobra.Command {
	o := queryOptions{sort: "index"}
	c := &cobra.Command{
		Use:   "compare [JOB [JOB]]",
		Short: "Show how two jobs and their results differ",
		Long: `Show how two jobs differ in command, parameters, variables, image, packages and files, then the diff of
their code, and then the rows whose results differ: each value in both jobs, and for a number
the second minus the first.

Rows are paired by the parameters that both jobs have, and without any by index;
records by the first fields that tell them apart.
--where and --by apply to each job first, as in volley results.
With -o, only the rows go to stdout.`,
		Example:           "  volley compare 3 4\n  volley compare baseline augmented --by rate\n  volley compare 7 8 -o csv > changed-labels.csv",
		Args:              cobra.MaximumNArgs(2),
		ValidArgsFunction: completeJob(a, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			format, err := export.ParseFormat(a.output)
			if err != nil || format.IsBinary() {
				return usagef("-o %q: want table, json, yaml, csv, tsv, jsonl, markdown or latex", a.output)
			}
			return a.withSession(cmd.Context(), func(s *session) error { return runCompare(cmd.Context(), a, s, args, format, o) })
		},
	}
	a.outputFlag(c, "table", "table, json, yaml, csv, tsv, jsonl, markdown or latex")
	o.addFlags(c.Flags())
	return defaultToNewestJobs(a, c, 2)
}

func runCompare(ctx context.Context, a *app, s *session, names []string, format export.Format, o queryOptions) error {
	first, firstRows, err := loadForComparison(ctx, a, s, names[0], o)
	if err != nil {
		return err
	}
	defer firstRows.Close()
	second, secondRows, err := loadForComparison(ctx, a, s, names[1], o)
	if err != nil {
		return err
	}
	defer secondRows.Close()
	ids := [2]string{first.Job.Id, second.Job.Id}
	if ids[0] == ids[1] {
		return usagef("both are job %s: a name means the newest job, and `volley ls` has the ids of the others", ids[0])
	}
	notes := a.err
	if format == export.Table {
		notes = a.out
	}
	differences, err := source.Compare(ctx, s.Client, [2]*volleyv1.JobSpec{first.GetSpec(), second.GetSpec()}, ids, maxDifferences)
	if err != nil {
		return err
	}
	if err := printJobDifferences(a, notes, first, second, differences); err != nil {
		return err
	}
	printDiffs(notes, differences)
	c, err := query.Compare(firstRows, secondRows, first.Job.GetRecords() != nil && second.Job.GetRecords() != nil && len(o.by) == 0)
	if err != nil {
		return err
	}
	fmt.Fprintf(notes, "\nrows: %s different, %s the same, %s only in job %s, %s only in job %s\n",
		render.Count(c.Different()), render.Count(c.Same), render.Count(c.Unpaired[0]), ids[0], render.Count(c.Unpaired[1]), ids[1])
	if c.Different() == 0 {
		if format == export.JSON || format == export.YAML {
			fmt.Fprintln(a.out, "[]")
		}
		return nil
	}
	info, err := export.Write(a.out, format, c.Differences(ids), export.Options{DataOnly: true, Style: a.outStyle(), Width: a.width(a.out)})
	noteChangesOfExport(a.err, info)
	return err
}

func loadForComparison(ctx context.Context, a *app, s *session, name string, o queryOptions) (*volleyv1.JobDetail, *query.Table, error) {
	d, err := describeWholeJob(ctx, a, s, "compare", name)
	if err != nil {
		return nil, nil, err
	}
	kind, err := rowKind(resultsOptions{}, d)
	if err = cmp.Or(checkMayRead(d.Job), err); err != nil {
		return nil, nil, err
	}
	req := &volleyv1.ListResultsRequest{JobId: d.Job.Id, Records: kind != export.Tasks, WithScoreStep: true}
	rows := s.Results(ctx, req)
	if p := newPartResults(s, d, kind, export.Table, resultsOptions{}); p != nil {
		rows = partrows.WithValues(ctx, p.table, p.listRows(ctx, s, req), partrows.FieldsAsBoth)
	}
	t, err := o.loadTable(a, query.WithScores(rows, d.Job.GetMetric()), kind, d.Job.GetMetric())
	if err != nil {
		return nil, nil, fmt.Errorf("job %s: %w", d.Job.Id, err)
	}
	return d, t, nil
}

// maxDifferences bounds the settings, the packages and the files that are listed, each by themselves.
const maxDifferences = 30

// printJobDifferences prints how far each job is, and the first of their settings, packages and files that differ.
func printJobDifferences(a *app, w io.Writer, first, second *volleyv1.JobDetail, ofSource []source.Difference) error {
	t := render.Table{Header: []string{"JOB", first.Job.Id, second.Job.Id}, Style: a.style(w)}
	t.Add("name", first.Job.Name, second.Job.Name)
	t.Add("progress", progress.Succeeded(first.Job), progress.Succeeded(second.Job))
	addFirst := func(differences []source.Difference) {
		for _, d := range differences[:min(len(differences), maxDifferences)] {
			t.Add(render.Clean(d.Name), excerptOfDifference(d.Values[0], d.Values[1]), excerptOfDifference(d.Values[1], d.Values[0]))
		}
		if len(differences) > maxDifferences {
			t.Add(fmt.Sprintf("and %d more", len(differences)-maxDifferences))
		}
	}
	addFirst(compareSettings(comparedSettings(first), comparedSettings(second)))
	addFirst(slices.DeleteFunc(slices.Clone(ofSource), func(d source.Difference) bool { return d.IsFile }))
	addFirst(slices.DeleteFunc(slices.Clone(ofSource), func(d source.Difference) bool { return !d.IsFile }))
	return t.Write(w)
}

func compareSettings(before, after map[string]string) (differences []source.Difference) {
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if before[name] != after[name] {
			differences = append(differences, source.Difference{Name: name, Values: [2]string{before[name], after[name]}})
		}
	}
	return differences
}

// printDiffs prints the beginning of each diff, so that a changed table of data does not bury the code.
func printDiffs(w io.Writer, differences []source.Difference) {
	const maxLines = 200
	const maxWidth = 300 // in characters
	for _, d := range differences {
		if d.Diff == "" {
			continue
		}
		fmt.Fprintln(w)
		lines := strings.Split(strings.TrimSuffix(d.Diff, "\n"), "\n")
		for _, line := range lines[:min(len(lines), maxLines)] {
			fmt.Fprintln(w, render.Truncate(render.Clean(strings.ReplaceAll(line, "\t", "    ")), maxWidth))
		}
		if len(lines) > maxLines {
			fmt.Fprintf(w, "… and %s; `volley get JOB:INDEX --source` writes the whole files\n", render.Plural(len(lines)-maxLines, "more line"))
		}
	}
}

// excerptOfDifference shortens a long text around the first character in which it differs from the other.
func excerptOfDifference(text, other string) string {
	const width, lead = 50, 15
	mine, theirs, same := []rune(text), []rune(other), 0
	for same < min(len(mine), len(theirs)) && mine[same] == theirs[same] {
		same++
	}
	if same > lead && max(len(mine), len(theirs)) > width {
		text = "…" + string(mine[same-lead:])
	}
	return render.Truncate(render.Clean(cmp.Or(text, "-")), width)
}

// comparedSettings returns what a job's results are computed from beside files and packages, by name, and its best value.
func comparedSettings(d *volleyv1.JobDetail) map[string]string {
	spec := d.GetSpec()
	settings := map[string]string{
		"command":       cmp.Or(strings.TrimSpace(spec.GetRun()), strings.Join(spec.GetCommand(), " ")),
		"commit":        fmt.Sprintf("%.12s", spec.GetProvenance().GetGitCommit()),
		"reuse.version": spec.GetProvenance().GetVersion(),
	}
	if best := d.Job.GetBest(); best != nil {
		settings["best "+d.Job.GetMetric().GetName()] = fmt.Sprintf("%s (index %d)", render.Number(best.GetValue()), best.GetIndex())
	}
	if image := spec.GetContainer().GetImage(); image != nil {
		settings["container image"] = fmt.Sprintf("%s %.19s", image.GetName(), image.GetDigest())
	}
	maps.Copy(settings, describeParameters(spec.GetSpace().GetSweep()))
	for _, v := range spec.GetEnv() {
		settings["env "+v.GetName()] = v.GetValue()
	}
	return settings
}

// describeParameters returns the first values or the range of each parameter, by a name such as "param lr". sweep may be nil.
func describeParameters(sweep *volleyv1.Sweep) map[string]string {
	const maxValues = 100
	values := map[string][]string{}
	addValue := func(name string, v *volleyv1.Value) {
		text := cmp.Or(sharding.ValueOf(v).Canonical().String(), "-")
		if len(values[name]) < maxValues && !slices.Contains(values[name], text) {
			values[name] = append(values[name], text)
		}
	}
	table := sweep.GetTable()
	headers := slices.Clone(table.GetColumns())
	copy(headers, table.GetHeaders())
	for i, cell := range table.GetCells() {
		addValue(headers[i%len(headers)], cell)
	}
	described := map[string]string{}
	for _, p := range sweep.GetParams() {
		name := sharding.WrittenName(p)
		switch axis := p.GetAxis().(type) {
		case *volleyv1.Param_Choices:
			for _, v := range axis.Choices.GetValues() {
				addValue(name, v)
			}
		case *volleyv1.Param_FloatRange:
			described["param "+name] = fmt.Sprint(axis.FloatRange.GetMin(), " to ", axis.FloatRange.GetMax())
		case *volleyv1.Param_IntRange:
			described["param "+name] = fmt.Sprint(axis.IntRange.GetMin(), " to ", axis.IntRange.GetMax())
		case *volleyv1.Param_Repeat:
			described["param "+name] = fmt.Sprint("0 to ", axis.Repeat-1)
		}
	}
	for name, list := range values {
		described["param "+name] = strings.Join(list, ", ")
	}
	return described
}
