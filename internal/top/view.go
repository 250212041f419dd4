// SPDX-License-Identifier: Apache-2.0

package top

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"

	"github.com/volley-batch/volley/internal/render"
)

// Lines that are always there: title, gauges, status, the head of a list, help.
const fixedLines = 5

// Below this the view says only that it has no room.
const leastWidth, leastHeight = 20, 6

// heights are how many rows each list shows. Where there is little room, only
// the one that has the keys is there.
func (m *model) heights() [2]int {
	left := max(1, m.height-fixedLines)
	if m.height < 14 {
		var h [2]int
		h[m.pane] = left
		return h
	}
	left-- // the head of the second list
	tasks := max(2, left*2/5)
	if free := left - len(m.rows); free > tasks {
		tasks = free
	}
	tasks = min(tasks, max(2, len(m.tasks)))
	// Room that neither needs is at the bottom.
	top := min(left-tasks, max(1, len(m.rows)))
	return [2]int{top, left - top}
}

// View implements tea.Model.
func (m *model) View() tea.View {
	v := tea.NewView(m.frame())
	v.AltScreen = true
	return v
}

// frame draws all lines, as many as there are.
func (m *model) frame() string {
	p := &m.paint
	*p = painter{buf: p.buf[:0], color: m.o.Color, ascii: m.o.ASCII, width: m.width}
	switch {
	case m.width < leastWidth || m.height < leastHeight:
		p.put("too small", none)
		return string(p.buf)
	case m.help:
		m.helpPage(p)
		return string(p.buf)
	}
	m.title(p)
	m.gauges(p)
	m.status(p)
	h := m.heights()
	if h[upper] > 0 {
		m.upperList(p, h[upper])
	}
	if h[lower] > 0 {
		m.lowerList(p, h[lower])
	}
	m.drawKeyHints(p)
	return string(p.buf)
}

func (m *model) title(p *painter) {
	clock := m.now.Format("15:04:05")
	room := p.width - len(clock) - 1
	p.width = room
	p.put("volley top", bold)
	if m.o.Target != "" {
		p.put("  "+render.Clean(m.o.Target), none)
	}
	if d := m.data; d != nil {
		p.put("  "+render.Plural(d.totals.nodes, "node"), none)
		if d.away > 0 {
			p.put(", ", none)
			p.put(strconv.Itoa(d.away)+" away", red)
		}
		if d.totals.devices > 0 {
			p.put(fmt.Sprintf("  %s, %d busy", render.Plural(d.totals.devices, "GPU"), d.busy), none)
			if d.out > 0 {
				p.put(", ", none)
				p.put(strconv.Itoa(d.out)+" out", yellow)
			}
		}
		p.put("  "+render.Plural(d.running, "task"), none)
	}
	p.width = m.width
	p.blanks(room + 1 - p.used)
	p.put(clock, dim)
	p.line()
}

// gauges show the whole cluster.
func (m *model) gauges(p *painter) {
	d := m.data
	if d == nil {
		p.line()
		return
	}
	type gauge struct {
		name, text string
		v          float64
		c          colour
	}
	cpu := fraction(d.cpuUsed, d.cpu)
	mem := fraction(d.memoryUsed, d.memory)
	list := []gauge{
		{"CPU", cores(d.cpuUsed, d.cpu), cpu, loadColour(cpu)},
		{"MEM", sizes(d.memoryUsed, d.memory), mem, fillColour(mem)},
	}
	if d.totals.devices > 0 {
		vram := fraction(d.deviceUsed, d.deviceSize)
		text := percent(d.load)
		if d.sm >= 0 {
			text += " SM " + percent(d.sm)
		}
		list = append(list, gauge{"GPU", text, d.load, loadColour(d.load)}, gauge{"VRAM", sizes(d.deviceUsed, d.deviceSize), vram, fillColour(vram)})
	}
	power := ""
	if d.power > 0 {
		power = watts(d.power)
	}
	names := 0
	for _, g := range list {
		names += len(g.name) + 1 + render.Width(g.text) + 1 + gap
	}
	bar := min(20, (p.width-names-len(power))/len(list))
	for i, g := range list {
		if i > 0 {
			p.blanks(gap)
		}
		p.put(g.name+" ", bold)
		if bar >= 3 && g.v >= 0 {
			p.bar(g.v, bar, g.c)
			p.blanks(1)
		}
		p.put(g.text, none)
	}
	if power != "" {
		p.blanks(gap)
		p.put(power, none)
	}
	p.line()
}

