// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	stepWaiting   = volleyv1.StepState_STEP_STATE_WAITING
	stepRunning   = volleyv1.StepState_STEP_STATE_RUNNING
	stepSucceeded = volleyv1.StepState_STEP_STATE_SUCCEEDED
	stepFailed    = volleyv1.StepState_STEP_STATE_FAILED
	stepSkipped   = volleyv1.StepState_STEP_STATE_SKIPPED

	// minDetailWidth is the narrowest column in which details are wrapped rather than cut.
	minDetailWidth = 20
)

// FlowPicture draws a flow as a graph with a row for each step.
type FlowPicture struct {
	Flow  *volleyv1.GetFlowResponse
	Style render.Style
	// Width is that of the terminal. 0: no limit.
	Width int
	ASCII bool
	// Causes follows the title of a summary. It tells why ToldSteps have failed, so their rows do not.
	Causes    string
	ToldSteps []*volleyv1.StepStatus
	// Warnings follow the graph of a summary.
	Warnings []*volleyv1.Finding
	// maxRows leaves out the rows that are far from the running steps, and cuts details. 0: no limit.
	maxRows int
}

// Summary is the state of the flow, its graph, and the commands that send the events that it waits for.
func (p FlowPicture) Summary(now time.Time) string {
	text := titleLine(p.Style, p.Flow.GetJob(), now) + "\n"
	if p.Causes != "" {
		text += p.Causes + "\n"
	}
	text += "  " + stepCountsText(p.Flow)
	summary := p.Flow.GetJob().GetSummary()
	if summary.GetTasks() != nil {
		text += "\n  " + render.Plural(summary.GetTasks().GetTotal(), "task") + ": " + render.WorkCounts(summary.GetTasks())
	}
	if summary.GetRecords() != nil {
		text += "\n  " + render.Plural(summary.GetRecords().GetTotal(), "record") + ": " + render.WorkCounts(summary.GetRecords())
	}
	if summary.GetGpu() != nil {
		text += "\n  GPUs: " + render.GPUUse(summary.GetGpu())
	}
	if cost := FlowCost(p.Flow); cost.GetTotal() > 0 {
		text += "\n  cost " + Cost(&volleyv1.Job{Cost: cost})
	}
	text += "\n" + indentLines(BillLines(p.Flow.GetJob().GetBill()), BudgetStopLines(p.Flow.GetJob(), true)) + "\n" + p.table(now)
	if len(p.Warnings) > 0 {
		text += "\n" + terminal.Layout{Style: p.Style}.Lines(p.Warnings)
	}
	if hints := eventHints(p.Flow); len(hints) > 0 {
		text += "\n" + strings.Join(hints, "\n") + "\n"
	}
	return text
}

// Plan is the graph of a flow that has not been submitted.
func (p FlowPicture) Plan() string {
	return p.drawRows([]string{"PLAN"}, nil, func(s *volleyv1.StepStatus) []string {
		action := "run"
		if s.GetKept() {
			action = "keep"
		} else if s.GetState() != stepWaiting {
			action = "skip"
		}
		return []string{action, joinDetails(conditionText(s), s.GetReason())}
	})
}

func (p FlowPicture) table(now time.Time) string {
	return p.drawRows([]string{"STATE", "JOB", "STARTED", "TIME"}, []bool{2: true, 4: true}, func(s *volleyv1.StepStatus) []string {
		started, took := "", ""
		if at := time.UnixMilli(s.GetStartedAt()).In(now.Location()); s.GetStartedAt() > 0 {
			started, took = at.Format(time.TimeOnly), stepTime(s, now)
			if now.Sub(at) >= 24*time.Hour {
				started = at.Format("Jan _2 15:04")
			}
		}
		return []string{stepStateText(s), s.GetJob().GetId(), started, took, cmp.Or(stepDetails(s, slices.Contains(p.ToldSteps, s)), conditionText(s))}
	})
}

