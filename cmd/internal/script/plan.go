// SPDX-License-Identifier: Apache-2.0

package script

import (
	"slices"
	"strings"
)

// Plan is the event "plan", which comes before a job is submitted. It has the fields of Python's volley.Plan.
type Plan struct {
	Name        string   `json:"name"`
	Total       uint64   `json:"total"`
	Done        uint64   `json:"done"`
	InProgress  uint64   `json:"in_progress"`
	New         uint64   `json:"new"`
	Changed     uint64   `json:"changed"`
	Failed      uint64   `json:"failed"`
	DroppedRows uint64   `json:"dropped_rows"`
	Reasons     []string `json:"reasons"`
	// Text has all lines that the command prints of the plan.
	Text string `json:"text"`
}

// keepAdvice follows a plan that repeats finished work after an edit.
const keepAdvice = "if the finished results are still right, keep_done=True keeps them for one run, and accept=True for good\n"

// SendPlan sends a plan that is in the command's words. It tells the script whether the plan is worth printing.
func (l *Link) SendPlan(p Plan, words Wording) {
	isRoutine := p.isRoutine()
	if p.repeatsAfterEdit() {
		p.Text += keepAdvice
	}
	p.Text = words.Translate(p.Text)
	reasons := make([]string, len(p.Reasons))
	for i, reason := range p.Reasons {
		reasons[i] = words.Translate(reason)
	}
	p.Reasons = reasons
	l.Send("plan", map[string]any{"fields": p, "isRoutine": isRoutine})
}

// isRoutine reports whether nothing runs a second time, and the text ends with its counts.
func (p Plan) isRoutine() bool {
	return p.Changed+p.Failed == 0 && !strings.ContainsAny(strings.TrimSpace(p.Text), ";\n")
}

// repeatsAfterEdit is false for results that are lost, which no argument can keep.
func (p Plan) repeatsAfterEdit() bool {
	return p.Changed > 0 && slices.ContainsFunc(p.Reasons, func(reason string) bool {
		isKeptAnyway := strings.Contains(reason, "--fresh") || strings.HasPrefix(reason, "accepted: ")
		return !isKeptAnyway && (strings.Contains(reason, " since ") || strings.Contains(reason, "--keep-done"))
	})
}
