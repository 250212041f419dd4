// SPDX-License-Identifier: Apache-2.0

package top

import "slices"

// The columns of the two lists. What is drawn in each is in drawNode, drawDevice
// and drawTask, by position.
var rowColumns = []column{
	{title: "NODE / DEVICE", min: 10, soft: 16, max: 20, rank: 0, key: byName},
	{title: "STATE", min: 8, max: 12, rank: 2, key: noKey},
	{title: "LOAD", min: 5, max: 15, rank: 1, right: true, key: byLoad},
	{title: "SM", min: 4, max: 12, rank: 6, right: true, devices: true, key: bySM},
	{title: "MEMORY", min: 11, max: 24, rank: 3, right: true, key: byMemory},
	{title: "POWER", min: 7, max: 7, rank: 5, right: true, devices: true, key: byPower},
	{title: "TEMP", min: 5, max: 5, rank: 7, right: true, devices: true, key: byTemperature},
	{title: "TASKS", min: 6, max: 6, rank: 4, right: true, key: byTasks},
	{title: "", min: 12, soft: 40, max: wide, rank: 8, key: noKey},
}

var taskColumns = []column{
	{title: "TASK", min: 6, max: 12, rank: 0, key: byName},
	{title: "JOB", min: 8, max: 24, rank: 2, key: noKey},
	{title: "NODE", min: 6, max: 20, rank: 3, key: byNode},
	{title: "TIME", min: 6, max: 7, rank: 1, right: true, key: byTime},
	{title: "CPU", min: 4, soft: 7, max: 9, rank: 7, right: true, key: noKey},
	{title: "RAM", min: 8, max: 8, rank: 9, right: true, key: noKey},
	{title: "GPU", min: 7, max: 12, rank: 4, devices: true, key: noKey},
	{title: "LOAD", min: 5, max: 15, rank: 5, right: true, devices: true, key: byLoad},
	{title: "MEMORY", min: 11, max: 24, rank: 8, right: true, devices: true, key: byMemory},
	{title: "IDLE", min: 7, max: 7, rank: 6, right: true, devices: true, key: byIdle},
}

// savedColumn is there when some task has checkpoints.
var savedColumn = column{title: "SAVED", min: 7, max: 7, rank: 10, right: true, key: noKey}

// metricColumn is there when some task reports metrics.
var metricColumn = column{title: "METRIC", min: 16, soft: 32, max: 48, rank: 6, key: noKey}

func anyMetrics(tasks []*task) bool {
	return slices.ContainsFunc(tasks, func(t *task) bool { return t.GetMetric() != nil })
}

func anyCheckpoints(tasks []*task) bool {
	return slices.ContainsFunc(tasks, func(t *task) bool { return t.GetSaving() != nil })
}

// column is a column of a list. If space is short, columns with a high rank are dropped first. min
// and max bound its width.
type column struct {
	title    string
	min, max int
	// soft is the width that it gets before bars grow. 0 means min.
	soft  int
	rank  int
	right bool
	// devices: only if there are any.
	devices bool
	// key that sorts by it; -1: none.
	key key
}

const (
	noKey = key(-1)
	gap   = 2
	wide  = 1 << 20
)

// layout gives columns their widths; 0: it is left out.
func layout(cols []column, width int, devices bool) []int {
	widths := make([]int, len(cols))
	left := width + gap
	for rank := range len(cols) {
		for i, c := range cols {
			if c.rank == rank && (devices || !c.devices) && left >= c.min+gap {
				widths[i] = c.min
				left -= c.min + gap
			}
		}
	}
	grow := func(to func(column) int) {
		for rank := range len(cols) {
			for i, c := range cols {
				if c.rank == rank && widths[i] > 0 {
					more := max(0, min(to(c)-widths[i], left))
					widths[i] += more
					left -= more
				}
			}
		}
	}
	grow(func(c column) int { return c.soft })
	grow(func(c column) int { return c.max })
	return widths
}
