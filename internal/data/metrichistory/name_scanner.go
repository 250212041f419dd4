// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxLabels bounds the labels that a NameScanner follows, beside the empty one.
const maxLabels = 8

// ReadsByName reports whether logs are searched for the name of a metric, which may be nil.
func ReadsByName(m *volleyv1.Metric) bool { return m.GetPrinted() && m.GetPattern() == "" }

// NameScanner collects what one stream of a log has after the name of a metric. ChoosePrinted reads it.
type NameScanner struct {
	name    string
	matcher nameMatcher
	line    lineBuffer
	// drawn has the last mentions if no newline has come since: a progress bar repeats them.
	drawn []mention
	// curves are in the order of their last lines.
	curves []*labelledCurve
}

// labelledCurve has the values that were printed under one mention.label.
type labelledCurve struct {
	label   string
	history History
	// endsUnreadable: its last mention has no number, so the last value in history is stale.
	endsUnreadable bool
}

// NewNameScanner takes volleyv1.Metric.name.
func NewNameScanner(name string) *NameScanner {
	return &NameScanner{name: name, matcher: newNameMatcher(name)}
}

// Write takes the next part of the stream. It never fails.
func (s *NameScanner) Write(b []byte) (int, error) {
	s.line.splitLines(b, func(isNewline bool) {
		s.EndLine()
		if isNewline {
			s.drawn = nil
		}
	})
	return len(b), nil
}

// EndLine reads what follows the last end of a line. Call it when the stream has ended.
func (s *NameScanner) EndLine() {
	line, _ := s.line.takeLine() // one that is too long is empty
	mentions := s.matcher.findMentions(line)
	if i := slices.IndexFunc(mentions, func(m mention) bool { return m.label == "" }); i >= 0 {
		mentions = mentions[i : i+1] // the line itself sets the others apart
	}
	if len(mentions) == 0 || slices.Equal(mentions, s.drawn) {
		return
	}
	s.drawn = mentions
	for _, m := range mentions {
		var curve *labelledCurve
		s.curves, curve = moveCurveToEnd(s.curves, s.name, m.label)
		value, isNumber := parseNumber(m.number)
		curve.endsUnreadable = !isNumber
		if isNumber {
			_ = curve.history.Add(s.name, NoStep, value) // the main metric without steps loses nothing
		}
	}
}

// moveCurveToEnd adds the curve of a label if there is none, for which the oldest with a label may have to go.
func moveCurveToEnd(curves []*labelledCurve, name, label string) ([]*labelledCurve, *labelledCurve) {
	if i := slices.IndexFunc(curves, func(c *labelledCurve) bool { return c.label == label }); i >= 0 {
		curve := curves[i]
		return append(slices.Delete(curves, i, i+1), curve), curve
	}
	if len(curves) > maxLabels {
		i := slices.IndexFunc(curves, func(c *labelledCurve) bool { return c.label != "" })
		curves = slices.Delete(curves, i, i+1)
	}
	curve := &labelledCurve{label: label, history: History{Main: name}}
	return append(curves, curve), curve
}