// status is the line of what is not as usual.
func (m *model) status(p *painter) {
	switch {
	case m.editing:
		p.put("filter: ", bold)
		p.put(m.filter, none)
		p.put("_", dim)
		p.line()
		return
	case m.lastAnswer.IsZero() && m.err == nil:
		p.put("waiting for the coordinator", dim)
		if w := m.now.Sub(m.begun); w >= 2*time.Second {
			p.put(", for "+shortDuration(w), dim)
		}
		p.line()
		return
	}
	since := m.begun
	if !m.lastAnswer.IsZero() {
		since = m.lastAnswer
	}
	said := false
	add := func(text string, c colour) {
		if said {
			p.put("  ", none)
		}
		p.put(text, c)
		said = true
	}
	silent := m.now.Sub(since)
	switch {
	case m.err != nil:
		add(fmt.Sprintf("no answer for %s, trying again: %s", shortDuration(silent), render.Clean(m.err.Error())), red)
	case !m.paused && silent > m.o.Interval+3*time.Second:
		add("no answer for "+shortDuration(silent), red)
	}
	if m.paused {
		add("paused", yellow)
	}
	if m.sel.node != "" {
		add("node "+m.nodeName(m.sel.node)+" (esc: all)", cyan)
	}
	if m.filter != "" {
		add("filter "+strconv.Quote(m.filter)+" (esc: none)", cyan)
	}
	if d := m.data; d != nil {
		if d.note != "" {
			add(render.Clean(d.note), yellow)
		}
		if n := uint64(len(d.tasks)); d.running > n && m.sel.node == "" {
			add(fmt.Sprintf("%s of %s tasks listed", render.Count(n), render.Count(d.running)), dim)
		}
	}
	p.line()
}

func (m *model) nodeName(id string) string {
	if m.data != nil {
		for _, n := range m.data.nodes {
			if n.GetId() == id {
				return n.name
			}
		}
	}
	return "that is gone"
}

// drawKeyHints is the line of help.
func (m *model) drawKeyHints(p *painter) {
	if m.editing {
		p.put("enter: keep  esc: no filter", dim)
		return
	}
	list := "tasks"
	if m.pane == lower {
		list = "nodes"
	}
	order := m.sorts[m.pane].key.String()
	p.put("q quit  ? help  / filter  s sort: "+order+"  r reverse  v view: "+m.sel.mode.String()+"  tab "+list+"  enter node  space pause", dim)
}

func (m *model) helpPage(p *painter) {
	lines := strings.Split(strings.TrimSuffix(helpText, "\n"), "\n")
	for i, l := range lines {
		if i >= m.height {
			break
		}
		if i > 0 {
			p.line()
		}
		p.put(l, none)
	}
}

const helpText = `volley top

up, down, j, k   one row             pgup, pgdown   one page
home, end, g, G  first, last row     tab            the other list
enter            only this node      esc            all nodes; no filter
v                nodes and devices, devices, nodes
s, S             sort by the next, the last key      r   reverse
/                filter by node, device, task, job, state
space            pause, resume       q              quit

LOAD    of a device: time in which a kernel ran; of a node: the mean of its
        devices, or its allocated CPUs if it has none
SM      multiprocessors that were busy, on devices that measure it
MEMORY  of a device: in use; of a node: allocated to tasks
CPU     of a task: CPUs that it uses, of those that it has; RAM: its processes
~       the device is shared, and this is the total of its tasks
idle    the task holds a device and has not used it for this long
SAVED   how long ago its last checkpoint was made; refused or away: by the store

any key: back
`
