// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/query"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Report is a job at its end, or as `show` finds it.
type Report struct {
	Job *volleyv1.Job
	// Noun is the word for a task of this job.
	Noun string
	// Outputs says where the outputs are, or how to get them; empty: there are none.
	Outputs string
	// Written are lines about the files that tasks wrote.
	Written []string
	// Failures, most first.
	Failures []*volleyv1.FailureGroup
	// Told is a cause that was printed before, whose row the table of failures leaves out. It may be nil.
	Told *volleyv1.Cause
	// Shown has the errors that were printed while the job ran. It may be nil.
	Shown *ShownErrors
	// LastLines divides Failures by what their tasks have printed.
	LastLines failure.LastLines
	// FailedRecords are the first records of a map that failed by themselves. SkipsRecords is set if the
	// job skips them.
	FailedRecords []*volleyv1.Child
	SkipsRecords  bool
	// RanksRecords is set if Top and Ranked are about records instead of tasks.
	RanksRecords bool
	// Table is the job's `results`, or nil.
	Table *volleyv1.ResultTable
	// Hint suggests a change to the job file that would fix the failures.
	Hint string
	// Files describes where the tasks have left files. If it is empty, no line is printed.
	Files string
	// Inputs are the jobs whose outputs it takes.
	Inputs []*volleyv1.JobInput
	// GPUs is nil if no task has held one.
	GPUs *volleyv1.GpuSummary
	// Warnings are printed in their order. CutsWarnings leaves out all but the first of those that are not grave.
	Warnings     []*volleyv1.Finding
	CutsWarnings bool
	// Top are the best tasks by the job's metric, best first.
	Top []*volleyv1.Child
	// ScoreNote follows the ranking: see ReadScoreNote.
	ScoreNote string
	// TopSteps has the step that `score: best` has chosen for each of Top, and other metrics there.
	TopSteps query.RankingSteps
	// Ranked is the number of tasks with a value of the metric, or 0 if unknown.
	Ranked uint64
	// StartsOver is set if running the same command again would reuse no results.
	StartsOver bool
	// All lists every kind of failure, not only the first.
	All   bool
	Style render.Style
	// Width cuts tables. 0: no limit.
	Width int
}

// Elapsed is the time from the first start to the end, or to now.
func Elapsed(j *volleyv1.Job, now time.Time) time.Duration {
	switch {
	case j.GetStartedAt() == 0:
		return 0
	case j.GetStoppedAt() == 0:
		return max(0, now.Sub(time.UnixMilli(j.StartedAt)))
	}
	return time.Duration(max(0, j.StoppedAt-j.StartedAt)) * time.Millisecond
}

func titleLine(style render.Style, j *volleyv1.Job, now time.Time) string {
	title := fmt.Sprintf("%s  job %s  %s", style.Bold(render.Clean(j.GetName())), j.GetId(), style.State(j.GetState()))
	switch {
	case j.GetStartedAt() == 0:
		return title
	case j.GetStoppedAt() > 0:
		return title + " in " + render.Duration(Elapsed(j, now))
	}
	return title + ", started " + render.Duration(Elapsed(j, now)) + " ago"
}

