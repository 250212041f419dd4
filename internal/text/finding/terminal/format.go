// SPDX-License-Identifier: Apache-2.0

package terminal

import (
	"cmp"
	"fmt"

	"github.com/volley-batch/volley/internal/text/caret"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Format returns a finding without a final newline. One that has its line of the job file takes several lines.
func Format(f *volleyv1.Finding, style render.Style) string {
	at := f.GetPosition()
	message := caret.Message{File: render.Clean(at.GetFile()), Line: int(at.GetLine()), Column: int(at.GetColumn()), Length: int(at.GetLength()), Source: at.GetSource()}
	if at.GetSource() != "" {
		message.Text = finding.Label(f) + ": " + render.Clean(f.GetText()) + formatKind(f)
		message.Hint = render.Clean(f.GetRemedy())
		return message.Format(style)
	}
	message.Text = formatLabel(f, style) + " " + render.Clean(formatScope(f)+finding.Sentence(f)) + style.Dim(formatKind(f))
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
		scope = f.GetStep() + ": "
	}
	if f.GetTasks() > 0 {
		scope += render.Plural(f.GetTasks(), "task") + ": "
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
