// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"
	"sync"
)

// View is what a client is shown of a job.
type View struct {
	// Key is the one that the job was submitted with.
	Key string
	Job string
	// Size is the number of tasks, of which so many have come to an end.
	Size, Succeeded, Failed uint64
	// Ended: the state of the job is SUCCEEDED or FAILED.
	Ended     bool
	Cancelled bool
}

type kind uint8

const (
	submit kind = iota
	get
	cancel
	rerun
	rerunFailed
	list
)

// Recorder keeps a history.
type Recorder struct {
	mu    sync.Mutex
	clock int64
	calls []*Call
}

// New makes an empty history.
func New() *Recorder { return &Recorder{} }

// Call is one call of a client. One of its methods says how it has ended, at
// most once.
type Call struct {
	of     *Recorder
	client int
	kind   kind
	key    string
	size   uint64

	begin, end int64 // end 0: not known
	refused    bool
	found      bool
	view       View
	// views of a list; all: there are no others.
	views []View
	all   bool
}

func (r *Recorder) begin(c *Call) *Call {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clock++
	c.of, c.begin = r, r.clock
	r.calls = append(r.calls, c)
	return c
}

func (c *Call) finish(f func()) {
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if c.end != 0 {
		panic(fmt.Sprintf("history: a call of client %d for key %q has ended twice", c.client, c.key))
	}
	c.of.clock++
	c.end = c.of.clock
	f()
}

// Submit begins the submit of a job with a number of tasks.
func (r *Recorder) Submit(client int, key string, size uint64) *Call {
	return r.begin(&Call{client: client, kind: submit, key: key, size: size})
}

// Get begins a query for one job.
func (r *Recorder) Get(client int, key string) *Call {
	return r.begin(&Call{client: client, kind: get, key: key})
}

// Cancel begins the cancellation, or the termination, of a whole job.
func (r *Recorder) Cancel(client int, key string) *Call {
	return r.begin(&Call{client: client, kind: cancel, key: key})
}

// Rerun begins a rerun of all tasks, or of those that have failed.
func (r *Recorder) Rerun(client int, key string, failedOnly bool) *Call {
	k := rerun
	if failedOnly {
		k = rerunFailed
	}
	return r.begin(&Call{client: client, kind: k, key: key})
}

// List begins a listing of jobs.
func (r *Recorder) List(client int) *Call {
	return r.begin(&Call{client: client, kind: list})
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

// Len is the number of calls so far.
func (r *Recorder) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.calls)
}
