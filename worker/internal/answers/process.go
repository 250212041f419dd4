// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"context"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

const (
	// settleTime is how long a program has to record its last answer before it is stopped, and then to exit before
	// its requests are let through again.
	settleTime = time.Second
	// A request whose client has left goes on for maxAbandoned. If its answer is only remembered, that is of use only
	// after a crash, which shows within crashDelay.
	maxAbandoned = 10 * time.Minute
	crashDelay   = time.Second
	checkEvery   = 20 * time.Millisecond
)

// process has the calls of one process of a task. It is safe for concurrent use.
type process struct {
	Program
	ctx  context.Context // ends when its answers are no longer awaited
	stop context.CancelFunc
	gets getHistory

	mu         sync.Mutex
	underWay   map[*Call]bool
	lastAnswer time.Time
	hasWritten bool
	hasEnded   bool
	// Of a hold; nil: there is none. settled is closed when the process may be stopped, and reopened when the hold is over.
	settled, reopened chan struct{}
}

func newProcess(program Program) *process {
	ctx, stop := context.WithCancel(context.Background())
	return &process{Program: program, ctx: ctx, stop: stop, underWay: map[*Call]bool{}}
}

func (p *process) admitCall(c *Call) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.reopened != nil && c.client.Err() == nil {
		reopened := p.reopened
		p.mu.Unlock()
		select {
		case <-reopened:
		case <-c.client.Done():
		}
		p.mu.Lock()
	}
	if p.hasEnded || c.client.Err() != nil {
		return context.Canceled
	}
	p.hasWritten = p.hasWritten || c.request.Kind == Write
	if c.request.Kind != Other {
		p.underWay[c] = true
	}
	return nil
}

func (p *process) endTry(c *Call) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.underWay[c] {
		delete(p.underWay, c)
		p.lastAnswer = time.Now()
	}
	if c.client.Err() != nil {
		c.cancel()
	}
}

// noteClientLeft cancels a call, unless its answer is under way and is metered or may be of use.
func (p *process) noteClientLeft(c *Call) {
	defer c.cancel()
	p.mu.Lock()
	isUnderWay := p.underWay[c]
	p.mu.Unlock()
	if isUnderWay && c.IsMetered() {
		p.awaitCall(c, maxAbandoned)
		return
	}
	if !isUnderWay || c.source == nil {
		return
	}
	p.awaitCall(c, crashDelay)
	p.mu.Lock()
	isOfUse := c.request.Keeping != nil || (p.hasEnded && c.request.Kind != Get)
	p.mu.Unlock()
	if isOfUse {
		p.awaitCall(c, maxAbandoned)
	}
}

func (p *process) awaitCall(c *Call, patience time.Duration) {
	select {
	case <-c.done:
	case <-p.ctx.Done():
	case <-time.After(patience):
	}
}

// awaitAbandoned lets a client that has timed out and asks again wait for its first request. If it gives up once
// more, that request may hang, and is cancelled.
func (p *process) awaitAbandoned(c *Call) {
	first := p.findAbandoned(c.digest)
	if first == nil || c.request.Keeping == nil {
		return
	}
	select {
	case <-first.done:
	case <-c.client.Done():
		first.cancel()
	}
}

func (p *process) findAbandoned(request Digest) *Call {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.underWay {
		if c.digest == request && c.client.Err() != nil {
			return c
		}
	}
	return nil
}

func (p *process) hasSentWrite() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hasWritten
}

// holdRequests is Keeper.Hold.
func (p *process) holdRequests() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.settled != nil || p.isQuietFor(settleTime) {
		return p.settled
	}
	p.settled = make(chan struct{})
	p.reopened = make(chan struct{})
	go func() {
		p.awaitQuiet(settleTime)
		close(p.settled)
		_ = clock.Sleep(p.ctx, settleTime)
		p.mu.Lock()
		defer p.mu.Unlock()
		close(p.reopened)
		p.settled = nil
		p.reopened = nil
	}()
	return p.settled
}

// isQuietFor is called under mu.
func (p *process) isQuietFor(d time.Duration) bool {
	return len(p.underWay) == 0 && (p.hasEnded || time.Since(p.lastAnswer) >= d)
}

// awaitQuiet blocks until no answer has been under way for d, but no longer than the program's patience.
func (p *process) awaitQuiet(d time.Duration) {
	ctx, cancel := context.WithTimeout(p.ctx, p.Patience)
	defer cancel()
	for ctx.Err() == nil {
		p.mu.Lock()
		isQuiet := p.isQuietFor(d)
		p.mu.Unlock()
		if isQuiet {
			return
		}
		_ = clock.Sleep(ctx, checkEvery)
	}
}

// awaitLastAnswers is Keeper.EndProcess.
func (p *process) awaitLastAnswers() {
	defer p.stop()
	p.mu.Lock()
	p.hasEnded = true
	settled := p.settled
	p.mu.Unlock()
	if settled != nil { // the patience is not given twice
		<-settled
		return
	}
	p.awaitQuiet(0)
}