// drawRows puts a table beside the graph. cellsOf returns the cells under header, and then the details.
func (p FlowPicture) drawRows(header []string, right []bool, cellsOf func(*volleyv1.StepStatus) []string) string {
	rows, railWidth := drawGraph(p.Flow.GetSteps()), 0
	for _, row := range rows {
		railWidth = max(railWidth, render.Width(row.rails))
	}
	pad := func(rails string) string {
		if p.ASCII {
			rails = asciiRails(rails)
		}
		return fmt.Sprintf("%-*s ", railWidth, rails)
	}
	rows = p.visibleRows(rows)
	t := render.Table{Header: slices.Concat([]string{pad("") + "STEP"}, header, []string{"DETAILS"}), Right: right, Style: p.Style, MaxWidth: p.Width}
	lines := make([][]string, len(rows))
	for i, row := range rows {
		lines[i] = append([]string{pad(row.rails) + row.step.GetName()}, cellsOf(row.step)...)
	}
	last, room := len(t.Header)-1, p.Width-widthBeforeLast(t.Header, lines)
	for i, row := range rows {
		if row.step == nil {
			t.Add(strings.TrimRight(pad(row.rails), " "))
			continue
		}
		cells := lines[i]
		if row.rails == "" && row.step.GetAfter() != "" && conditionText(row.step) == "" {
			cells[last] = joinDetails("after "+row.step.GetAfter(), cells[last])
		}
		details := cells[last:]
		if p.maxRows == 0 && room >= minDetailWidth && render.Width(cells[last]) > room {
			details = wrap(cells[last], room)
		}
		t.Add(append(cells[:last], details[0])...)
		t.Paint(1, p.colourOf(row.step))
		for _, more := range details[1:] {
			t.Add(slices.Concat([]string{pad(row.below)}, make([]string, len(header)), []string{more})...)
		}
	}
	var b strings.Builder
	_ = t.Write(&b) // a Builder does not fail
	return b.String()
}

// widthBeforeLast returns where the last column of a table begins.
func widthBeforeLast(header []string, lines [][]string) (sum int) {
	for column, name := range header[:len(header)-1] {
		widest := len(name)
		for _, cells := range lines {
			widest = max(widest, render.Width(cells[column]))
		}
		sum += widest + 2
	}
	return sum
}

func (p FlowPicture) visibleRows(rows []graphRow) []graphRow {
	if p.maxRows == 0 || len(rows) <= p.maxRows {
		return rows
	}
	busy := slices.IndexFunc(rows, func(r graphRow) bool { return r.step.GetState() == stepRunning })
	if busy < 0 {
		busy = slices.IndexFunc(rows, func(r graphRow) bool { return r.step.GetState() == stepWaiting })
	}
	first := max(0, min(busy-2, len(rows)-p.maxRows))
	return rows[first : first+p.maxRows]
}

func (p FlowPicture) colourOf(s *volleyv1.StepStatus) func(string) string {
	switch {
	case s.GetState() == stepSucceeded:
		return p.Style.Green
	case bill.HasKeptFromStarting(s):
	case s.GetState() == stepFailed && !s.GetTolerated():
		return p.Style.Red
	case s.GetState() == stepFailed, s.GetLate():
		return p.Style.Yellow
	case s.GetState() == stepRunning:
		return p.Style.Cyan
	}
	return p.Style.Dim
}

// stepStateText tells a step whose job waits for a worker from one that runs, and one that a budget has left out from one that has failed.
func stepStateText(s *volleyv1.StepStatus) string {
	if bill.HasKeptFromStarting(s) {
		return "not run"
	}
	if s.GetState() == stepRunning && s.GetJob().GetStartedAt() == 0 {
		return "queued"
	}
	return strings.ToLower(render.Enum(s.GetState()))
}

func stepTime(s *volleyv1.StepStatus, now time.Time) string {
	took := Elapsed(&volleyv1.Job{StartedAt: s.GetStartedAt(), StoppedAt: s.GetStoppedAt()}, now)
	if s.GetStoppedAt() == 0 {
		took = took.Truncate(time.Second)
	}
	return render.Duration(took)
}

// conditionText is empty if the rails say it all.
func conditionText(s *volleyv1.StepStatus) string {
	for operand := range strings.SplitSeq(s.GetAfter(), " and ") {
		if operand != "" && !slices.Contains(s.GetAfterSteps(), operand) {
			return "after " + render.Clean(s.GetAfter())
		}
	}
	return ""
}

