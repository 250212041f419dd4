// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"fmt"
	"html/template"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxFailedTabStops is how many cells with failures the Tab key visits. The table of tasks has all.
const maxFailedTabStops = 10

// A heatMap has a cell for each range of tasks, which opens its only task or zooms in.
type heatMap struct {
	// Counts is keyed by categoryNames.
	Counts                    map[string]uint64
	First, Last, TasksPerCell uint64
	Cells                     template.HTML
}

func newHeatMap(h *jobHeader, ranges []*volleyv1.TaskRange) heatMap {
	m := heatMap{Counts: map[string]uint64{}}
	if len(ranges) == 0 {
		return m
	}
	var mostFailed uint64
	for _, r := range ranges {
		for category, name := range categoryNames {
			m.Counts[name] += r.GetCounts()[category]
		}
		mostFailed = max(mostFailed, countFailed(r))
	}
	m.First, m.TasksPerCell = ranges[0].GetFirstIndex(), ranges[0].GetCounts()[0]
	m.Last = lastIndexOf(h.Job, m.First, m.Counts[""])
	var cells strings.Builder
	tabStops := 0
	for _, r := range ranges {
		class, address, title := describeCell(h, r)
		tabIndex := -1
		if countFailed(r) > 0 && tabStops < maxFailedTabStops {
			tabIndex, tabStops = 0, tabStops+1
		}
		if countFailed(r) > 0 && 2*countFailed(r) < mostFailed {
			class += " few"
		}
		cells.WriteString(string(formatHTML(`<a class="cell %s" href="%s" title="%s" tabindex="%d"></a>`, class, address, title, tabIndex)))
	}
	m.Cells = template.HTML(cells.String()) //nolint:gosec // formatHTML has escaped it
	return m
}

// lastIndexOf returns the index of the last of count successive tasks.
func lastIndexOf(job *volleyv1.Job, first, count uint64) uint64 {
	return sharding.IndexAt(job.GetArrayIndexes(), sharding.PositionFrom(job.GetArrayIndexes(), first)+count-1)
}

func countFailed(r *volleyv1.TaskRange) uint64 {
	return r.GetCounts()[volleyv1.TaskCategory_TASK_CATEGORY_FAILED]
}

// describeCell colours a range by the first category that it has, so that one failed task shows among any number.
func describeCell(h *jobHeader, r *volleyv1.TaskRange) (class, address, title string) {
	var parts []string
	for category, name := range categoryNames {
		if n := r.GetCounts()[category]; n > 0 && name != "" {
			class, parts = cmp.Or(class, name), append(parts, render.Count(n)+" "+h.T(name))
		}
	}
	first := r.GetFirstIndex()
	end := lastIndexOf(h.Job, r.GetFirstIndex(), r.GetCounts()[0]) + 1
	if end == first+1 {
		return class, taskAddress(h.Job, first), fmt.Sprintf("%d: %s", first, h.T(class))
	}
	address = fmt.Sprintf("jobs/%s?from=%d&end=%d", h.Job.GetId(), first, end)
	if countFailed(r) > 0 {
		address += "&state=failed"
	}
	return class, address + "#tasks", fmt.Sprintf("%d–%d: %s", first, end-1, strings.Join(parts, ", "))
}
