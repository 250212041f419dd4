// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// A timelineBar is an attempt. Its times are Unix milliseconds.
type timelineBar struct {
	row        int
	class      string
	start, end int64
	attempt    *volleyv1.Attempt
}

// drawTimeline gives each task that has run a row, with a bar for each attempt. It reorders tasks.
func drawTimeline(job *volleyv1.Job, tasks []*volleyv1.Child) template.HTML {
	const ticks, minRows, minWidthPercent = 3, 8, 0.5
	tasks = slices.DeleteFunc(tasks, func(c *volleyv1.Child) bool { return lastAttemptOf(c).GetStartedAt() == 0 || c.GetReusedFrom() != "" })
	slices.SortFunc(tasks, func(a, b *volleyv1.Child) int { return cmp.Compare(a.GetIndex(), b.GetIndex()) })
	bars := listTimelineBars(tasks)
	if len(bars) < 2 {
		return ""
	}
	start, end := bars[0].start, bars[0].start+ticks
	for _, b := range bars {
		start, end = min(start, b.start), max(end, b.end)
	}
	var svg strings.Builder
	for i := range int64(ticks + 1) {
		fmt.Fprintf(&svg, `<line x1="%[1]d%%" x2="%[1]d%%" y2="100%%"/><text class="x" x="%[1]d%%" y="100%%">%s</text>`,
			100*i/ticks, render.Duration(timeSpent(start, end)/ticks*time.Duration(i)))
	}
	positionOf := func(c *volleyv1.Child) uint64 { return sharding.PositionFrom(job.GetArrayIndexes(), c.GetIndex()) }
	first := positionOf(tasks[0])
	last := positionOf(tasks[len(tasks)-1])
	scale, height := 100/float64(end-start), 100/float64(max(last-first+1, minRows))
	for _, b := range bars {
		index := tasks[b.row].GetIndex()
		svg.WriteString(string(formatHTML(`<a href="%s" tabindex="-1"><rect class="fill %s" x="%.1f%%" y="%.1f%%" width="%.1f%%" height="%.1f%%"/><title>%d · %s · %s</title></a>`,
			taskAddress(job, index), b.class, scale*float64(b.start-start), height*float64(positionOf(tasks[b.row])-first), max(scale*float64(b.end-b.start), minWidthPercent), max(0.75*height, 1),
			index, b.attempt.GetNode(), render.Duration(timeSpent(b.start, b.end)))))
	}
	return template.HTML(svg.String()) //nolint:gosec // formatHTML has escaped all text
}

func listTimelineBars(tasks []*volleyv1.Child) (bars []timelineBar) {
	for row, c := range tasks {
		for _, a := range c.GetAttempts() {
			bar := timelineBar{row, strings.ToLower(render.TaskState(c)), a.GetStartedAt(), a.GetStartedAt() + a.GetDurationUs()/1000, a}
			if a != lastAttemptOf(c) {
				bar.class = "warn"
			} else if c.GetState() == volleyv1.JobState_JOB_STATE_RUNNING {
				bar.end = max(bar.start, time.Now().UnixMilli())
			}
			if bar.start > 0 {
				bars = append(bars, bar)
			}
		}
	}
	return bars
}
