// SPDX-License-Identifier: Apache-2.0

package script

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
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
	// HasEdits is false if only lost results run again, which no argument can keep.
	HasEdits bool `json:"-"`
	// Hints are the findings of the plan, which SendPlan adds to Text.
	Hints []*volleyv1.Finding `json:"-"`
}

// keepAdvice follows a plan that repeats finished work after an edit.
const keepAdvice = "if the finished results are still right, keep_done=True keeps them for one run, and accept=True for good\n"

// SendPlan sends a plan, and tells the script whether it is worth printing. The script prints
// "textWithoutHints", since it shows the hints as warnings.
func (l *Link) SendPlan(p Plan) {
	isRoutine := p.isRoutine()
	textWithoutHints := p.Text
	for _, f := range finding.InLanguage(finding.Python, p.Hints) {
		p.Text += render.Clean(finding.PlanHint(f)) + "\n"
	}
	if p.Changed > 0 && p.HasEdits {
		p.Text += keepAdvice
		textWithoutHints += keepAdvice
	}
	if p.Reasons == nil {
		p.Reasons = []string{}
	}
	l.Send("plan", map[string]any{"fields": p, "isRoutine": isRoutine, "textWithoutHints": textWithoutHints})
}

// isRoutine reports whether nothing runs a second time or is dropped, and the plan is one line of counts.
func (p Plan) isRoutine() bool {
	return p.Changed+p.Failed+p.DroppedRows == 0 && len(p.Reasons) == 0 && strings.Count(p.Text, "\n") <= 1
}
