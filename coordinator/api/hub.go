// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/taskwaits"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// hub publishes the status of jobs to their watchers. Each watched job has one
// topic, which reads the job once for all its watchers: one view per watcher
// would starve the engine when there are a thousand. It is level-triggered: a
// topic holds only the newest reading, since queues of changes would grow with
// the slowest watcher.
type hub struct {
	engine   Engine
	images   *dispatch.Images
	waits    *taskwaits.Registry
	ageLimit engine.AgeLimit

	mu     sync.Mutex
	topics map[uint64]*topic
	// readings counts the readings, which numbers them in the order of the
	// engine's views.
	readings uint64

	closed chan struct{}
	once   sync.Once
}

// jobReading is the status of a job at one moment, as watchers get it.
type jobReading struct {
	number   uint64
	job      *volleyv1.Job
	terminal bool
	// tasksEnded comes before terminal in a job with a companion.
	tasksEnded bool
	// err is set if the job was purged or the engine has stopped. Such a reading
	// is the topic's last.
	err error
}

// topic is one watched job.
type topic struct {
	hub  *hub
	job  uint64
	stop context.CancelFunc
	// hasImage: the job runs in a container image.
	hasImage bool

	// Guarded by hub.mu.
	watchers map[*watcher]struct{}
	last     jobReading
	// published is closed and replaced with every reading.
	published chan struct{}

	// changed and ended are signals with a buffer of one: the job has changed; it
	// may have ended or been deleted.
	changed, ended chan struct{}
	// joined signals a new watcher, whose interval may be shorter.
	joined chan struct{}
}

// watcher is one subscription.
type watcher struct {
	topic    *topic
	interval time.Duration
}

func newHub(e Engine, images *dispatch.Images, waits *taskwaits.Registry, ageLimit engine.AgeLimit) *hub {
	return &hub{engine: e, images: images, waits: waits, ageLimit: ageLimit, topics: map[uint64]*topic{}, closed: make(chan struct{})}
}

func (h *hub) close() {
	h.once.Do(func() {
		close(h.closed)
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, t := range h.topics {
			t.stop()
		}
	})
}

// reset ends all watches with err. Later watchers get new topics. It does not
// block, so the engine may call it.
func (h *hub) reset(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, t := range h.topics {
		delete(h.topics, id)
		t.last = jobReading{number: t.last.number, err: err}
		close(t.published)
		t.published = make(chan struct{})
		t.stop()
	}
}

func (h *hub) release(effects []state.Effect) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.topics) == 0 {
		return
	}
	for _, e := range effects {
		switch e := e.(type) {
		case state.JobEffect:
			if t := h.topics[e.Job]; t != nil {
				wakeWaiter(t.changed)
				if e.Terminal {
					wakeWaiter(t.ended)
				}
			}
		case state.ForgetEffect:
			if t := h.topics[e.Job]; t != nil {
				wakeWaiter(t.ended)
			}
		}
	}
}

// imagesChanged has the jobs with images read again: their image_wait is not in the state.
func (h *hub) imagesChanged() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.topics {
		if t.hasImage {
			wakeWaiter(t.changed)
		}
	}
}

// waitsChanged has all jobs read again: their waits are not in the state.
func (h *hub) waitsChanged() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.topics {
		wakeWaiter(t.changed)
	}
}

func wakeWaiter(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// watch subscribes to a job and returns its current reading. Call it inside a
// view, so that no change is missed between that reading and the subscription.
func (h *hub) watch(st *state.State, j *state.Job, interval time.Duration) (*watcher, jobReading) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.topics[j.ID]
	if t == nil {
		ctx, cancel := context.WithCancel(context.Background())
		t = &topic{
			hub: h, job: j.ID, stop: cancel, hasImage: j.Spec.GetContainer() != nil, watchers: map[*watcher]struct{}{}, published: make(chan struct{}),
			changed: make(chan struct{}, 1), ended: make(chan struct{}, 1), joined: make(chan struct{}, 1),
		}
		h.topics[j.ID] = t
		select {
		case <-h.closed:
			cancel()
		default:
		}
		go t.run(ctx)
	}
	w := &watcher{topic: t, interval: interval}
	t.watchers[w] = struct{}{}
	wakeWaiter(t.joined)
	return w, h.read(st, j)
}

// read takes a reading of a job. Call it inside a view, with mu held.
func (h *hub) read(st *state.State, j *state.Job) jobReading {
	h.readings++
	return jobReading{number: h.readings, job: liveJob(st, j, h.images, h.waits, h.ageLimit.Forecast(st)), terminal: j.Terminal(), tasksEnded: j.TasksEnded()}
}

func (w *watcher) close() {
	t := w.topic
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	delete(t.watchers, w)
	if len(t.watchers) == 0 {
		t.stop()
		if t.hub.topics[t.job] == t {
			delete(t.hub.topics, t.job)
		}
	}
}

// newest returns the topic's last reading and a channel that is closed with
// the next one.
func (w *watcher) newest() (jobReading, <-chan struct{}) {
	w.topic.hub.mu.Lock()
	defer w.topic.hub.mu.Unlock()
	return w.topic.last, w.topic.published
}

// run reads the job after each change until the last watcher leaves: at once if
// it may have ended, otherwise at most once per shortest interval of its
// watchers.
func (t *topic) run(ctx context.Context) {
	defer t.stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.ended:
		case <-t.changed:
		}
		r := t.read(ctx)
		if ctx.Err() != nil {
			return
		}
		if t.publish(r); r.err != nil {
			return
		}
		if !t.waitForNextReading(ctx, time.Now()) {
			return
		}
	}
}

// waitForNextReading waits until a reading is due for some watcher, or the job
// may have ended. It returns false if ctx ends first.
func (t *topic) waitForNextReading(ctx context.Context, since time.Time) bool {
	for {
		pause := time.NewTimer(time.Until(since.Add(t.interval())))
		select {
		case <-pause.C:
			return true
		case <-t.ended:
			wakeWaiter(t.ended) // put the signal back for run
			pause.Stop()
			return true
		case <-t.joined:
			pause.Stop()
		case <-ctx.Done():
			pause.Stop()
			return false
		}
	}
}

func (t *topic) read(ctx context.Context) (r jobReading) {
	err := t.hub.engine.View(ctx, func(st *state.State) {
		j := st.Job(t.job)
		if j == nil {
			r.err = request.NotFound(st, request.RightsOf(ctx), request.FormatID(t.job))
			return
		}
		t.hub.mu.Lock()
		defer t.hub.mu.Unlock()
		r = t.hub.read(st, j)
	})
	if err != nil {
		r.err = request.ToStatus(err)
	}
	return r
}

func (t *topic) publish(r jobReading) {
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	if r.err != nil {
		// Later watchers get a new topic.
		if t.hub.topics[t.job] == t {
			delete(t.hub.topics, t.job)
		}
		r.number = t.last.number
	}
	t.last = r
	close(t.published)
	t.published = make(chan struct{})
}

func (t *topic) interval() time.Duration {
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	shortest := maxInterval
	for w := range t.watchers {
		shortest = min(shortest, w.interval)
	}
	return shortest
}
