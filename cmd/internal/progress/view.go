// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// State is what a view shows.
type State struct {
	Job *volleyv1.Job
	// Flow is set if the job is one.
	Flow *volleyv1.GetFlowResponse
	// Best is the best task so far, with its parameters. It may be nil.
	Best *volleyv1.Child
	// Curves are those of RunningCurves.
	Curves []*volleyv1.ListHistoriesResponse
	// Stopping is set when the job is being terminated.
	Stopping bool
	// Wait is why nothing runs, or what holds up the tasks that do, once that has lasted. It
	// may be nil.
	Wait *volleyv1.ExplainJobResponse
}

// View shows a job.
type View interface {
	// Update shows a state.
	Update(s State, now time.Time)
	// Note prints lines that stay.
	Note(text string)
	// Close erases transient output.
	Close()
}

// Plain prints lines, for logs and pipes.
type Plain struct {
	W io.Writer
	// OnlyWaits prints only why the job waits, for when the output of tasks is printed too.
	OnlyWaits bool
	meter     Meter

	started     bool
	last        time.Time
	tenth       uint64
	shown       uint64
	stopPrinted bool

	// progressLines counts the lines of counts and curves so far.
	progressLines int

	// lastRankLine is the last line of a multi-node job.
	lastRankLine string

	tier         volleyv1.WaitTier
	lastWaitText string
	lastWaitAt   time.Time

	// nextImageLine is zero while the job waits for no image.
	nextImageLine       time.Time
	nextPreparationLine time.Time

	// stepLines has the last line of each step of a flow, and shownHints the lines about its events.
	stepLines  map[string]printedStep
	shownHints map[string]bool
}

type printedStep struct {
	line  string
	state volleyv1.StepState
	at    time.Time
}

// Update prints a line when a tenth of the job or ten seconds have passed
// since the last one and there is something new to say.
func (p *Plain) Update(s State, now time.Time) {
	if s.Flow != nil && !s.Stopping {
		p.printSteps(s.Flow, now)
		return
	}
	work, total := WorkCounts(s.Job)
	p.meter.Observe(now, work)
	done, size := finished(work), max(total, 1)
	tenth := uint64(float64(done) / float64(size) * 10)
	if s.Job.GetRecords().GetGrowing() {
		tenth = p.tenth // the share that is done goes up and down
	}
	if !p.started && !s.Stopping {
		// Tasks that ended before the first update are not progress.
		p.started, p.last, p.tenth, p.shown = true, now, tenth, done
		return
	}
	if s.Stopping {
		if !p.stopPrinted {
			p.stopPrinted = true
			fmt.Fprintf(p.W, "job %s: stopping running tasks\n", s.Job.Id)
		}
		return
	}
	p.printWait(s, now)
	p.printImageWait(s.Job, now)
	if w := preparationOf(s.Job); w != nil && !now.Before(p.nextPreparationLine) {
		p.nextPreparationLine = now.Add(imageShownEvery)
		fmt.Fprintf(p.W, "job %s: %s\n", s.Job.GetId(), render.Preparation(w))
	}
	if p.OnlyWaits {
		return
	}
	if s.Job.GetMultiNode() {
		p.printRanks(s, now)
		return
	}
	since := now.Sub(p.last)
	// Tenths of a fast job come faster than anybody reads.
	if done >= size && !s.Job.GetRecords().GetGrowing() || done == p.shown && since < time.Minute || (tenth == p.tenth || since < time.Second) && since < 10*time.Second {
		return
	}
	p.printCounts(s, now, tenth, done)
}

// printSteps prints a line when the state of a step has changed. Its progress and its tries get one in rateWindow.
func (p *Plain) printSteps(flow *volleyv1.GetFlowResponse, now time.Time) {
	if p.stepLines == nil {
		p.stepLines, p.shownHints = map[string]printedStep{}, map[string]bool{}
	}
	for _, s := range flow.GetSteps() {
		line, last := stepLine(s, now), p.stepLines[s.GetName()]
		isRetry := s.GetTries() > 1 && (s.GetState() == stepWaiting || s.GetState() == stepRunning)
		if line == "" || line == last.line || (s.GetState() == last.state || isRetry) && now.Sub(last.at) < rateWindow {
			continue
		}
		p.stepLines[s.GetName()] = printedStep{line, s.GetState(), now}
		fmt.Fprintf(p.W, "job %s: step %s\n", flow.GetJob().GetId(), line)
	}
	for _, hint := range eventHints(flow) {
		if !p.shownHints[hint] {
			fmt.Fprintf(p.W, "job %s: step %s\n", flow.GetJob().GetId(), hint)
		}
		p.shownHints[hint] = true
	}
}

