// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/missedreads"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxPlanHints bounds the hints that are printed with a plan.
const maxPlanHints = 3

// printPlanHints says what the coordinator was in doubt about.
func printPlanHints(w io.Writer, l *jobfile.Loaded, p *volleyv1.PlanJobResponse) {
	hints := p.GetHints()
	for _, path := range l.Watched { // a configuration may be shared with other jobs, and name their outputs
		isReason := slices.ContainsFunc(p.GetReasons(), func(reason string) bool { return strings.HasPrefix(reason, path.Name+" ") })
		if len(hints) == 0 && isReason && path.Folder && strings.HasPrefix(path.Why, "named in ") {
			hints = append(hints, fmt.Sprintf("%s is %s; if tasks do not read it, add `reuse: {ignore: [%[1]q]}`", path.Name, path.Why))
		}
		if len(hints) == 0 && isReason && p.GetRecords().GetNewRecords() > 0 {
			hints = append(hints, "if "+path.Name+" has only gained the files of new records, --accept runs just those")
		}
	}
	for _, hint := range hints[:min(len(hints), maxPlanHints)] {
		fmt.Fprintln(w, render.Clean(hint))
	}
	if more := len(hints) - maxPlanHints; more > 0 {
		fmt.Fprintf(w, "and %d more such paths (--dry-run -o json lists all)\n", more)
	}
	hasNewRules := len(l.Watched) > 0 || len(l.Spec.GetDependsOn()) > 0 || l.Spec.GetProvenance().GetVersion() != ""
	if hasNewRules && !p.GetKnowsProvenance() && p.GetReused()+p.GetRecords().GetReused() > 0 {
		fmt.Fprintln(w, "warning: the coordinator runs an older volley, which does not compare watched paths, dependencies and reuse.version: use --fresh after a change")
	}
}

// maxReasonRows bounds the rows of the table of tasks that run.
const maxReasonRows = 40

// printRunReasons lists the tasks that have to run, with the reason of each. A first run needs no reasons.
func printRunReasons(w io.Writer, style render.Style, spec *volleyv1.JobSpec, p *volleyv1.PlanJobResponse) error {
	runs := p.GetRunReasons()
	if len(runs) == 0 || p.GetPreviousJobId() == "" || p.GetTotal() == 1 {
		return nil
	}
	toRun := p.GetTotal() - p.GetReused()
	t := render.Table{Header: []string{"INDEX", "RUNS BECAUSE"}, Style: style}
	if sweep := spec.GetSpace().GetSweep(); sweep != nil && !sharding.IsAdaptive(spec) && toRun <= maxReasonRows {
		space, err := sharding.NewSpace(sweep)
		if err != nil {
			return err
		}
		t.Header = []string{"INDEX", "POINT", "RUNS BECAUSE"}
		for _, run := range runs {
			for i := run.GetFirst(); i < run.GetFirst()+run.GetCount(); i++ {
				point, err := space.At(i)
				if err != nil {
					return err
				}
				t.Add(fmt.Sprint(i), pointText(point), render.Clean(run.GetReason()))
			}
		}
		fmt.Fprintln(w)
		return t.Write(w)
	}
	for _, run := range runs[:min(len(runs), maxReasonRows)] {
		indexes := fmt.Sprint(run.GetFirst())
		if run.GetCount() > 1 {
			indexes += fmt.Sprint("-", run.GetFirst()+run.GetCount()-1)
		}
		t.Add(indexes, render.Clean(run.GetReason()))
		toRun -= run.GetCount()
	}
	fmt.Fprintln(w)
	err := t.Write(w)
	if toRun > 0 {
		fmt.Fprintf(w, "and %s more: see -o json\n", render.Count(toRun))
	}
	return err
}

func pointText(point sharding.Point) string {
	var words []string
	for name, value := range point.All() {
		words = append(words, name+"="+value.String())
	}
	return render.Truncate(render.Clean(strings.Join(words, " ")), 60)
}

// printWatched lists what counts for reuse beside the job's files, and what does not.
func printWatched(w io.Writer, style render.Style, l *jobfile.Loaded, p *volleyv1.PlanJobResponse) error {
	t, rows := render.Table{Header: []string{"WATCHED", "FILES", "SIZE", "WHY"}, Right: []bool{false, true, true, false}, Style: style}, 0
	for _, path := range l.Watched {
		if slices.Contains(p.GetOutputs(), path.Name) {
			continue
		}
		name := render.Clean(path.Name)
		if path.Folder {
			name += "/"
		}
		if rows++; rows <= maxFileRows {
			t.Add(name, render.Count(uint64(path.Files)), render.Bytes(path.Bytes), render.Clean(path.Why))
		}
	}
	var err error
	if rows > 0 {
		fmt.Fprintln(w)
		err = t.Write(w)
	}
	if rows > maxFileRows {
		fmt.Fprintf(w, "and %d more: -o json lists all\n", rows-maxFileRows)
	}
	var dependencies []string
	for _, d := range l.Spec.GetDependsOn() {
		if d.GetJobId() != "" {
			dependencies = append(dependencies, d.GetJobId())
		}
	}
	printNames(w, "watched too, the results of", dependencies)
	printNames(w, "not watched, since the job has written them", p.GetOutputs())
	printNames(w, "not watched, by reuse.ignore", l.Spec.GetProvenance().GetIgnore())
	return err
}

// printNames prints a line with the first of some names, if there are any.
func printNames(w io.Writer, label string, names []string) {
	if len(names) > 0 {
		fmt.Fprintf(w, "%s: %s\n", label, render.FirstNames(names))
	}
}

// watchedObjects is the complete list, for -o json.
func watchedObjects(l *jobfile.Loaded) []any {
	out := make([]any, 0, len(l.Watched))
	for _, path := range l.Watched {
		out = append(out, render.Object{{Name: "path", Value: path.Name}, {Name: "files", Value: path.Files}, {Name: "size", Value: path.Bytes}, {Name: "why", Value: path.Why}})
	}
	return out
}

// commitText is the git commit of a job's project, or empty.
func commitText(p *volleyv1.Provenance) string {
	commit := render.Clean(p.GetGitCommit())
	if p.GetGitDirty() {
		return commit + ", with uncommitted changes"
	}
	return commit
}

// readsRemarks returns the warnings about what the tasks of a job have missed, or read unwatched.
func readsRemarks(spec *volleyv1.JobSpec, e *volleyv1.ExplainJobResponse) (remarks []*volleyv1.FailureGroup) {
	for _, warning := range append(finding.Sentences(nodefacts.Warnings(spec, e.GetNodeFacts())), finding.Sentences(missedreads.Warnings(spec, e.GetReads()))...) {
		remarks = append(remarks, &volleyv1.FailureGroup{Reason: warning})
	}
	return remarks
}