// Summary writes the end of a run: failures, counts, times, ranking, and what
// to type next.
func Summary(w io.Writer, r Report) error {
	j, c := r.Job, r.Job.GetCounts()
	var notDone uint64
	r.Failures, notDone = withoutBudgetStops(j, r.Failures)
	var b strings.Builder
	b.WriteString(titleLine(r.Style, j, time.Now()) + "\n" + failureParagraphs(r))
	if j.GetDeferred() { // its counts are provisional
		b.WriteString("  no tasks: they are made from what its dependencies leave, or its nodes have\n")
	}
	if text := RecordsText(r); text != "" && !j.GetDeferred() {
		if fmt.Fprintf(&b, "  %s\n", text); r.Noun == "record" {
			r.Noun = "task"
		}
	}
	if j.Size == 0 && j.StatusReason != "" {
		fmt.Fprintf(&b, "  %s\n", render.Clean(j.StatusReason))
	} else if !j.GetDeferred() {
		fmt.Fprintf(&b, "  %s: %s\n", render.Plural(j.Size, r.Noun), countsText(c, notDone))
	}
	if text := GrowthText(j); text != "" {
		fmt.Fprintf(&b, "  %s\n", r.Style.Yellow(text))
	}
	if text := Nodes(j); text != "" {
		fmt.Fprintf(&b, "  %s\n", text)
	}
	if j.TaskMs > 0 || j.FinishedAttempts > 0 { // attempts can take less than a millisecond together
		fmt.Fprintf(&b, "  task time %s", render.Duration(time.Duration(j.TaskMs)*time.Millisecond))
		if retried := int64(j.FinishedAttempts) - int64(executed(c)); retried > 0 {
			fmt.Fprintf(&b, ", %s", render.Plural(retried, "attempt")+" repeated")
		}
		if j.LostAttempts > 0 && j.Interruptions == nil {
			fmt.Fprintf(&b, ", %s lost with a node", render.Count(j.LostAttempts))
		}
		b.WriteByte('\n')
	}
	if r.GPUs != nil {
		fmt.Fprintf(&b, "  GPUs: %s\n", render.GPUUse(r.GPUs))
	}
	for _, line := range StageTimeLines(j) {
		fmt.Fprintf(&b, "  %s\n", line)
	}
	if text := Cost(j); text != "" {
		fmt.Fprintf(&b, "  cost %s\n", text)
	}
	b.WriteString(indentLines(BillLines(j.GetBill())))
	if text := Interruptions(j); text != "" {
		fmt.Fprintf(&b, "  %s\n", text)
	}
	if by := j.GetCancelledBy(); by != "" {
		fmt.Fprintf(&b, "  cancelled by %s\n", render.Clean(by))
	}
	if r.Outputs != "" {
		fmt.Fprintf(&b, "  outputs: %s\n", render.Clean(r.Outputs))
	}
	for _, line := range r.Written {
		fmt.Fprintf(&b, "  %s\n", line)
	}
	for _, in := range r.Inputs {
		if in.GetChosen() != "" {
			fmt.Fprintf(&b, "  %s from %s\n", render.FirstNames(in.GetFiles()), render.Clean(in.GetChosen()))
		}
	}
	if r.Files != "" {
		fmt.Fprintf(&b, "  files in %s\n", render.Clean(r.Files))
	}
	hasTable := r.Table != nil && c.GetSucceeded() > 0
	if r.Table.GetWrittenByTasks() {
		hasTable = j.GetRecords().GetDone()+j.GetRecords().GetReused() > 0 && !j.HasUnpublishedParts
	}
	if hasTable && j.CompanionError == "" {
		fmt.Fprintf(&b, "  table in %s/*.%s\n", render.Clean(r.Table.GetTo()), r.Table.GetFormat())
	}
	if j.CompanionError == "" {
		b.WriteString(indentLines(BudgetStopLines(j, r.StartsOver)))
	}
	b.WriteString(WarningLines(r))
	if _, err := io.WriteString(w, b.String()); err != nil {
		return err
	}
	return Ranking(w, r)
}

// Highlights returns the lines of a summary that matter also to a script, which has the results itself: the use of GPUs,
// where the time went, and the bill. gpus may be nil.
func Highlights(j *volleyv1.Job, gpus *volleyv1.GpuSummary) (lines []string) {
	if gpus != nil {
		lines = append(lines, "GPUs: "+render.GPUUse(gpus))
	}
	return slices.Concat(lines, StageTimeLines(j), BillLines(j.GetBill()))
}

