// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"testing"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestSettle: who follows what has ended is waited for, others are not, and
// nobody for longer than the context lasts.
func TestSettle(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.submit(array("a", 2))
	asked, say := make(chan struct{}, 8), make(chan struct{})
	w := c.Worker(workertest.Options{NodeID: "n", Run: dispatchtest.Hold, Log: func(r *volleyv1.LogRequest, send func(*volleyv1.LogChunk)) {
		if r.GetJob() == 0 {
			return // credit or cancel
		}
		asked <- struct{}{}
		<-say
		send(&volleyv1.LogChunk{Data: []byte("the end"), End: true})
	}})
	c.running("a", 2)
	answer := make(chan error, 1)
	go func() {
		got, err := c.logs(&volleyv1.ReadLogsRequest{JobId: "a:1", Follow: true, Streams: []volleyv1.LogStream{stdout}})
		if err == nil && got[stdout] != "the end" {
			t.Errorf("read %v", got)
		}
		answer <- err
	}()
	<-asked
	c.api.Watches.AwaitFollowers(c.Ctx) // the task runs: nobody waits for its follower
	w.Finish(1, 1, workertest.Result{})
	c.Until("the task has ended", func(st *state.State) bool { return st.Job(1).Counts().GetSucceeded() == 1 })
	over, cancel := context.WithCancel(c.Ctx)
	cancel()
	c.api.Watches.AwaitFollowers(over)
	settled := make(chan struct{})
	go func() {
		c.api.Watches.AwaitFollowers(c.Ctx)
		close(settled)
	}()
	select {
	case <-settled:
		t.Error("the follower of a task that has ended was not waited for")
	case say <- struct{}{}:
	}
	if err := <-answer; err != nil {
		t.Error(err)
	}
	<-settled
	if open, _ := c.api.Watches.followers.list(); len(open) > 0 {
		t.Errorf("%d calls were not forgotten", len(open))
	}
}
