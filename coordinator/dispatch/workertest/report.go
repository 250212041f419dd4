// SPDX-License-Identifier: Apache-2.0

package workertest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
)

// finish records the end of a task.
func (w *Worker) finish(l *core.Lease[*lease], t *core.Task, r Result) {
	result := &core.Result{
		Outcome: r.Outcome, ExitCode: r.Exit, Reason: r.Reason, Output: []byte(r.Output),
		StartedAt: time.UnixMilli(w.o.NowMS), Duration: time.Duration(cmp.Or(r.DurationUS, 1000)) * time.Microsecond,
	}
	if r.Metric != nil {
		result.Metric, result.HasMetric = *r.Metric, true
	}
	w.core.Finish(l, t, result)
}

// unlockAndReport releases mu and sends new reports and the newly ready leases
// of multi-node jobs.
func (w *Worker) unlockAndReport() {
	for _, r := range w.core.Flush() {
		w.spool = append(w.spool, r.Message())
	}
	var messages []*volleyv1.ConnectRequest
	for r := w.core.NextReport(now); r != nil; r = w.core.NextReport(now) {
		messages = append(messages, &volleyv1.ConnectRequest{Report: r.Message()})
	}
	if ready := w.multiNodeNews(); len(ready) > 0 {
		messages = append(messages, &volleyv1.ConnectRequest{GangReady: ready})
	}
	s := w.session
	w.mu.Unlock()
	for _, m := range messages {
		if s != nil {
			_ = s.send(m) // repeated in the next session
		}
	}
}

// Start runs what a lazy worker was granted.
func (w *Worker) Start() {
	w.mu.Lock()
	w.startTasks()
	w.unlockAndReport()
}

// Finish ends a task that runs, and says whether there was one.
func (w *Worker) Finish(job, index uint64, res Result) bool {
	w.mu.Lock()
	defer w.unlockAndReport()
	for _, l := range w.core.Leases() {
		i := slices.IndexFunc(l.Data.running, func(t *core.Task) bool { return t.First == index })
		if l.Data.job == job && i >= 0 {
			w.finish(l, l.Data.running[i], res)
			l.Data.running = slices.Delete(l.Data.running, i, i+1)
			return true
		}
	}
	return false
}

// Send sends an arbitrary message. Without a session it is dropped.
func (w *Worker) Send(m *volleyv1.ConnectRequest) {
	w.mu.Lock()
	s := w.session
	w.mu.Unlock()
	if s != nil {
		_ = s.send(m)
	}
}

// Bye says good-bye and waits for the end of the session, which it returns.
func (w *Worker) Bye() error {
	w.mu.Lock()
	s := w.session
	w.mu.Unlock()
	if s == nil {
		return nil
	}
	_ = s.send(&volleyv1.ConnectRequest{Bye: true})
	<-s.done
	return s.err
}

// Cut breaks the session, as a network failure would.
func (w *Worker) Cut() {
	w.mu.Lock()
	s := w.session
	w.mu.Unlock()
	if s != nil {
		s.cancel()
		<-s.done
	}
}

// Ended waits for the end of the last session and returns its reason. Before
// the first session it is nil.
func (w *Worker) Ended(ctx context.Context) error {
	w.mu.Lock()
	s := w.session
	w.mu.Unlock()
	if s == nil {
		return nil
	}
	select {
	case <-s.done:
		return s.err
	case <-ctx.Done():
		return fmt.Errorf("the session did not end: %w", ctx.Err())
	}
}

// Restart simulates a new process on the same node: it has no leases and a
// higher epoch. Spooled reports survive.
func (w *Worker) Restart() {
	w.Cut()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.o.Epoch++
	w.core = newCore()
	w.spool = slices.DeleteFunc(w.spool, func(m *volleyv1.Report) bool {
		r, _ := w.core.Restore(m) // the core has written it
		return r == nil
	})
}

// Runs says how often an index of a job was run.
func (w *Worker) Runs(job, index uint64) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.runs[fmt.Sprintf("%d:%d", job, index)]
}

// Unacknowledged is the number of reports that were not acknowledged.
func (w *Worker) Unacknowledged() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.core.Pending()
}

// Until waits for a message that satisfies ok, in this session or an earlier
// one, and returns it.
func (w *Worker) Until(ctx context.Context, ok func(*volleyv1.ConnectResponse) bool) (*volleyv1.ConnectResponse, error) {
	for seen := 0; ; {
		w.mu.Lock()
		trace, noted := w.trace, w.noted
		w.mu.Unlock()
		for ; seen < len(trace); seen++ {
			if ok(trace[seen]) {
				return trace[seen], nil
			}
		}
		select {
		case <-noted:
		case <-ctx.Done():
			return nil, fmt.Errorf("no such message among %d: %w", len(trace), ctx.Err())
		}
	}
}

// Trace returns all messages received so far.
func (w *Worker) Trace() []*volleyv1.ConnectResponse {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.trace)
}
