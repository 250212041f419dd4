// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"bytes"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxLabels bounds the labels that a NameScanner follows, beside the empty one.
const maxLabels = 8

// ReadsByName reports whether logs are searched for the name of a metric, which may be nil.
func ReadsByName(m *volleyv1.Metric) bool { return m.GetPrinted() && m.GetPattern() == "" }

// NameScanner collects what one stream of a log has after the name of a metric. ChoosePrinted reads it.
type NameScanner struct {
	name   string
	finder *mentionFinder
	line   lineBuffer
	lower  []byte // a buffer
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
	return &NameScanner{name: name, finder: newMentionFinder(name)}
}

// Write takes the next part of the stream. It never fails.
func (s *NameScanner) Write(b []byte) (int, error) {
	s.line.splitBlocks(b, s.scanBlock)
	return len(b), nil
}

// EndLine reads what follows the last end of a line. Call it when the stream has ended.
func (s *NameScanner) EndLine() { s.line.splitBlocks([]byte{'\r'}, s.scanBlock) }

func (s *NameScanner) scanBlock(block []byte) {
	s.lower = appendLower(s.lower[:0], block)
	for lines := s.skipToName(s.lower); len(lines) > 0; {
		end := findLineEnd(lines)
		mentions := s.finder.findMentions(lines[:end])
		s.addMentions(mentions)
		if lines[end] == '\n' {
			s.drawn = s.drawn[:0]
		}
		lines = lines[end+1:]
		if len(mentions) == 0 { // otherwise the next line probably has one too
			lines = s.skipToName(lines)
		}
	}
	for i := range s.drawn { // they are parts of the buffer
		s.drawn[i].number = bytes.Clone(s.drawn[i].number)
	}
}

// skipToName skips the lines that lack the first word of the name.
func (s *NameScanner) skipToName(lines []byte) []byte {
	start := len(lines)
	if word := bytes.Index(lines, []byte(s.finder.name.words[0])); word >= 0 {
		start = findLineStart(lines[:word])
	}
	if bytes.IndexByte(lines[:start], '\n') >= 0 {
		s.drawn = s.drawn[:0]
	}
	return lines[start:]
}

func (s *NameScanner) addMentions(mentions []mention) {
	if i := slices.IndexFunc(mentions, func(m mention) bool { return m.label == "" }); i >= 0 {
		mentions = mentions[i : i+1] // the line itself sets the others apart
	}
	if len(mentions) == 0 || slices.EqualFunc(mentions, s.drawn, mention.equals) {
		return
	}
	s.drawn = append(s.drawn[:0], mentions...)
	for _, m := range mentions {
		var curve *labelledCurve
		s.curves, curve = moveCurveToEnd(s.curves, s.name, m.label)
		curve.endsUnreadable = len(m.number) == 0
		if !curve.endsUnreadable {
			_ = curve.history.Add(s.name, NoStep, toFinite(string(m.number))) // the main metric without steps loses nothing
		}
	}
}

// moveCurveToEnd adds the curve of a label if there is none, for which the oldest with a label may have to go.
func moveCurveToEnd(curves []*labelledCurve, name, label string) ([]*labelledCurve, *labelledCurve) {
	if last := len(curves) - 1; last >= 0 && curves[last].label == label {
		return curves, curves[last]
	}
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
