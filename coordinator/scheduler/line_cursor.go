// SPDX-License-Identifier: Apache-2.0

package scheduler

import "github.com/volley-batch/volley/coordinator/state"

// lineCursor goes through a line while grants reorder it. A grant only moves its owner and its group back,
// so everybody before the cursor stays there, and whoever is moved is met again.
type lineCursor struct {
	s    *state.State
	line *state.Line
	// groupAt and userAt are its position. group was at groupAt when userAt was set.
	groupAt, userAt int
	group           *state.LineGroup
	// resorts is the State.LineResorts that the position is valid for.
	resorts uint64
}

// current returns the contender at the cursor; nil: the line has ended.
func (c *lineCursor) current() *state.Contender {
	if c.resorts != c.s.LineResorts() {
		*c = lineCursor{s: c.s, line: c.line, resorts: c.s.LineResorts()}
	}
	for groups := c.line.Groups(); c.groupAt < len(groups); c.groupAt++ {
		if groups[c.groupAt] != c.group {
			c.group, c.userAt = groups[c.groupAt], 0
		}
		if users := c.group.Contenders(); c.userAt < len(users) {
			return users[c.userAt]
		}
	}
	return nil
}

// advance passes the current contender.
func (c *lineCursor) advance() { c.userAt++ }

// finish passes all that are left.
func (c *lineCursor) finish() { c.groupAt = len(c.line.Groups()) }

// followers returns who comes after the current contender in its group, and the first of the next group.
// Each may be nil.
func (c *lineCursor) followers() (inGroup, nextGroup *state.Contender) {
	if users := c.group.Contenders(); c.userAt+1 < len(users) {
		inGroup = users[c.userAt+1]
	}
	if groups := c.line.Groups(); c.groupAt+1 < len(groups) {
		nextGroup = groups[c.groupAt+1].Contenders()[0]
	}
	return inGroup, nextGroup
}
