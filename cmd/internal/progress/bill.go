// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// BillLines say what a job has used, and what all of its work would use.
func BillLines(b *volleyv1.JobBill) (lines []string) {
	if bill.IsWorthShowing(b) {
		total := "bill: " + bill.DetailedText(b.GetTotal())
		if b.GetBudget() != nil {
			total += "; budget " + bill.BudgetText(b.GetBudget())
		}
		lines = append(lines, total)
		isBlank := func(l *volleyv1.LimitBill) bool { return proto.Size(l.GetBill()) == 0 }
		if used := slices.DeleteFunc(slices.Clone(b.GetLimits()), isBlank); len(used) > 1 {
			for _, l := range used {
				lines = append(lines, "bill of "+render.Clean(l.GetLimit())+": "+bill.DetailedText(l.GetBill()))
			}
		}
		if b.GetForecast() != nil {
			lines = append(lines, "forecast: about "+bill.Text(b.GetForecast())+" in all")
		}
	}
	return lines
}

// BudgetStopLines say why a job has ended at a budget, and how to go on. There are none for any other job. With
// startsOver, the command that has started the job may reuse no results.
func BudgetStopLines(j *volleyv1.Job, startsOver bool) []string {
	if !j.GetBill().GetStoppedAtBudget() || j.GetStoppedAt() == 0 {
		return nil
	}
	if bill.IsAlarmStopReason(j.GetStatusReason()) {
		return []string{render.Clean(j.GetStatusReason()), adviseAfterAlarm(j, startsOver)}
	}
	tried, _ := bill.CountWork(j)
	remedy := "what is done stays done: run it again to continue with a fresh budget, or raise `budget`"
	switch {
	case bill.Requests(j.GetBill().GetTotal()) == 0, tried == 0 && !j.GetFlow():
		remedy = "nothing could be finished within it: raise `budget`"
	case startsOver && j.GetFlowId() == "":
		remedy = "what is done stays done: `volley rerun " + j.GetId() + " && volley wait " + j.GetId() + "` continues with a fresh budget"
	}
	return []string{render.Clean(j.GetStatusReason()), remedy}
}

func adviseAfterAlarm(j *volleyv1.Job, startsOver bool) string {
	if startsOver && j.GetFlowId() == "" {
		return "what is done stays done: `volley rerun " + j.GetId() + " && volley wait " + j.GetId() + "` continues"
	}
	return "what is done stays done: run it again to continue"
}

// withoutBudgetStops takes the tasks that a budget has stopped out of a job's failures, and counts them.
func withoutBudgetStops(j *volleyv1.Job, failures []*volleyv1.FailureGroup) (others []*volleyv1.FailureGroup, stopped uint64) {
	if !j.GetBill().GetStoppedAtBudget() {
		return failures, 0
	}
	stopped = j.GetCounts().GetFailed() // failures may not list them
	for _, g := range failures {
		if !bill.IsStopReason(g.GetStatusReason()) {
			others = append(others, g)
			stopped -= min(stopped, g.GetCount())
		}
	}
	return others, stopped
}

// indentLines returns the lines of all lists as a part of a summary.
func indentLines(lists ...[]string) string {
	var b strings.Builder
	for _, line := range slices.Concat(lists...) {
		b.WriteString("  " + line + "\n")
	}
	return b.String()
}
