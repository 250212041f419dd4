// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Waits keeps the time for which a task waits for permits out of its timeout. It is safe for concurrent use.
type Waits struct {
	// Clock is paused while the task waits for a permit, unless it holds a slot of a limit that it waits for: it
	// may then be waiting for itself, and only its timeout would end that.
	Clock clock.Pausable

	mu       sync.Mutex
	limits   []limitWaits // with waits or slots
	asked    []*Request   // those that wait
	wroteAt  clock.Moment // see WroteSince
	pages    []openPage
	task     Stoppable // nil: not known
	paused   bool
	hasAsked bool              // since BeginProcess
	forward  func(paused bool) // nil: none
	// serving counts the requests that the proxy is answering, and servedAt is when the last ended, by Clock.
	serving  int
	servedAt time.Time
}

// limitWaits counts the permits of one limit that a task waits for, and those with slots that it holds.
type limitWaits struct {
	name          string
	waiting, held int
}

// Stoppable is a task that the worker may stop.
type Stoppable interface{ IsStopped() bool }

// SetTask names the task that waits from now on.
func (w *Waits) SetTask(t Stoppable) {
	if w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.task = t
	}
}

func (w *Waits) isTaskStopped() bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	task := w.task
	w.mu.Unlock()
	return task != nil && task.IsStopped()
}

// BeginProcess says that requests come from a new process from now on.
func (w *Waits) BeginProcess() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hasAsked = false
}

// HasAsked reports whether the process has asked for a permit. w may be nil.
func (w *Waits) HasAsked() bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hasAsked
}

// IsPaused reports whether Clock is. w may be nil.
func (w *Waits) IsPaused() bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.paused
}

// ForwardPauses has f repeat the pauses of Clock, for a clock in another process. nil ends that, and its pause.
func (w *Waits) ForwardPauses(f func(paused bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	paused := w.paused
	w.setPaused(false)
	w.forward = f
	w.setPaused(paused)
}

// NoteSlots counts the slots of p, which may be nil, as held by the task until end is called.
func (w *Waits) NoteSlots(p *Reservation) (end func()) {
	if p == nil || p.block.slot == nil {
		return func() {}
	}
	var uses []*volleyv1.LimitUse
	for i, u := range p.block.slot.limits {
		if i < len(p.Tokens()) && p.Tokens()[i] != 0 {
			uses = append(uses, u)
		}
	}
	held := &Request{Limits: uses}
	w.addCounts(held, 0, 1)
	return func() { w.addCounts(held, 0, -1) }
}

// AwaitedPause returns the pause that the task waits for. It is nil if any request waits for something else, since the
// task then still gets on. w may be nil.
func (w *Waits) AwaitedPause(pauses *Pauses) *volleyv1.Pause {
	if w == nil || pauses == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.asked) == 0 || slices.ContainsFunc(w.asked, func(r *Request) bool { return pauses.ofRequest(r) == nil }) {
		return nil
	}
	return pauses.ofRequest(w.asked[0])
}

// WroteSince reports whether the task has sent a request since then that may not be repeated, such as a POST.
func (w *Waits) WroteSince(then clock.Moment) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wroteAt >= then
}

func (w *Waits) noteWrite() {
	if w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.wroteAt = clock.Now()
	}
}

// LastServedAt returns when the proxy was last busy with a request of the task, by Clock; zero: never. w may be nil.
func (w *Waits) LastServedAt() time.Time {
	if w == nil {
		return time.Time{}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.serving > 0 {
		return w.Clock.Now()
	}
	return w.servedAt
}

// noteServing counts a request to the proxy until end is called.
func (w *Waits) noteServing() (end func()) {
	if w == nil {
		return func() {}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.serving++
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.serving--
		w.servedAt = w.Clock.Now()
	}
}

// noteOpenPage lists p until end is called.
func (w *Waits) noteOpenPage(p openPage) (end func()) {
	if w == nil {
		return func() {}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pages = append(w.pages, p)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		at := slices.Index(w.pages, p)
		w.pages = slices.Delete(w.pages, at, at+1)
	}
}

func (w *Waits) listOpenPages() []openPage {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.pages)
}

// noteWait counts a wait for the limits until end is called.
func (w *Waits) noteWait(uses ...*volleyv1.LimitUse) (end func()) {
	return w.noteRequest(Request{Limits: uses})
}

// noteRequest is noteWait for a permit.
func (w *Waits) noteRequest(r Request) (end func()) {
	w.addCounts(&r, 1, 0)
	return func() { w.addCounts(&r, -1, 0) }
}

func (w *Waits) addCounts(r *Request, waiting, held int) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case len(r.Limits) == 0:
	case waiting > 0:
		w.asked = append(w.asked, r)
		w.hasAsked = true
	case waiting < 0:
		at := slices.Index(w.asked, r)
		w.asked = slices.Delete(w.asked, at, at+1)
	}
	for _, u := range r.Limits {
		i := slices.IndexFunc(w.limits, func(l limitWaits) bool { return l.name == u.GetName() })
		if i < 0 {
			i, w.limits = len(w.limits), append(w.limits, limitWaits{name: u.GetName()})
		}
		w.limits[i].waiting += waiting
		w.limits[i].held += held
	}
	w.limits = slices.DeleteFunc(w.limits, func(l limitWaits) bool { return l.waiting+l.held == 0 })
	w.setPaused(slices.ContainsFunc(w.limits, func(l limitWaits) bool { return l.waiting > 0 }) &&
		!slices.ContainsFunc(w.limits, func(l limitWaits) bool { return l.waiting > 0 && l.held > 0 }))
}

func (w *Waits) setPaused(paused bool) {
	if paused != w.paused && w.forward != nil {
		w.forward(paused)
	}
	w.paused = paused
	w.Clock.SetPaused(paused)
}