// failureParagraphs returns what a summary says of failures. It comes first, so that the error need not be looked for.
func failureParagraphs(r Report) string {
	var b strings.Builder
	// A Builder does not fail.
	_ = Failures(&b, r)
	_ = FailedRecords(&b, r)
	if b.Len() > 0 {
		b.WriteByte('\n')
	}
	if BudgetStopLines(r.Job, r.StartsOver) != nil && r.Job.CompanionError == "" {
		return b.String() // that is no error, and follows the bill
	}
	// The table of failures says more than the reason of the whole job.
	if j := r.Job; j.State == volleyv1.JobState_JOB_STATE_FAILED && j.StatusReason != "" && len(r.Failures) == 0 {
		fmt.Fprintf(&b, "  %s\n", render.Clean(describeFailedJob(j)))
	} else if j.CompanionError != "" && !slices.ContainsFunc(r.Failures, func(g *volleyv1.FailureGroup) bool { return g.GetStatusReason() == j.CompanionError }) {
		fmt.Fprintf(&b, "  %s\n", render.Clean(j.CompanionError))
	}
	return b.String()
}

// Nodes describes the current or last attempt of a multi-node job: "attempt 2, 4 nodes with 8 ranks
// each". Empty for other jobs, and before the first.
func Nodes(j *volleyv1.Job) string {
	if !j.GetMultiNode() || j.GetNodes() == 0 {
		return ""
	}
	return fmt.Sprintf("attempt %d, %s with %s each", max(j.GetGangAttempt(), 1), render.Plural(uint64(j.GetNodes()), "node"), render.Plural(uint64(max(j.GetRanksPerNode(), 1)), "rank"))
}

// Interruptions describes the work lost with machines and to other jobs: "interrupted 3 times by lost
// machines: 4m12s of work was repeated (2.1 % of its task time)". It is empty if there was no interruption.
func Interruptions(j *volleyv1.Job) string {
	n := j.GetInterruptions()
	if n.GetCount() == 0 {
		return ""
	}
	var causes []string
	if lost := n.GetCount() - n.GetPreempted(); lost == 1 {
		causes = append(causes, "interrupted once by a lost machine")
	} else if lost > 1 {
		causes = append(causes, "interrupted "+render.Count(lost)+" times by lost machines")
	}
	if n.GetPreempted() == 1 {
		causes = append(causes, "preempted once for job "+n.GetPreemptedFor())
	} else if n.GetPreempted() > 1 {
		causes = append(causes, "preempted "+render.Count(n.GetPreempted())+" times, last for job "+n.GetPreemptedFor())
	}
	text, again := strings.Join(causes, " and ")+": ", n.GetRepeatedMs()
	if again == 0 {
		return text + "no work was repeated"
	}
	text += render.Duration(time.Duration(again)*time.Millisecond) + " of work was repeated"
	if share := 100 * float64(again) / float64(max(j.GetTaskMs(), again)); share >= 0.05 {
		text += fmt.Sprintf(" (%.1f %% of its task time)", share)
	}
	if c := j.GetCost(); c.GetRepeated() > 0 {
		text += fmt.Sprintf(", about %s of %s", render.Money(c.GetRepeated()), render.Money(c.GetTotal()))
	}
	return text
}

// Cost describes the cost of a job: "31.20", or "31.20 for 3h20m of 5h02m: the other nodes have no
// price". It is empty if the cost is unknown.
func Cost(j *volleyv1.Job) string {
	c := j.GetCost()
	if c == nil {
		return ""
	}
	text := render.Money(c.GetTotal())
	if priced, all := c.GetPricedMs(), int64(j.GetTaskMs()); priced < all-all/100 {
		text += fmt.Sprintf(" for %s of %s: the other nodes have no price",
			render.Duration(time.Duration(priced)*time.Millisecond), render.Duration(time.Duration(all)*time.Millisecond))
	}
	if c.GetOnDemand() > 0 && c.GetOnDemand() != c.GetTotal() {
		text += "; on demand it would have been " + render.Money(c.GetOnDemand())
	}
	if c.GetIdleGpus() > 0 {
		text += fmt.Sprintf("; %s (%.0f %%) went to idle GPUs", render.Money(c.GetIdleGpus()), 100*c.GetIdleGpus()/c.GetTotal())
	}
	return text
}

