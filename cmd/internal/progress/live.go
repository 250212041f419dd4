// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Live redraws a few lines in place.
//
// Every frame is one write, so that a terminal never shows half of one, and no
// line is longer than the terminal is wide: a wrapped line would break the
// count of lines that the next frame goes up by.
type Live struct {
	W     io.Writer
	Width func() int
	Style render.Style
	// ASCII draws the bar without box characters.
	ASCII bool

	meter Meter
	drawn int
	frame string
}

// Update draws the state.
func (l *Live) Update(s State, now time.Time) {
	work, _ := WorkCounts(s.Job)
	l.meter.Observe(now, work)
	width := max(l.Width()-1, 20)
	var b strings.Builder
	l.writeTitle(&b, s, now, width)
	if s.Flow != nil && !s.Stopping {
		l.writeFlow(&b, s.Flow, now, width)
		l.draw(b.String())
		return
	}
	l.writeBar(&b, s, width)
	l.writeLine(&b, fitSegments(append([]segment{{text: "  "}}, statusLine(s, &l.meter)...), width), width)
	l.writeBill(&b, s.Job, width)
	if w := s.Job.GetImageWait(); w != nil && !s.Stopping {
		for _, line := range wrap(render.ImageWait(w, now), width-2) {
			l.writeLine(&b, []segment{{text: "  " + line, paint: l.Style.Cyan}}, width)
		}
	}
	if w := preparationOf(s.Job); w != nil && !s.Stopping {
		l.writePreparation(&b, w, width)
	}
	if s.Wait.GetReason() != "" && !s.Stopping {
		// Wrap rather than truncate: a partial reason is useless.
		for _, line := range slices.Concat(wrap(render.Clean(s.Wait.Reason), width-2), wrap(StartText(s.Wait), width-2), wrap(render.Clean(s.Wait.Remedy), width-2)) {
			l.writeLine(&b, []segment{{text: "  " + line, paint: l.Style.Yellow}}, width)
		}
	}
	if s.Best != nil && s.Best.Metric != nil {
		l.writeLine(&b, []segment{
			{text: "  best " + render.Clean(s.Job.GetMetric().GetName()) + " "},
			{text: render.Number(*s.Best.Metric), paint: l.Style.Green},
			{text: fmt.Sprintf("  index %d  ", s.Best.Index), paint: l.Style.Dim},
			{text: render.Params(s.Best.Params)},
		}, width)
	}
	for _, h := range s.Curves {
		l.writeLine(&b, []segment{{text: "  " + CurveText(s.Job, h, l.ASCII)}}, width)
	}
	l.draw(b.String())
}

// Frame returns the lines that were drawn last.
func (l *Live) Frame() string { return l.frame }

// writeBill gives the bill a line of its own, where a narrow terminal does not cut it off.
func (l *Live) writeBill(b *strings.Builder, j *volleyv1.Job, width int) {
	if text := j.GetBill().GetText(); text != "" {
		l.writeLine(b, []segment{{text: "  " + render.Clean(text)}}, width)
	}
}

// writeFlow draws no more than a terminal of 20 lines shows: what has scrolled away cannot be erased.
func (l *Live) writeFlow(b *strings.Builder, flow *volleyv1.GetFlowResponse, now time.Time, width int) {
	const mostRows, mostNotes = 12, 4
	l.writeLine(b, []segment{{text: "  " + stepCountsText(flow)}}, width)
	l.writeBill(b, flow.GetJob(), width)
	b.WriteString(FlowPicture{Flow: flow, Style: l.Style, Width: width, ASCII: l.ASCII, maxRows: mostRows}.table(now))
	notes := eventHints(flow)
	for _, s := range flow.GetSteps() { // the table may cut these
		if s.GetWaitsUntil() > 0 || s.GetState() == stepRunning && s.GetReason() != "" {
			notes = append(notes, wrap(render.Clean(s.GetName()+": "+s.GetReason()), width)...)
		}
	}
	if len(notes) > mostNotes {
		notes = append(notes[:mostNotes-1], fmt.Sprintf("and %d more lines: volley show %s", len(notes)-mostNotes+1, flow.GetJob().GetId()))
	}
	for _, note := range notes {
		l.writeLine(b, []segment{{text: note, paint: l.Style.Yellow}}, width)
	}
}

// UpdateBytes draws a transfer in place of a job.
func (l *Live) UpdateBytes(done, total int64) {
	width := max(l.Width()-1, 20)
	var b strings.Builder
	l.writeBar(&b, State{Job: &volleyv1.Job{Size: uint64(total), Counts: &volleyv1.Counts{Succeeded: uint64(min(done, total))}}}, width)
	l.writeLine(&b, []segment{{text: "  " + render.Bytes(done) + " of " + render.Bytes(total)}}, width)
	l.draw(b.String())
}

