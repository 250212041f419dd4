// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"sync"

	"github.com/hashicorp/raft"
)

// pipeline wraps a raft.AppendPipeline so that it never blocks on unread
// responses. It also bounds messages by bytes.
//
// raft stops reading responses when one reports another leader or a log
// mismatch, and may send once more before it notices. The transport's pipeline
// has no room for that response, so the sender would block forever: a deposed
// leader would hang in raft's shutdown, or a follower would get heartbeats but
// no more records (hashicorp/raft issue 612). So responses are always consumed
// here.
type pipeline struct {
	raft.AppendPipeline
	answers chan raft.AppendFuture
	done    chan struct{}
	once    sync.Once
	ended   sync.WaitGroup
}

// newPipeline calls onResponse with each response before raft sees it.
func newPipeline(p raft.AppendPipeline, onResponse func(raft.AppendFuture)) *pipeline {
	q := &pipeline{AppendPipeline: p, answers: make(chan raft.AppendFuture), done: make(chan struct{})}
	q.ended.Go(func() { q.forwardResponses(onResponse) })
	return q
}

// forwardResponses passes responses on in order. The backlog is bounded by what
// raft sends without reading: one or two.
func (q *pipeline) forwardResponses(onResponse func(raft.AppendFuture)) {
	var waiting []raft.AppendFuture
	for {
		var out chan<- raft.AppendFuture
		var next raft.AppendFuture
		if len(waiting) > 0 {
			out, next = q.answers, waiting[0]
		}
		select {
		case f := <-q.AppendPipeline.Consumer():
			onResponse(f)
			waiting = append(waiting, f)
		case out <- next:
			waiting = waiting[1:]
		case <-q.done:
			return
		}
	}
}

// AppendEntries implements raft.AppendPipeline.
func (q *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	limitAppendSize(args)
	return q.AppendPipeline.AppendEntries(args, resp)
}

// Consumer implements raft.AppendPipeline.
func (q *pipeline) Consumer() <-chan raft.AppendFuture { return q.answers }

// Close implements raft.AppendPipeline.
func (q *pipeline) Close() error {
	q.once.Do(func() { close(q.done) })
	q.ended.Wait()
	return q.AppendPipeline.Close()
}
