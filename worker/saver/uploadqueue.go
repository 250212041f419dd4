// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// uploadQueue orders the checkpoint uploads of this worker's tasks. They run in parallel, unless the
// machine is about to be shut down and the time is too short for all. Then they run one by one, first the
// one that saves most work per byte: with a share of the bandwidth each, most would be unfinished at the
// end.
type uploadQueue struct {
	forecast   func() storeForecast
	mu         sync.Mutex
	list       []*queuedUpload
	overloaded bool
}

// storeForecast is what remains to be uploaded before the machine is shut down.
type storeForecast struct {
	left time.Duration // until the shutdown
	rate float64       // bytes a second; 0: not known
	// unsent is how many bytes each task has to send.
	unsent map[*Saver]int64
}

type queuedUpload struct {
	saver      *Saver
	workAtRisk time.Duration // how long the task has worked since its last checkpoint
	unsent     int64         // bytes left when the upload last began or resumed
	since      time.Time     // when it began or resumed; zero: it waits
	wake       chan struct{}
	stop       context.CancelCauseFunc
}

const (
	// smallUpload is the size up to which a checkpoint never waits: it takes hardly any
	// bandwidth.
	smallUpload = minMeasuredBytes
	// storeMargin is kept in reserve from the remaining time: the speed varies, and the task has to be
	// handed back.
	storeMargin = 5 * time.Second
)

// errUploadPreempted interrupts an upload when another one goes first. What was sent stays in the
// store and is not sent again.
var errUploadPreempted = errors.New("another task saves more work")

// run calls save when it is the turn of the task, and again after another upload has preempted it.
func (q *uploadQueue) run(ctx context.Context, u *queuedUpload, save func(context.Context) (*checkpointv1.Commit, error)) (*checkpointv1.Commit, error) {
	u.wake = make(chan struct{}, 1)
	q.update(func() { q.list = append(q.list, u) })
	defer q.update(func() { q.list = slices.DeleteFunc(q.list, func(o *queuedUpload) bool { return o == u }) })
	for {
		select {
		case <-u.wake:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		uploadCtx, stop := context.WithCancelCause(ctx)
		q.mu.Lock()
		if u.stop = stop; u.since.IsZero() { // preempted before it has begun
			stop(errUploadPreempted)
		}
		q.mu.Unlock()
		c, err := save(uploadCtx)
		preempted := err != nil && ctx.Err() == nil && errors.Is(context.Cause(uploadCtx), errUploadPreempted)
		stop(nil)
		if !preempted {
			return c, err
		}
	}
}

// update changes the list and then decides which uploads go on and which wait.
func (q *uploadQueue) update(change func()) {
	f := q.forecast()
	q.mu.Lock()
	defer q.mu.Unlock()
	change()
	now, budget := time.Now(), int64(f.rate*(f.left-storeMargin).Seconds())
	all, first := int64(0), (*queuedUpload)(nil)
	// One that cannot be stored in time any more comes last.
	better := func(a, b *queuedUpload) bool {
		x, y := a.remaining(now, f.rate), b.remaining(now, f.rate)
		if (x <= budget) != (y <= budget) {
			return x <= budget
		}
		return a.workAtRisk.Seconds()*float64(y) > b.workAtRisk.Seconds()*float64(x)
	}
	for _, u := range q.list {
		delete(f.unsent, u.saver)
		all += u.remaining(now, f.rate)
		if first == nil || better(u, first) {
			first = u
		}
	}
	for _, n := range f.unsent {
		all += n
	}
	q.overloaded = f.rate > 0 && all > budget
	for _, u := range q.list {
		switch mayRun := !q.overloaded || u == first || u.unsent <= smallUpload; {
		case mayRun && u.since.IsZero():
			u.since = now
			select {
			case u.wake <- struct{}{}:
			default: // the last wake-up has not been taken yet
			}
		case !mayRun && !u.since.IsZero():
			u.unsent, u.since = u.remaining(now, f.rate), time.Time{}
			if u.stop != nil {
				u.stop(errUploadPreempted)
			}
		}
	}
}

// remaining is how many bytes are still to send, if the upload had all the bandwidth since it
// began.
func (u *queuedUpload) remaining(now time.Time, rate float64) int64 {
	if u.since.IsZero() {
		return u.unsent
	}
	return max(1, u.unsent-int64(rate*now.Sub(u.since).Seconds()))
}

// isOverloaded says whether the time is too short for all uploads: then nothing should be sent
// that can wait.
func (q *uploadQueue) isOverloaded() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.overloaded && len(q.list) > 0
}