// countsText tells apart notDone of the failed tasks, which a budget has stopped.
func countsText(c *volleyv1.Counts, notDone uint64) string {
	var parts []string
	add := func(n uint64, what string) {
		if n > 0 {
			parts = append(parts, render.Count(n)+" "+what)
		}
	}
	ok := render.Count(c.GetSucceeded()-c.GetStopped()) + " succeeded"
	if c.GetStopped() > 0 {
		ok += ", " + render.Count(c.GetStopped()) + " stopped early"
	}
	if c.GetSkipped() > 0 {
		ok += fmt.Sprintf(" (%s done before)", render.Count(c.GetSkipped()))
	}
	parts = append(parts, ok)
	add(c.GetFailed()-min(c.GetFailed(), notDone), "failed")
	add(notDone, "not done")
	add(c.GetRunning(), "running")
	add(c.GetSubmitted()+c.GetPending()+c.GetRunnable()+c.GetStarting(), "waiting")
	return strings.Join(parts, ", ")
}

// WarningLines returns the warnings of a report, each with a command that shows one of its tasks.
func WarningLines(r Report) string {
	const mostPerSeverity = 3
	// FailedRecords has the errors of skipped records, and a warning about the whole job has their number.
	r.Warnings = slices.DeleteFunc(slices.Clone(r.Warnings), func(f *volleyv1.Finding) bool {
		return finding.RecordsSkipped.Is(f) && f.GetTasks() > 0 && len(r.FailedRecords) > 0
	})
	if BudgetStopLines(r.Job, r.StartsOver) != nil && r.Job.GetCompanionError() == "" { // those lines tell it
		r.Warnings = slices.DeleteFunc(r.Warnings, func(f *volleyv1.Finding) bool { return r.Job.GetStatusReason() == bill.AlarmStopReason(f) })
	}
	var listed []*volleyv1.Finding
	counts := map[string]int{}
	for _, f := range r.Warnings {
		counts[f.GetSeverity()]++
		isGrave := finding.IsError(f) || f.GetSeverity() == finding.Critical
		if isGrave || !r.CutsWarnings || counts[f.GetSeverity()] <= mostPerSeverity {
			listed = append(listed, f)
		}
	}
	layout := terminal.Layout{Style: r.Style, Indent: "  "}
	if !r.Job.GetFlow() { // there the examples are tasks of other jobs
		layout.NameTask = func(index uint64) string { return client.ChildRef(r.Job, index).String() }
	}
	lines := layout.Lines(listed)
	if more := len(r.Warnings) - len(listed); more > 0 {
		lines += fmt.Sprintf("  and %s: volley why %s\n", render.Plural(more, "more warning"), r.Job.GetId())
	}
	return lines
}

// maxFailureRows bounds the table of failures, unless Report.All is set.
const maxFailureRows = 10

