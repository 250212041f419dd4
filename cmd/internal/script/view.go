// SPDX-License-Identifier: Apache-2.0

package script

import (
	"io"
	"math"
	"time"

	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// frameWidth is in columns. It fits a notebook's cell.
const frameWidth = 100

// View sends the progress of a job to a script, with the fields of Python's volley.Progress.
type View struct {
	link *Link
	live progress.Live
}

// NewView returns a view for one job.
func NewView(link *Link) *View {
	return &View{link: link, live: progress.Live{W: io.Discard, Width: func() int { return frameWidth }}}
}

// Update sends the state.
func (v *View) Update(s progress.State, now time.Time) {
	v.live.Update(s, now)
	counts, total := progress.WorkCounts(s.Job)
	v.link.Send("progress", map[string]any{
		"id": s.Job.GetId(), "name": s.Job.GetName(), "state": render.Enum(s.Job.GetState()), "is_array": s.Job.GetArray(),
		"total": total, "done": counts.GetSucceeded(), "failed": counts.GetFailed(), "reused": counts.GetSkipped(),
		"running": s.Job.GetCounts().GetRunning(), "waiting": progress.ExplanationText(s.Wait),
		"metrics": latestMetrics(s.Curves), "text": v.live.Frame(),
	})
}

// Note sends the text as a message.
func (v *View) Note(text string) { v.link.Send("stderr", text) }

// NoteFailure sends the notice of a failed task, which a call that raises its exception does not print.
func (v *View) NoteFailure(text string) { v.link.Send("taskFailure", text) }

// Close does nothing.
func (*View) Close() {}

// latestMetrics returns the last value of each metric by task index, unless JSON has no number for it.
func latestMetrics(curves []*volleyv1.ListHistoriesResponse) map[uint64]map[string]float64 {
	byTask := map[uint64]map[string]float64{}
	for _, history := range curves {
		latest := map[string]float64{}
		for _, series := range history.GetSeries() {
			if values := series.GetValues(); len(values) > 0 && math.Abs(values[len(values)-1]) <= math.MaxFloat64 {
				latest[series.GetName()] = values[len(values)-1]
			}
		}
		byTask[history.GetTask().GetIndex()] = latest
	}
	return byTask
}
