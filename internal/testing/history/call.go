// SPDX-License-Identifier: Apache-2.0

package history

import "fmt"

// Call is one call of a client. One of its methods says how it has ended, at
// most once.
type Call struct {
	recorder *Recorder
	client   int
	kind     kind
	key      string
	size     uint64

	begin, end int64 // end 0: not known
	refused    bool
	found      bool
	view       View
	// views of a list; all: there are no others.
	views []View
	all   bool
}

func (c *Call) finish(f func()) {
	c.recorder.mu.Lock()
	defer c.recorder.mu.Unlock()
	if c.end != 0 {
		panic(fmt.Sprintf("history: a call of client %d for key %q has ended twice", c.client, c.key))
	}
	c.recorder.clock++
	c.end = c.recorder.clock
	f()
}

// Submitted: the submit is acknowledged.
func (c *Call) Submitted(job string) {
	c.finish(func() { c.found, c.view = true, View{Key: c.key, Job: job, Size: c.size} })
}

// Done: the cancellation or the rerun is acknowledged.
func (c *Call) Done() { c.finish(func() {}) }

// Found answers a Get.
func (c *Call) Found(v View) { c.finish(func() { c.found, c.view = true, v }) }

// NotFound answers a Get, a Cancel or a Rerun: there is no such job.
func (c *Call) NotFound() {
	c.finish(func() { c.refused = c.kind != get })
}

// Listed answers a List. All: there are no other jobs than these.
func (c *Call) Listed(views []View, all bool) {
	c.finish(func() { c.views, c.all = views, all })
}

// Refused: it has certainly done nothing and will not.
func (c *Call) Refused() { c.finish(func() { c.refused = true }) }