func stepDetails(s *volleyv1.StepStatus, isTold bool) string {
	if bill.HasKeptFromStarting(s) {
		return "" // the summary gives the reason, once
	}
	var parts []string
	addIf := func(applies bool, text string) {
		if applies {
			parts = append(parts, text)
		}
	}
	job := s.GetJob()
	addIf(s.GetKept(), "done before")
	addIf(s.GetLate(), "late")
	addIf(s.GetTries() > 1, fmt.Sprintf("try %d", s.GetTries()))
	addIf(job.GetArray() && !job.GetDeferred(), Succeeded(job))
	work := cmp.Or(job.GetSummary().GetRecords(), job.GetSummary().GetTasks())
	addIf(work.GetReused() > 0 && !s.GetKept(), render.Count(work.GetReused())+" reused")
	addIf(work.GetSkipped() > 0, render.Count(work.GetSkipped())+" skipped")
	addIf(job.GetArray() && s.GetState() == stepRunning && job.GetCounts().GetFailed() > 0, render.Count(job.GetCounts().GetFailed())+" failed")
	addIf(job.GetBest() != nil, "best "+job.GetMetric().GetName()+" "+render.Number(job.GetBest().GetValue()))
	addIf(!s.GetKept(), job.GetBill().GetText())
	if s.GetState() == stepFailed {
		parts = slices.Insert(parts, 0, stepReason(s, isTold))
	} else {
		parts = append(parts, s.GetReason())
	}
	addIf(s.GetTolerated(), "tolerated")
	return joinDetails(parts...)
}

func joinDetails(parts ...string) string {
	return render.Clean(strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; "))
}

// stepCountsText is "6 steps: 3 succeeded, 1 failed, 2 skipped".
func stepCountsText(flow *volleyv1.GetFlowResponse) string {
	counts := map[string]int{}
	for _, s := range flow.GetSteps() {
		counts[stepStateText(s)]++
	}
	var parts []string
	for _, state := range []string{"succeeded", "failed", "skipped", "not run", "running", "queued", "waiting"} {
		if counts[state] > 0 {
			parts = append(parts, render.Count(counts[state])+" "+state)
		}
	}
	text := render.Plural(len(flow.GetSteps()), "step") + ": " + strings.Join(parts, ", ")
	reused := flow.GetJob().GetSummary().GetSteps().GetReused()
	if reused > 0 {
		text += " (" + render.Count(reused) + " reused)"
	}
	return text
}

// eventHints has a line for each event that steps wait for.
func eventHints(flow *volleyv1.GetFlowResponse) (hints []string) {
	seen := map[string]bool{}
	for _, s := range flow.GetSteps() {
		for _, event := range s.GetAwaitedEvents() {
			if !seen[event] {
				hints = append(hints, render.Clean(fmt.Sprintf("%s waits for an event: volley event send %s %s", s.GetName(), flow.GetJob().GetId(), event)))
			}
			seen[event] = true
		}
	}
	return hints
}

// stepLine is what a log says of a step, or "" while it only waits for others.
func stepLine(s *volleyv1.StepStatus, now time.Time) string {
	if s.GetKept() || s.GetState() == stepWaiting && s.GetWaitsUntil() == 0 && !s.GetLate() || stepStateText(s) == "queued" && s.GetReason() == "" {
		return ""
	}
	if s.GetState() == stepWaiting { // its reason says so
		return render.Clean(s.GetName()) + ": " + stepDetails(s, false)
	}
	line := render.Clean(s.GetName()) + " " + stepStateText(s)
	if s.GetStartedAt() > 0 && s.GetStoppedAt() > 0 && s.GetState() != stepSkipped {
		line += " in " + stepTime(s, now)
	}
	return strings.TrimSuffix(line+": "+stepDetails(s, false), ": ")
}

// FlowCost adds up the cost of the steps that were not done before.
func FlowCost(flow *volleyv1.GetFlowResponse) *volleyv1.Money {
	sum, knowsOnDemand := &volleyv1.Money{}, true
	for _, step := range flow.GetSteps() {
		if cost := step.GetJob().GetCost(); cost.GetTotal() > 0 && !step.GetKept() {
			sum.Total += cost.GetTotal()
			sum.OnDemand += cost.GetOnDemand()
			sum.IdleGpus += cost.GetIdleGpus()
			knowsOnDemand = knowsOnDemand && cost.GetOnDemand() > 0
		}
	}
	if !knowsOnDemand {
		sum.OnDemand = 0
	}
	return sum
}
