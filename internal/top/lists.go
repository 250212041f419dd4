// SPDX-License-Identifier: Apache-2.0

package top

import (
	"slices"
	"strconv"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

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

func anyCheckpoints(tasks []*task) bool {
	return slices.ContainsFunc(tasks, func(t *task) bool { return t.GetSaving() != nil })
}

// drawHeader draws the titles of a list.
func (m *model) drawHeader(p *painter, cols []column, widths []int, of pane) {
	up, down := "▲", "▼"
	if p.ascii {
		up, down = "^", "v"
	}
	c := dim
	if of == m.pane {
		c = bold
	}
	p.put(" ", none)
	first := true
	for i, col := range cols {
		if widths[i] == 0 {
			continue
		}
		if !first {
			p.blanks(gap)
		}
		first = false
		title := col.title
		if s := m.sorts[of]; col.key == s.key {
			// Names begin with the first, numbers with the largest.
			arrow := down
			if (s.key == byName || s.key == byNode) != s.reverse {
				arrow = up
			}
			title += arrow
		}
		p.cell(title, widths[i], col.right, c)
	}
	p.line()
}

// drawCells draws the cells of a line.
func drawCells(p *painter, widths []int, draw func(column, width int)) {
	first := true
	for i, w := range widths {
		if w == 0 {
			continue
		}
		if !first {
			p.blanks(gap)
		}
		first = false
		draw(i, w)
	}
}

// beginRow begins a line; the one with the cursor is drawn in reverse.
func (m *model) beginRow(p *painter, on bool) {
	if !on {
		p.put(" ", none)
		return
	}
	p.begin(reverse)
	p.flat = p.color
	p.put(">", none)
}

func (m *model) endRow(p *painter, on bool) {
	if on {
		if p.flat {
			p.blanks(p.width - p.used)
		}
		p.flat = false
		p.end(reverse)
	}
	p.line()
}

func (m *model) upperList(p *painter, height int) {
	devices := m.data != nil && m.data.totals.devices > 0
	widths := layout(rowColumns, p.width-1, devices)
	m.drawHeader(p, rowColumns, widths, upper)
	at := m.places[upper]
	for i := at.from; i < at.from+height; i++ {
		if i >= len(m.rows) {
			if i == 0 && m.data != nil {
				p.put("  "+m.noNodesText(), dim)
			}
			p.line()
			continue
		}
		on := i == at.at && m.pane == upper
		m.beginRow(p, on)
		if r := m.rows[i]; r.d == nil {
			m.drawNode(p, widths, r.n)
		} else {
			m.drawDevice(p, widths, r.d)
		}
		m.endRow(p, on)
	}
}

func (m *model) noNodesText() string {
	switch {
	case len(m.data.nodes) == 0:
		return "there are no nodes"
	case m.filter != "":
		return "nothing matches the filter"
	case m.sel.mode == flat:
		return "there are no devices (v: nodes)"
	}
	return "the node is gone (esc: all)"
}

func (m *model) drawNode(p *painter, widths []int, n *node) {
	drawCells(p, widths, func(i, w int) {
		switch i {
		case 0:
			p.cell(n.name, w, false, bold)
		case 1:
			p.cell(nodeState(n), w, false, stateColour(nodeState(n)))
		case 2:
			load, text := n.load, percent(n.load)
			if len(n.devices) == 0 {
				if c := cores(n.GetUsed().GetCpuMilli(), n.GetCapacity().GetCpuMilli()); len(c) <= w {
					text = c
				}
			}
			if !n.connected() {
				load, text = unknown, "-"
			}
			p.gauge(load, text, w, loadColour(load))
		case 3:
			p.gauge(n.sm, percent(n.sm), w, loadColour(n.sm))
		case 4:
			if !n.connected() {
				p.cell("-", w, true, dim)
				return
			}
			p.gauge(n.memory, sizes(n.GetUsed().GetMemoryBytes(), n.GetCapacity().GetMemoryBytes()), w, fillColour(n.memory))
		case 5:
			p.cell(watts(n.power), w, true, none)
		case 6:
			p.cell(degrees(n.temperature), w, true, heatColour(n.temperature))
		case 7:
			p.cell(strconv.FormatUint(n.GetRunning(), 10), w, true, none)
		case 8:
			p.cell(nodeSummary(n, m.now), w, false, dim)
		}
	})
}

func (m *model) drawDevice(p *painter, widths []int, d *device) {
	drawCells(p, widths, func(i, w int) {
		switch i {
		case 0:
			text := "  " + strconv.FormatUint(uint64(d.GetPosition()), 10) + " " + d.name
			if m.sel.mode == flat {
				text = d.on.name + " " + text[2:]
			}
			p.cell(text, w, false, none)
		case 1:
			p.cell(deviceState(d), w, false, stateColour(deviceState(d)))
		case 2:
			p.gauge(d.load, percent(d.load), w, deviceColour(d, d.load))
		case 3:
			p.gauge(d.sm, percent(d.sm), w, deviceColour(d, d.sm))
		case 4:
			if d.GetSample() == nil {
				p.cell("-", w, true, dim)
				return
			}
			p.gauge(d.memory, sizes(d.GetSample().GetMemoryUsedBytes(), d.GetMemoryBytes()), w, fillColour(d.memory))
		case 5:
			p.cell(watts(d.power), w, true, none)
		case 6:
			p.cell(degrees(d.temperature), w, true, heatColour(d.temperature))
		case 7:
			p.cell(strconv.Itoa(len(d.GetTasks())), w, true, none)
		case 8:
			c := none
			if !d.usable() || d.GetState() == volleyv1.DeviceState_DEVICE_STATE_SUSPECT || d.idle {
				c = yellow
			}
			p.cell(tasksOn(d, m.now), w, false, c)
		}
	})
}

// deviceColour of a free device is none: that it does nothing is as it should be.
func deviceColour(d *device, v float64) colour {
	if d.GetUsedMilli() == 0 {
		return dim
	}
	return loadColour(v)
}

func (m *model) lowerList(p *painter, height int) {
	devices := m.data != nil && m.data.totals.devices > 0
	columns := taskColumns
	if anyCheckpoints(m.tasks) {
		columns = append(slices.Clip(columns), savedColumn)
	}
	widths := layout(columns, p.width-1, devices)
	m.drawHeader(p, columns, widths, lower)
	at := m.places[lower]
	for i := at.from; i < at.from+height; i++ {
		if i >= len(m.tasks) {
			if i == 0 && m.data != nil {
				p.put("  "+m.noTasksText(), dim)
			}
			p.line()
			continue
		}
		on := i == at.at && m.pane == lower
		m.beginRow(p, on)
		m.drawTask(p, widths, m.tasks[i])
		m.endRow(p, on)
	}
}

func (m *model) noTasksText() string {
	if m.filter != "" && len(m.data.tasks) > 0 {
		return "no task matches the filter"
	}
	return "no task is running"
}

func (m *model) drawTask(p *painter, widths []int, t *task) {
	drawCells(p, widths, func(i, w int) {
		switch i {
		case 0:
			p.cell(t.GetTask(), w, false, none)
		case 1:
			p.cell(t.job, w, false, none)
		case 2:
			p.cell(t.on, w, false, none)
		case 3:
			p.cell(taskTime(t, m.now), w, true, none)
		case 4:
			text := cpusUsed(t)
			if len(text) > w {
				text = cpus(t.GetResources().GetCpuMilli())
			}
			p.cell(text, w, true, none)
		case 5:
			p.cell(memoryUsed(t), w, true, none)
		case 6:
			p.cell(assignedGPUsText(t), w, false, none)
		case 7:
			c := loadColour(t.load)
			p.gauge(t.load, t.mark()+percent(t.load), w, c)
		case 8:
			if t.memory < 0 {
				p.cell("-", w, true, dim)
				return
			}
			v := t.memory / max(t.memoryOf, 1)
			p.gauge(v, t.memoryMark()+sizes(int64(t.memory), int64(t.memoryOf)), w, fillColour(v))
		case 9:
			p.cell(idleText(t), w, true, yellow)
		case 10:
			colour := none
			if t.GetSaving().GetTrouble() != 0 {
				colour = red
			}
			p.cell(savedText(t, m.now), w, true, colour)
		}
	})
}

func taskTime(t *task, now time.Time) string {
	if t.GetStartedAt() == 0 {
		return "-"
	}
	return shortDuration(now.Sub(time.UnixMilli(t.GetStartedAt())))
}

// savedText is how long ago a task with checkpoints had its last one.
func savedText(t *task, now time.Time) string {
	switch s := t.GetSaving(); {
	case s == nil:
		return ""
	case s.GetTrouble() == volleyv1.StoreTrouble_STORE_TROUBLE_AWAY:
		return "away"
	case s.GetTrouble() != 0:
		return "refused"
	case s.GetSavedAt() == 0:
		return "never"
	default:
		return shortDuration(now.Sub(time.UnixMilli(s.GetSavedAt())))
	}
}

func idleText(t *task) string {
	if t.GetIdleMs() == 0 {
		return ""
	}
	return shortDuration(time.Duration(t.GetIdleMs()) * time.Millisecond)
}