// printRanks prints a line when something of a multi-node job has changed, at most
// one a second.
func (p *Plain) printRanks(s State, now time.Time) {
	var b strings.Builder
	for _, seg := range rankStatus(s.Job) {
		b.WriteString(seg.text)
	}
	if c := s.Job.GetCounts(); b.String() == p.lastRankLine || now.Sub(p.last) < time.Second || finished(c) == s.Job.GetSize() || c.GetRunning()+c.GetStarting() == 0 {
		return
	}
	p.lastRankLine, p.last = b.String(), now
	fmt.Fprintf(p.W, "job %s: %s\n", s.Job.Id, b.String())
}

// printWait prints why the job waits: at once when the tier changes, otherwise at most every
// rateWindow.
func (p *Plain) printWait(s State, now time.Time) {
	text := ExplanationText(s.Wait)
	if text == "" {
		p.tier, p.lastWaitText = 0, ""
		return
	}
	if text == p.lastWaitText || s.Wait.Tier == p.tier && now.Sub(p.lastWaitAt) < rateWindow {
		return
	}
	p.tier, p.lastWaitText, p.lastWaitAt = s.Wait.Tier, text, now
	if start := StartText(s.Wait); start != "" { // it changes all the time, which is no reason for a new line
		text += "; " + start
	}
	fmt.Fprintln(p.W, text)
}

// printImageWait prints how far the job's image is, unless it comes at once.
func (p *Plain) printImageWait(j *volleyv1.Job, now time.Time) {
	switch {
	case j.GetImageWait() == nil:
		p.nextImageLine = time.Time{}
	case p.nextImageLine.IsZero():
		p.nextImageLine = now.Add(imageShownAfter)
	case !now.Before(p.nextImageLine):
		p.nextImageLine = now.Add(imageShownEvery)
		fmt.Fprintf(p.W, "job %s: %s\n", j.Id, render.ImageWait(j.GetImageWait(), now))
	}
}

// ExplanationText joins the reason and the remedy.
func ExplanationText(e *volleyv1.ExplainJobResponse) string {
	switch {
	case e.GetReason() == "":
		return ""
	case e.Remedy == "":
		return render.Clean(e.Reason)
	}
	return render.Clean(e.Reason + ": " + e.Remedy)
}

// StartText says when the job's next task starts, or is empty if that is not known.
func StartText(e *volleyv1.ExplainJobResponse) string {
	if when := render.StartRange(e.GetTurn()); when != "" {
		return "the job's next task starts " + when
	}
	return ""
}

func (p *Plain) printCounts(s State, now time.Time, tenth, done uint64) {
	p.last, p.tenth, p.shown = now, tenth, done
	var b strings.Builder
	for _, seg := range statusLine(s, &p.meter) {
		b.WriteString(seg.text)
	}
	if text := s.Job.GetBill().GetText(); text != "" {
		b.WriteString("  " + render.Clean(text))
	}
	if s.Best != nil && s.Best.Metric != nil {
		fmt.Fprintf(&b, "  best %s %s (%d)", render.Clean(s.Job.GetMetric().GetName()), render.Number(*s.Best.Metric), s.Best.Index)
	}
	fmt.Fprintf(p.W, "job %s: %s\n", s.Job.Id, strings.TrimSpace(b.String()))
	p.progressLines += 1 + len(s.Curves)
	for _, h := range s.Curves {
		fmt.Fprintf(p.W, "  %s\n", CurveText(s.Job, h, true))
	}
}

// Note prints the text.
func (p *Plain) Note(text string) {
	if !p.OnlyWaits {
		_, _ = io.WriteString(p.W, text)
	}
}

// Close does nothing: lines stay.
func (p *Plain) Close() {}

// noteBesideLogs is View.Note for what the output of tasks does not show, so Plain.OnlyWaits does not suppress it.
func noteBesideLogs(view View, text string) {
	if plain, ok := view.(*Plain); ok {
		view = &Plain{W: plain.W}
	}
	view.Note(text)
}

