// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// CallTimes is what the requests of a job have done in some interval. The times are sums over all requests.
type CallTimes struct {
	// Waiting is the time in which they waited for permits, and Calling that from the use of a permit to its release.
	Waiting, Calling time.Duration
	// Calls is how many have ended.
	Calls uint64
}

// callMeter measures the CallTimes of each job. Its zero value is ready, and safe for concurrent use.
type callMeter struct {
	mu    sync.Mutex
	byJob map[uint64]*openCalls
}

// openCalls are the requests of a job that wait or are in flight.
type openCalls struct {
	waiting, calling int
	// times is counted up to countedUntil.
	times        CallTimes
	countedUntil clock.Moment
}

func (o *openCalls) countUntil(now clock.Moment) {
	elapsed := max(now.Sub(o.countedUntil), 0)
	o.times.Waiting += time.Duration(o.waiting) * elapsed
	o.times.Calling += time.Duration(o.calling) * elapsed
	o.countedUntil = max(now, o.countedUntil)
}

func (m *callMeter) change(job uint64, now clock.Moment, apply func(*openCalls)) {
	if job == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	open := m.byJob[job]
	if open == nil {
		if m.byJob == nil {
			m.byJob = map[uint64]*openCalls{}
		}
		open = &openCalls{countedUntil: now}
		m.byJob[job] = open
	}
	open.countUntil(now)
	apply(open)
}

func (m *callMeter) beginWait(job uint64, now clock.Moment) {
	m.change(job, now, func(o *openCalls) { o.waiting++ })
}

// endWait takes back the part of the wait that even an idle limit would have caused.
func (m *callMeter) endWait(job uint64, now clock.Moment, unavoidable time.Duration) {
	m.change(job, now, func(o *openCalls) {
		o.waiting--
		o.times.Waiting -= unavoidable
	})
}

func (m *callMeter) beginCall(job uint64, now clock.Moment) {
	m.change(job, now, func(o *openCalls) { o.calling++ })
}

func (m *callMeter) endCall(job uint64, now clock.Moment) {
	m.change(job, now, func(o *openCalls) {
		o.calling--
		o.times.Calls++
	})
}

// take returns the times since the last call, for the jobs that had requests.
func (m *callMeter) take(now clock.Moment) map[uint64]CallTimes {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.byJob) == 0 {
		return nil
	}
	all := make(map[uint64]CallTimes, len(m.byJob))
	for job, open := range m.byJob {
		open.countUntil(now)
		open.times.Waiting = max(open.times.Waiting, 0) // a wait that was taken back may have begun before the last call
		all[job] = open.times
		open.times = CallTimes{}
		if open.waiting+open.calling == 0 {
			delete(m.byJob, job)
		}
	}
	return all
}