func (l *Live) writeTitle(b *strings.Builder, s State, now time.Time, width int) {
	j := s.Job
	rest := "  job " + j.Id + "  " + strings.ToLower(render.Enum(j.State))
	if j.StartedAt > 0 {
		rest = "  job " + j.Id + "  " + render.Duration(max(0, now.Sub(time.UnixMilli(j.StartedAt))).Truncate(time.Second))
	}
	// Truncate the name rather than the id, which commands need.
	name := render.Truncate(render.Clean(j.Name), max(width-render.Width(rest), 1))
	l.writeLine(b, []segment{{text: name, paint: l.Style.Bold}, {text: rest, paint: l.Style.Dim}}, width)
}

// writeBar draws succeeded, failed and running parts, and the percentage.
func (l *Live) writeBar(b *strings.Builder, s State, width int) {
	c, total := WorkCounts(s.Job)
	if s.Job.GetMultiNode() {
		total = expectedTasks(s.Job)
	}
	size := float64(max(total, 1))
	cells := min(width-8, 50)
	part := func(n uint64) int { return int(float64(n) / size * float64(cells)) }
	ok := part(c.GetSucceeded())
	failed := part(finished(c)) - ok
	if c.GetFailed() > 0 && failed == 0 && ok < cells {
		failed = 1 // even one failure in a million must be visible
	}
	running := min(max(part(finished(c)+c.GetRunning())-ok-failed, 0), cells-ok-failed)
	there := finished(c)
	if s.Job.GetMultiNode() {
		there += c.GetRunning() // ranks end together, so count the running ones
	}
	full, half, none := "━", "╌", " "
	if l.ASCII {
		full, half, none = "#", "-", "."
	}
	l.writeLine(b, []segment{
		{text: "  "},
		{text: strings.Repeat(full, ok), paint: l.Style.Green},
		{text: strings.Repeat(full, failed), paint: l.Style.Red},
		{text: strings.Repeat(half, running), paint: l.Style.Cyan},
		{text: strings.Repeat(none, max(cells-ok-failed-running, 0))},
		// Rounded down: 100 % means all.
		{text: fmt.Sprintf("%4d%%", min(int(float64(there)/size*100), 100))},
	}, width)
}

// writePreparation shows what a node does before it starts tasks, with a bar if that has a size.
func (l *Live) writePreparation(b *strings.Builder, w *volleyv1.Wait, width int) {
	const cells = 16
	full, none, bar := "━", "╌", ""
	if l.ASCII {
		full, none = "#", "."
	}
	if w.GetTotalBytes() > 0 {
		done := int(cells * min(max(float64(w.GetDoneBytes())/float64(w.GetTotalBytes()), 0), 1))
		bar = strings.Repeat(full, done) + strings.Repeat(none, cells-done) + " "
	}
	for _, line := range wrap(bar+render.Preparation(w), width-2) {
		l.writeLine(b, []segment{{text: "  " + line, paint: l.Style.Cyan}}, width)
	}
}

// fitSegments drops the last segments that do not fit. It never cuts one, because a partial number
// would be wrong.
func fitSegments(line []segment, width int) []segment {
	used := 0
	for i, s := range line {
		if used += render.Width(s.text); used > width && i > 1 {
			return line[:i]
		}
	}
	return line
}

// writeLine writes one line, cut to the width.
func (l *Live) writeLine(b *strings.Builder, line []segment, width int) {
	for _, s := range line {
		text := render.Truncate(s.text, width)
		width -= render.Width(text)
		if s.paint != nil && l.Style.Color {
			text = s.paint(text)
		}
		b.WriteString(text)
	}
	b.WriteByte('\n')
}

// wrap breaks a clean text between words.
func wrap(text string, width int) []string {
	var lines []string
	line := ""
	for word := range strings.FieldsSeq(text) {
		switch {
		case line == "":
			line = word
		case render.Width(line)+1+render.Width(word) <= width:
			line += " " + word
		default:
			lines, line = append(lines, line), word
		}
	}
	if line != "" {
		lines = append(lines, line)
	}
	return lines
}

// draw replaces the frame on the screen.
func (l *Live) draw(frame string) {
	if frame == l.frame {
		return
	}
	_, _ = io.WriteString(l.W, l.erase()+frame)
	l.frame, l.drawn = frame, strings.Count(frame, "\n")
}

// erase goes up to the first line of the frame and clears from there on.
func (l *Live) erase() string {
	if l.drawn == 0 {
		return ""
	}
	return fmt.Sprintf("\x1b[%dA\r\x1b[J", l.drawn)
}

// Note prints text above the frame.
func (l *Live) Note(text string) {
	frame := l.frame
	_, _ = io.WriteString(l.W, l.erase()+text+frame)
	l.drawn = strings.Count(frame, "\n")
}

// Close erases the frame.
func (l *Live) Close() {
	_, _ = io.WriteString(l.W, l.erase())
	l.frame, l.drawn = "", 0
}
