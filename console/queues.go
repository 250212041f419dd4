// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"html/template"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/text/plot"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// queuesPerPage is small because each queue has two charts.
const queuesPerPage = 12

type queuesPage struct {
	listPage[*volleyv1.QueueInfo]
	Charts []template.HTML
}

func readQueues(r *request) (*page, error) {
	queues, err := listBusiestQueues(r)
	p := queuesPage{listPage: newListPage(r, queues, queuesPerPage)}
	p.Charts = drawQueues(r, p.Rows, 2*queuesPerPage)
	return &page{Template: "queues.html", Title: r.T("Queues"), Data: p}, err
}

// listBusiestQueues returns all queues with their history, first those that have jobs.
func listBusiestQueues(r *request) ([]*volleyv1.QueueInfo, error) {
	span, err := time.ParseDuration(cmp.Or(r.Query("span"), "3h"))
	if err != nil || span <= 0 {
		return nil, r.invalid("span must be a length of time, such as 15m or 3h")
	}
	queues, err := r.client.QueuesWithHistory(r.Context(), span)
	for _, q := range queues {
		if n := len(q.GetHistory()); n > 0 { // unlike the queue's own counts, these have tasks that are queued on a worker as waiting
			q.Runnable, q.Running = q.History[n-1].GetRunnable(), q.History[n-1].GetRunning()
		}
	}
	slices.SortStableFunc(queues, func(a, b *volleyv1.QueueInfo) int { return cmp.Compare(min(b.GetJobs(), 1), min(a.GetJobs(), 1)) })
	return queues, err
}

// drawQueues gives running and waiting tasks a chart each, since a million may wait while ten run.
func drawQueues(r *request, queues []*volleyv1.QueueInfo, maxCharts int) (charts []template.HTML) {
	for _, q := range queues {
		if len(q.GetHistory()) < 3 || len(charts) >= maxCharts {
			continue
		}
		running, waiting := chartLine{Name: r.T("Running tasks"), Class: "running"}, chartLine{Name: r.T("Waiting tasks"), Class: "waiting"}
		for _, s := range q.GetHistory() {
			running.Points = append(running.Points, plot.Point{X: float64(s.GetTime()), Y: float64(s.GetRunning())})
			waiting.Points = append(waiting.Points, plot.Point{X: float64(s.GetTime()), Y: float64(s.GetRunnable())})
		}
		for _, line := range []chartLine{running, waiting} {
			charts = append(charts, timeChart(q.GetQueue().GetName(), formatWholeCount, line))
		}
	}
	return charts
}

// formatWholeCount leaves the ticks between whole numbers without a label.
func formatWholeCount(n float64) string {
	if n != float64(int64(n)) {
		return ""
	}
	return render.Count(int64(n))
}
