// SPDX-License-Identifier: Apache-2.0

package terminal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/caret"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Format returns a finding without a final newline. One that has its line of the job file takes several lines.
func Format(f *volleyv1.Finding, style render.Style) string { return Layout{Style: style}.Format(f) }

// FormatWithoutLabel returns one line for a table, which has the label in a column of its own.
func FormatWithoutLabel(f *volleyv1.Finding, style render.Style) string {
	return render.Clean(formatScope(f)+finding.Sentence(f)) + style.Dim(formatKind(f))
}

// Layout says how findings are written. All fields are optional.
type Layout struct {
	Style render.Style
	// Indent begins each finding of Lines.
	Indent string
	// Job is named in each finding, for a command that tells of several.
	Job string
	// NameTask returns the argument of `volley show` for an index. With it, a finding points to its first example.
	NameTask func(index uint64) string
}

// Lines returns the findings in their order, each with a final newline. Steps that have the same one share a line.
func (l Layout) Lines(list []*volleyv1.Finding) string {
	var lines strings.Builder
	for _, f := range mergeSteps(list) {
		lines.WriteString(l.Indent + l.Format(f) + "\n")
	}
	return lines.String()
}

// mergeSteps joins the findings that differ only in their step, unless they count tasks.
func mergeSteps(list []*volleyv1.Finding) (merged []*volleyv1.Finding) {
	for _, f := range list {
		i := slices.IndexFunc(merged, func(other *volleyv1.Finding) bool {
			return isOfWholeStep(f) && isOfWholeStep(other) && proto.Equal(withoutStep(f), withoutStep(other))
		})
		if i < 0 {
			merged = append(merged, proto.CloneOf(f))
			continue
		}
		merged[i].Step += ", " + f.GetStep()
		merged[i].Omitted += f.GetOmitted()
	}
	return merged
}

func isOfWholeStep(f *volleyv1.Finding) bool { return f.GetStep() != "" && f.GetTasks() == 0 }

func withoutStep(f *volleyv1.Finding) *volleyv1.Finding {
	f = proto.CloneOf(f)
	f.Step = ""
	f.Omitted = 0
	return f
}

// Format returns one finding without a final newline.
func (l Layout) Format(f *volleyv1.Finding) string {
	at := f.GetPosition()
	message := caret.Message{File: render.Clean(at.GetFile()), Line: int(at.GetLine()), Column: int(at.GetColumn()), Length: int(at.GetLength()), Source: at.GetSource()}
	if at.GetSource() != "" {
		message.Text = finding.Label(f) + ": " + render.Clean(f.GetText()) + formatKind(f)
		message.Hint = render.Clean(f.GetRemedy())
		return message.Format(l.Style)
	}
	text := formatScope(f) + finding.Sentence(f)
	if l.Job != "" {
		text = "job " + l.Job + ": " + text
	}
	if l.NameTask != nil && len(f.GetExamples()) > 0 {
		text += " (volley show " + l.NameTask(f.GetExamples()[0]) + ")"
	}
	message.Text = formatLabel(f, l.Style) + " " + render.Clean(text) + l.Style.Dim(formatKind(f))
	if at == nil {
		return message.Text
	}
	return message.String()
}

func formatLabel(f *volleyv1.Finding, style render.Style) string {
	label := finding.Label(f) + ":"
	switch f.GetSeverity() {
	case finding.Error:
		return style.Red(label)
	case finding.Info:
		return style.Cyan(label)
	}
	return style.Yellow(label)
}

// formatScope says which step and how many tasks f is about.
func formatScope(f *volleyv1.Finding) (scope string) {
	if f.GetStep() != "" {
		scope = "step " + f.GetStep() + ": "
	}
	if f.GetTasks() > 0 {
		scope += render.Plural(f.GetTasks(), "task") + ": "
	} else if task := finding.Value(f, "task"); task != "" && finding.Value(f, "node") != "" {
		scope += "task " + task + " on " + finding.Value(f, "node") + ": " // it still runs
	}
	return scope
}

func formatKind(f *volleyv1.Finding) string {
	name := render.Clean(cmp.Or(f.GetKind(), finding.Unnamed.Name))
	if f.GetOmitted() > 0 {
		return fmt.Sprintf(" [%s, and %s more]", name, render.Count(f.GetOmitted()))
	}
	return " [" + name + "]"
}