// Failures writes the groups of failures with the command that shows one.
func Failures(w io.Writer, r Report) error {
	groups := tableRows(r)
	if len(groups) == 0 {
		return nil
	}
	t := render.Table{Header: []string{"FAILED", "REASON", "EXAMPLE"}, Right: []bool{true}, Style: r.Style}
	for i, row := range groups {
		g := row.Tasks
		if i == maxFailureRows && !r.All {
			t.Add("", fmt.Sprintf("and %d more kinds: volley why %s", len(groups)-maxFailureRows, r.Job.Id), "")
			break
		}
		example := ""
		if len(g.Examples) > 0 {
			// A task without an exit code may never have run, and then has no logs.
			verb := "show"
			if g.ExitCode != nil && !r.Job.GetHidden() {
				verb = "logs"
			}
			example = "volley " + verb + " " + client.ChildRef(r.Job, g.Examples[0]).String()
		}
		lines := r.Shown.shortenRow(row)
		t.Add(render.Count(g.Count), lines[0], example)
		t.Paint(0, r.Style.Red)
		for _, line := range lines[1:] {
			t.Add("", line)
		}
	}
	if _, err := io.WriteString(w, "\n"); err != nil {
		return err
	}
	if err := t.Write(w); err != nil || r.Hint == "" {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%s\n", render.Clean(r.Hint))
	return err
}

// reasonLines returns the cell of the group in the table of failures, line by line.
func reasonLines(g *failure.Group) []string {
	// Wrap rather than truncate: a reason ends with the remedy.
	lines := wrapReason(g.Kind)
	switch line := g.Line(); {
	case g.Unread:
		lines[len(lines)-1] += " (output not read)"
	case !strings.Contains(g.Kind, line):
		lines[len(lines)-1] += ": " + line
	}
	return lines
}

// wrapReason breaks a long reason into lines: between its clauses if it can, so that a command in
// it stays whole, else between words. It returns at least one line.
func wrapReason(text string) (lines []string) {
	const width = 120 // bytes, which are at least as many as the cells that they fill
	for len(text) > width {
		head := text[:width]
		end := max(strings.LastIndex(head, ": "), strings.LastIndex(head, "; ")) + 1
		if end < width/4 {
			end = strings.LastIndexByte(head, ' ')
		}
		if end <= 0 { // one long word
			if end = strings.IndexByte(text, ' '); end <= 0 {
				break
			}
		}
		lines, text = append(lines, text[:end]), text[end+1:]
	}
	return append(lines, text)
}

// Ranking writes the best tasks with their parameters.
func Ranking(w io.Writer, r Report) error {
	m := r.Job.GetMetric()
	if m.GetName() == "" || len(r.Top) == 0 {
		return nil
	}
	order := "lowest first"
	if m.Goal == volleyv1.Goal_GOAL_MAX {
		order = "highest first"
	}
	t := render.Table{Header: []string{"RANK", "INDEX", render.Clean(m.Name)}, Right: []bool{true, true, true}, Style: r.Style, MaxWidth: r.Width}
	if r.Job.GetMultiNode() { // there a rank is a process
		t.Header[0], t.Header[1] = "PLACE", "RANK"
	}
	points := make([]render.Object, len(r.Top))
	names := slices.Clone(m.GetPer())
	for i, c := range r.Top {
		v, err := render.ParseJSON([]byte(c.Params))
		if err != nil {
			continue
		}
		points[i], _ = v.(render.Object)
		for _, f := range points[i] {
			if !slices.Contains(names, f.Name) && !slices.Contains(m.GetOver(), f.Name) {
				names = append(names, f.Name)
			}
		}
	}
	isGrouped := r.Top[0].GetScoreGroup() != nil
	if isGrouped {
		t.Header, t.Right = append(t.Header, "STDDEV", "TASKS"), append(t.Right, true, true)
	}
	for _, n := range names {
		if n == m.Name { // prefixed as in `volley results`
			t.Header[2], n = "output."+t.Header[2], "param."+n
		}
		t.Header = append(t.Header, render.Clean(n))
		t.Right = append(t.Right, true)
	}
	for _, name := range r.TopSteps.Names {
		t.Header = append(t.Header, render.Clean(name))
		t.Right = append(t.Right, true)
	}
	if slices.ContainsFunc(r.Top, func(c *volleyv1.Child) bool { return c.GetStopped() != nil }) {
		t.Header, t.Right = append(t.Header, "STOPPED"), append(t.Right, false)
	}
	ranks := score.NewRankCounter(m)
	for i, c := range r.Top {
		rank := ranks.Next(c)
		value := ""
		if c.Metric != nil {
			value = render.Number(score.RankedValue(c))
		}
		row := []string{strconv.FormatUint(rank, 10), strconv.FormatUint(c.Index, 10), value}
		if isGrouped {
			row = append(row, groupCells(c.GetScoreGroup())...)
		}
		for _, n := range names {
			v, ok := points[i].Get(n)
			if !ok {
				v = "-"
			}
			row = append(row, render.Short(v))
		}
		for _, v := range r.TopSteps.ValuesOf(c) {
			row = append(row, StepValueText(v))
		}
		if c.GetStopped() != nil {
			row = append(row, fmt.Sprintf("at step %d", c.GetStopped().GetStep()))
		}
		t.Add(row...)
		if rank == 1 {
			t.Paint(2, r.Style.Green)
		}
	}
	if _, err := fmt.Fprintf(w, "\nranked by %s, %s\n", render.Clean(score.Describe(m)), order); err != nil {
		return err
	}
	if err := t.Write(w); err != nil {
		return err
	}
	_, err := io.WriteString(w, rankingFooter(r))
	return err
}

// rankingFooter reports what the ranking omits: the lower ranks, and tasks without a value.
func rankingFooter(r Report) string {
	var text string
	more := int64(r.Ranked)
	for _, c := range r.Top {
		more -= int64(max(c.GetScoreGroup().GetScored(), 1))
	}
	if more > 0 {
		text = fmt.Sprintf("and %s more: volley results %s --sort metric\n", render.Count(more), r.Job.Id)
	}
	// In a multi-node job one rank reports for all.
	succeeded, noun := r.Job.GetCounts().GetSucceeded(), "task"
	if r.RanksRecords {
		succeeded, noun = r.Job.GetRecords().GetReused()+r.Job.GetRecords().GetDone(), "record"
	}
	if none := int64(succeeded) - int64(r.Ranked); none > 0 && r.Ranked > 0 && !r.Job.GetMultiNode() {
		text += r.Style.Yellow(fmt.Sprintf("%s reported no number for %s", render.Plural(none, noun), render.Clean(r.Job.GetMetric().GetName()))) + "\n"
	}
	if r.ScoreNote != "" {
		text += r.Style.Yellow(render.Clean(r.ScoreNote)) + "\n"
	}
	return text
}

// groupCells returns the columns STDDEV and TASKS of a ranking.
func groupCells(g *volleyv1.ScoreGroup) []string {
	stddev, tasks := "-", render.Count(uint64(g.GetTasks()))
	if g.GetScored() > 1 {
		stddev = strconv.FormatFloat(g.GetStddev(), 'g', 3, 64)
	}
	if g.GetScored() < g.GetTasks() {
		tasks = render.Count(uint64(g.GetScored())) + " of " + tasks
	} else if !g.GetComplete() {
		tasks += ", stopped"
	}
	return []string{stddev, tasks}
}

// IsDefaultReason reports whether a status reason adds nothing to the exit code.
func IsDefaultReason(statusReason string) bool {
	return statusReason == "" || statusReason == why.Exited
}

// FailureText describes why an attempt failed.
func FailureText(exit *int32, reason, statusReason string) string {
	return render.Clean(why.Full(exit, reason, statusReason))
}

// Noun returns the word for a task of this job: point, shard, record, rank or task.
func Noun(spec *volleyv1.JobSpec) string {
	if spec.GetFlow() != nil {
		return "step"
	}
	if spec.GetMultiNode() != nil && spec.GetSpace() == nil {
		return "rank"
	}
	switch k := spec.GetSpace().GetKind().(type) {
	case *volleyv1.Space_Sweep:
		return "point"
	case *volleyv1.Space_Map:
		if k.Map.GetServe() && k.Map.GetGrow() == nil {
			return "shard"
		}
		if k.Map.GetShard().GetBy() != nil {
			if _, ok := k.Map.Shard.By.(*volleyv1.Shard_TargetMs); !ok {
				return "shard"
			}
		}
		return "record"
	}
	return "task"
}

// describeFailedJob does not repeat a warning that has failed the job, since the list of warnings has it.
func describeFailedJob(j *volleyv1.Job) string {
	i := slices.IndexFunc(j.GetWarnings(), finding.IsError)
	hasOtherCause := j.GetCounts().GetFailed() > 0 || j.GetCancelled() || j.GetCompanionError() != ""
	if i < 0 || hasOtherCause {
		return why.Plain(j.GetStatusReason())
	}
	return "the job makes a warning an error, and `warnings: {" + j.GetWarnings()[i].GetKind() + ": warn}` allows it"
}