// noteFailure is View.Note for a failed task. A view with the method NoteFailure tells these from other notes.
func noteFailure(view View, text string) {
	if v, ok := view.(interface{ NoteFailure(text string) }); ok {
		v.NoteFailure(text)
		return
	}
	view.Note(text)
}

// segment is a piece of a line with its colour.
type segment struct {
	text  string
	paint func(string) string
}

// statusLine is the line of counts that both views share.
func statusLine(s State, m *Meter) []segment {
	c, total := WorkCounts(s.Job)
	if s.Stopping {
		// Counts would show everything that is cancelled as failed.
		return []segment{{text: Succeeded(s.Job) + "  "}, {text: "stopping running tasks", paint: render.Style{Color: true}.Yellow}}
	}
	if s.Job.GetMultiNode() {
		return rankStatus(s.Job)
	}
	done := doneOf(s.Job, finished(c))
	if c.GetSkipped() > 0 {
		done += fmt.Sprintf(" (%s before)", render.Count(c.GetSkipped()))
	}
	line := []segment{{text: done}}
	// Starting tasks are leased to a worker but not running yet.
	tasks, countTasks := s.Job.GetCounts(), render.Count[uint64]
	if CountsRecords(s.Job) {
		countTasks = func(n uint64) string { return render.Plural(n, "task") }
	}
	if n := tasks.GetRunning(); n > 0 {
		line = append(line, segment{text: fmt.Sprintf("  %s running", countTasks(n))})
	}
	if n := tasks.GetStopped(); n > 0 {
		line = append(line, segment{text: fmt.Sprintf("  %s stopped early", render.Count(n))})
	}
	if c.GetFailed() > 0 {
		line = append(line, segment{text: fmt.Sprintf("  %s failed", render.Count(c.GetFailed())), paint: render.Style{Color: true}.Red})
	}
	if tasks.GetFailed() > c.GetFailed() { // shards that failed as a whole
		line = append(line, segment{text: fmt.Sprintf("  %s failed", countTasks(tasks.GetFailed())), paint: render.Style{Color: true}.Red})
	}
	if r := m.Rate(); r > 0 {
		line = append(line, segment{text: "  " + rateText(r)})
	}
	if left := m.Left(total - min(finished(c), total)); left > 0 && s.Wait == nil && !s.Job.GetRecords().GetGrowing() {
		line = append(line, segment{text: "  about " + render.Duration(left.Round(time.Second)) + " left"})
	}
	return line
}

// expectedTasks is the number of tasks that make 100 %. An attempt of an elastic multi-node job may
// have fewer ranks than the job's size.
func expectedTasks(j *volleyv1.Job) uint64 {
	if j.GetMultiNode() && j.GetNodes() > 0 {
		return uint64(j.GetNodes()) * uint64(max(j.GetRanksPerNode(), 1))
	}
	return j.GetSize()
}

// rankStatus is statusLine for a multi-node job. Its ranks run together, so it counts started
// rather than ended ones, and has no time estimate.
func rankStatus(j *volleyv1.Job) []segment {
	c := j.GetCounts()
	line := []segment{{text: fmt.Sprintf("%s of %s running", render.Count(c.GetRunning()), render.Plural(expectedTasks(j), "rank"))}}
	if n := c.GetStarting(); n > 0 {
		line = append(line, segment{text: fmt.Sprintf("  %s starting", render.Count(n))})
	}
	if n := c.GetSucceeded(); n > 0 {
		line = append(line, segment{text: fmt.Sprintf("  %s done", render.Count(n))})
	}
	if n := c.GetFailed(); n > 0 {
		line = append(line, segment{text: fmt.Sprintf("  %s failed", render.Count(n)), paint: render.Style{Color: true}.Red})
	}
	if n := j.GetGangAttempt(); n > 1 {
		line = append(line, segment{text: fmt.Sprintf("  attempt %d", n)})
	}
	return line
}

// rateText picks the unit in which the number is not below one.
func rateText(perSecond float64) string {
	switch {
	case perSecond >= 100:
		return render.Count(uint64(perSecond+0.5)) + "/s"
	case perSecond >= 0.5:
		return fmt.Sprintf("%.1f/s", perSecond)
	case perSecond*60 >= 1:
		return fmt.Sprintf("%.1f/min", perSecond*60)
	}
	return fmt.Sprintf("%.1f/h", perSecond*3600)
}
