// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxHistoryQueues = 100
	historySteps     = 180
)

// historyStepsMS are the resolutions that are kept. They reach back 15 minutes, 3 hours and a day.
var historyStepsMS = [...]int64{5_000, 60_000, 480_000}

type queueLoad struct{ runnable, running uint64 }

type queuePast struct {
	latest queueLoad
	busyAt int64 // when it last had jobs, in Unix milliseconds
	// peaks has a ring for each resolution, indexed by the steps since 1970.
	peaks [len(historyStepsMS)][historySteps]queueLoad
}

// queueHistory remembers how many tasks the queues have had. It is a driver that looks at the state a second
// after a change, so that an idle leader does nothing.
type queueHistory struct {
	engine      Engine
	isSampleDue atomic.Bool

	mu              sync.Mutex
	queues          map[string]*queuePast
	firstAt, lastAt int64 // of the samples, in Unix milliseconds
}

func (h *queueHistory) Resume(st *state.State) {
	h.recordSample(time.Now().UnixMilli(), st.JobIndex().Queues())
}

func (h *queueHistory) Release(*state.State, []state.Effect) {
	if h.isSampleDue.CompareAndSwap(false, true) {
		time.AfterFunc(time.Second, func() {
			h.isSampleDue.Store(false)
			_ = h.engine.View(context.Background(), h.Resume) // the next change or reader takes another
		})
	}
}

func (h *queueHistory) Reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.queues = nil
}

func (h *queueHistory) Close() {}

func (h *queueHistory) recordSample(now int64, counts map[string]state.QueueCounts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.queues == nil {
		h.queues, h.firstAt, h.lastAt = map[string]*queuePast{}, now, now
	}
	now = max(now, h.lastAt) // the clock may be set back
	for name := range counts {
		if h.queues[name] == nil && len(h.queues) < maxHistoryQueues {
			h.queues[name] = &queuePast{}
		}
	}
	for name, q := range h.queues {
		n := counts[name]
		load := queueLoad{n.Runnable + n.Starting, n.Running} // a worker may hold far more tasks than it runs
		for i, stepMS := range historyStepsMS {
			for step := max(h.lastAt/stepMS, now/stepMS-historySteps) + 1; step <= now/stepMS; step++ {
				q.peaks[i][step%historySteps] = q.latest
			}
			peak := &q.peaks[i][now/stepMS%historySteps]
			*peak = queueLoad{max(peak.runnable, load.runnable), max(peak.running, load.running)}
		}
		if n.Jobs > 0 || q.latest != (queueLoad{}) {
			q.busyAt = now
		} else if now-q.busyAt > slices.Max(historyStepsMS[:])*historySteps {
			delete(h.queues, name)
		}
		q.latest = load
	}
	h.lastAt = now
}

// listSamples returns the past of the queues that have had jobs within spanMS before the last sample.
func (h *queueHistory) listSamples(spanMS int64) map[string][]*volleyv1.QueueSample {
	h.mu.Lock()
	defer h.mu.Unlock()
	from, level := max(h.lastAt-spanMS, h.firstAt), 0
	for level < len(historyStepsMS)-1 && historyStepsMS[level]*historySteps < h.lastAt-from {
		level++
	}
	stepMS, all := historyStepsMS[level], map[string][]*volleyv1.QueueSample{}
	for name, q := range h.queues {
		if q.busyAt < from {
			continue
		}
		for step := max(from/stepMS, h.lastAt/stepMS-historySteps+1); step <= h.lastAt/stepMS; step++ {
			peak := q.peaks[level][step%historySteps]
			all[name] = append(all[name], &volleyv1.QueueSample{Time: min((step+1)*stepMS, h.lastAt), Runnable: peak.runnable, Running: peak.running})
		}
		all[name] = append(all[name], &volleyv1.QueueSample{Time: h.lastAt, Runnable: q.latest.runnable, Running: q.latest.running})
	}
	return all
}
