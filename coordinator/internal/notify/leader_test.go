// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal/journaltest"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/health"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// leader is an engine and its notifier in virtual time. A receiver's command is its name.
type leader struct {
	*testing.T
	*engine.Engine
	service Service
	disk    journaltest.Disk
	stop    func()

	// answer is the receivers' reply; nil: they accept. afterStep is called before and after the notifier journals.
	answer    func(ctx context.Context, receiver string, try int) error
	afterStep func(context.Context)
	// silences has Job.silence by job. It is set before the first submit.
	silences map[uint64]*volleyv1.Silence

	mu     sync.Mutex
	tries  map[string][]*volleyv1.Notification
	limits []*volleyv1.LimitInfo
	nodes  []health.Node
}

func withLeader(t *testing.T, test func(*leader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &leader{T: t, tries: map[string][]*volleyv1.Notification{}, stop: func() {}}
		l.restart()
		defer func() { l.stop() }()
		test(l)
	})
}

func (l *leader) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *leader) restart() {
	l.stop()
	memory, err := journaltest.NewMemory(journaltest.MemoryConfig{Disk: &l.disk})
	l.must(err)
	n := New(Config{
		Engine: l, Send: l.send, ReadHealth: l.readHealth, AwsBodies: everyThirdTask,
		UnusualSilence: func(_ *state.State, j *state.Job) *volleyv1.Silence { return l.silences[j.ID] },
		ExplainJob: func(context.Context, *volleyv1.ExplainJobRequest) (*volleyv1.ExplainJobResponse, error) {
			return &volleyv1.ExplainJobResponse{Reason: "no worker at " + time.Now().String()}, nil // never twice the same
		},
		ReadTail: func(ctx context.Context, _ string, _ volleyv1.LogStream) []byte { <-ctx.Done(); return nil },
	})
	l.service, l.Engine = Service{Notifier: n}, engine.New(engine.Config{Journal: memory, ClusterID: "test", Release: n.Release})
	ctx, cancel := context.WithCancel(l.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = l.Engine.Run(ctx) })
	l.stop = func() {
		n.Close()
		cancel()
		running.Wait()
		l.must(memory.Close())
	}
	<-l.Leads()
	l.must(l.View(ctx, n.Resume))
}

func everyThirdTask(_ context.Context, _ *volleyv1.AwsRule, events []*volleyv1.Event) ([]string, error) {
	bodies := make([]string, len(events))
	for i, e := range events {
		if e.GetIndex()%3 == 0 {
			bodies[i] = "{}"
		}
	}
	return bodies, nil
}

func (l *leader) DoAll(ctx context.Context, commands []engine.Command) []engine.Outcome {
	if len(commands) > 0 && l.afterStep != nil {
		l.afterStep(ctx)
		defer l.afterStep(ctx)
	}
	return l.Engine.DoAll(ctx, commands)
}

// readHealth takes every queue with a job to be blocked, since no worker runs.
func (l *leader) readHealth(ctx context.Context) (*health.Facts, time.Duration, error) {
	l.mu.Lock()
	f := &health.Facts{Now: time.Now(), Limits: l.limits, Nodes: l.nodes, BlockedQueues: map[string]uint64{}}
	l.mu.Unlock()
	return f, 0, l.View(ctx, func(st *state.State) {
		for _, class := range st.Classes() {
			f.BlockedQueues[class.Key.Queue] = class.Jobs()[0]
		}
	})
}

func (l *leader) send(ctx context.Context, c *volleyv1.Channel, m *volleyv1.Notification) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	name := c.GetCommand().GetRun()
	l.mu.Lock()
	l.tries[name] = append(l.tries[name], m)
	try := len(l.tries[name])
	l.mu.Unlock()
	if l.answer == nil {
		return nil
	}
	return l.answer(ctx, name, try)
}

func newReceiver(name string, on ...string) *volleyv1.Receiver {
	command := &volleyv1.Channel_Command{Command: &volleyv1.CommandChannel{Run: name}}
	return &volleyv1.Receiver{Name: name, On: on, Channel: &volleyv1.Channel{Kind: command, Format: "cloudevents"}}
}

func (l *leader) putReceiver(r *volleyv1.Receiver) {
	_, err := l.service.PutReceiver(l.Context(), &volleyv1.PutReceiverRequest{Receiver: r})
	l.must(err)
}

func (l *leader) apply(e *journalv1.Entry) state.Result {
	l.Helper()
	r, err := l.Do(l.Context(), e)
	l.must(err)
	return r
}

func (l *leader) submit(size uint64, asks ...*volleyv1.Notify) uint64 {
	spec := &volleyv1.JobSpec{Name: "a", Queue: "default", Run: "true", Notify: asks}
	return l.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: size, Array: size > 1}}}).Job
}

// cancel ends a job. For one of its tasks that is a failure.
func (l *leader) cancel(job uint64, task *uint64) {
	l.apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: job, Index: task, Reason: "enough"}}})
}

func (l *leader) triesOf(receiver string) []*volleyv1.Notification {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.tries[receiver])
}

func (l *leader) wantSubjects(receiver string, want ...string) {
	l.Helper()
	var got []string
	for _, m := range l.triesOf(receiver) {
		got = append(got, m.GetSubject())
	}
	if diff := cmp.Diff(want, got); diff != "" {
		l.Fatalf("tries of %s (-want +got):\n%s", receiver, diff)
	}
}

// restoredOutbox returns an outbox as a snapshot brings it back.
func (l *leader) restoredOutbox(receiver string) *state.Outbox {
	synctest.Wait()
	var frozen *state.Frozen
	var snapshot bytes.Buffer
	l.must(l.View(l.Context(), func(st *state.State) { frozen = st.Freeze() }))
	l.must(frozen.Write(&snapshot))
	st, err := state.Read(&snapshot)
	l.must(err)
	return st.Outboxes().Get(receiver)
}
