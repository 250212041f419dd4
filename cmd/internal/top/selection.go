// SPDX-License-Identifier: Apache-2.0

package top

import (
	"cmp"
	"strings"
)

// mode is what the upper list shows.
type mode int

const (
	tree mode = iota // nodes, each with its devices
	flat             // devices
	bare             // nodes
	modes
)

func (m mode) String() string { return [...]string{"nodes and devices", "devices", "nodes"}[m] }

// key is what a list is sorted by.
type key int

const (
	byName key = iota
	byLoad
	bySM
	byMemory
	byPower
	byTemperature
	byTasks
	byTime
	byIdle
	byNode
)

// Keys that each list can be sorted by, in the order of `s`.
var (
	rowKeys  = []key{byName, byLoad, bySM, byMemory, byPower, byTemperature, byTasks}
	taskKeys = []key{byName, byTime, byLoad, byMemory, byIdle, byNode}
)

func (k key) String() string {
	return [...]string{"name", "load", "SM", "memory", "power", "temperature", "tasks", "time", "idle", "node"}[k]
}

// sorting is a key and a direction. Numbers begin with the largest, names with
// the first, unless reverse.
type sorting struct {
	key     key
	reverse bool
}

func (s sorting) sign(c int) int {
	if s.reverse {
		return -c
	}
	return c
}

// number compares values, the largest first; unknown ones come last whatever the
// direction.
func (s sorting) number(a, b float64) int {
	if a < 0 || b < 0 {
		return cmp.Compare(min(b, 0), min(a, 0))
	}
	return s.sign(cmp.Compare(b, a))
}

// row is a line of the upper list: a node, or a device of it.
type row struct {
	n *node
	d *device // nil: the node itself
}

// rowID identifies a row across refreshes.
type rowID struct {
	node     string
	position int // -1: the node
}

func (r row) id() rowID {
	if r.d == nil {
		return rowID{r.n.GetId(), -1}
	}
	return rowID{r.n.GetId(), int(r.d.GetPosition())}
}

// selection is the visible part of a digest.
type selection struct {
	mode   mode
	filter string // lower case
	node   string // id; empty: all
}

// matchesFilter reports whether the filter occurs in a row's searchable text. That text is built
// lazily, because usually there is no filter.
func (s *selection) matchesFilter(words *string, all func() []string) bool {
	if s.filter == "" {
		return true
	}
	if *words == "" {
		*words = strings.ToLower(strings.Join(all(), "\n"))
	}
	return strings.Contains(*words, s.filter)
}

func (s sorting) nodes(a, b *node) int {
	c := 0
	switch s.key {
	case byLoad:
		c = s.number(a.load, b.load)
	case bySM:
		c = s.number(a.sm, b.sm)
	case byMemory:
		c = s.number(a.memory, b.memory)
	case byPower:
		c = s.number(a.power, b.power)
	case byTemperature:
		c = s.number(a.temperature, b.temperature)
	case byTasks:
		c = s.number(float64(a.GetRunning()), float64(b.GetRunning()))
	default:
		return s.sign(cmp.Or(naturalCompare(a.name, b.name), cmp.Compare(a.GetId(), b.GetId())))
	}
	return cmp.Or(c, naturalCompare(a.name, b.name), cmp.Compare(a.GetId(), b.GetId()))
}

func (s sorting) devices(a, b *device) int {
	switch s.key {
	case byLoad:
		return s.number(a.load, b.load)
	case bySM:
		return s.number(a.sm, b.sm)
	case byMemory:
		return s.number(a.memory, b.memory)
	case byPower:
		return s.number(a.power, b.power)
	case byTemperature:
		return s.number(a.temperature, b.temperature)
	case byTasks:
		return s.number(float64(len(a.GetTasks())), float64(len(b.GetTasks())))
	}
	return 0
}

func (s sorting) tasks(a, b *task) int {
	name := cmp.Or(cmp.Compare(a.key[0], b.key[0]), cmp.Compare(a.key[1], b.key[1]), cmp.Compare(a.GetTask(), b.GetTask()))
	c := 0
	switch s.key {
	case byTime: // the longest first
		c = s.sign(cmp.Compare(a.GetStartedAt(), b.GetStartedAt()))
	case byLoad:
		c = s.number(a.load, b.load)
	case byMemory:
		c = s.number(a.memory, b.memory)
	case byIdle:
		c = s.sign(cmp.Compare(b.GetIdleMs(), a.GetIdleMs()))
	case byNode:
		c = s.sign(naturalCompare(a.nodeName, b.nodeName))
	default:
		return s.sign(name)
	}
	return cmp.Or(c, name)
}

// cursor is a position in a scrolled list. It follows its row when the list is sorted again, except
// at the top, where it stays.
type cursor struct {
	at, from int
	// pinned is set once the user has moved to the row.
	pinned bool
}

// move moves by n rows in a list of count rows, of which height are visible.
func (c *cursor) move(n, count, height int) {
	c.at = max(0, min(c.at+n, count-1))
	c.pinned = c.at > 0
	c.scrollIntoView(count, height)
}

func (c *cursor) scrollIntoView(count, height int) {
	c.at = max(0, min(c.at, count-1))
	switch {
	case c.at < c.from:
		c.from = c.at
	case height > 0 && c.at >= c.from+height:
		c.from = c.at - height + 1
	}
	c.from = max(0, min(c.from, count-height))
}

// moveTo follows the cursor's row to its new index. If at is negative the row has disappeared, and
// the cursor stays.
func (c *cursor) moveTo(at int) {
	if at >= 0 {
		c.from += at - c.at
		c.at = at
	}
}
