// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxWaiting bounds what one connection can ask for at a time.
	maxWaiting = 1024
	// maxPast is how many ended permits are remembered, for reports that come after the release.
	maxPast = 1024
)

// LineServer serves one connection by which a task takes permits. Everything taken by it
// ends with it.
type LineServer struct {
	who   Requester
	write func([]byte) bool
	ctx   context.Context
	stop  context.CancelFunc
	wg    sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	waiting int
	last    uint64 // number of the newest permit
	given   map[uint64]*heldPermit
	past    []uint64 // numbers in given that are over, in a ring
	next    int      // in past
}

// heldPermit is a permit that was given, or has been.
type heldPermit struct {
	permit  Permit // nil: it is over
	was     Permit
	uses    []*volleyv1.LimitUse
	over    chan struct{}
	settled bool // what it has really cost was said
}

// NewLineServer writes answers, each one line, by write, which several goroutines call and
// which answers with false when there is nobody to read them.
func NewLineServer(who Requester, write func(line []byte) bool) *LineServer {
	l := &LineServer{who: who, write: write, given: make(map[uint64]*heldPermit)}
	l.ctx, l.stop = context.WithCancel(context.Background())
	return l
}

// LineResponse to a line. Only acquire has one when all is well.
type LineResponse struct {
	ID     json.RawMessage `json:"id,omitempty"`
	Permit uint64          `json:"permit,omitempty"`
	// For how long it can be used, in milliseconds; 0: not known.
	GoodMs float64 `json:"good_ms,omitempty"`
	// Of the slots that come with it, by limit.
	Tokens map[string]uint64 `json:"tokens,omitempty"`
	// A permit whose slots are lost.
	Lost  uint64 `json:"lost,omitempty"`
	Error string `json:"error,omitempty"`
}

func (l *LineServer) writeAnswer(a *LineResponse) bool {
	b, err := json.Marshal(a)
	return err == nil && l.write(append(b, '\n'))
}

// Serve does what a line says, and reports whether to read on. It does not wait for
// permits: their answers come in the order in which they are there.
func (l *LineServer) Serve(text []byte) bool {
	req, err := parseLine(text, time.Now())
	switch {
	case err != nil:
	case req.acquire != nil:
		err = l.acquire(req)
	case req.report != nil:
		err = l.report(req.report)
	default:
		err = l.release(req.release)
	}
	return err == nil || l.writeAnswer(&LineResponse{ID: req.id, Error: err.Error()})
}

func (l *LineServer) acquire(req lineRequest) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting == maxWaiting {
		return fmt.Errorf("acquire: %d requests of this connection wait already", maxWaiting)
	}
	l.waiting++
	l.wg.Go(func() {
		p, err := l.who.takeAndUse(l.ctx, req.acquire)
		l.mu.Lock()
		l.waiting--
		l.mu.Unlock()
		switch {
		case err == nil:
			l.sendPermit(p, req)
		case l.ctx.Err() == nil:
			l.writeAnswer(&LineResponse{ID: req.id, Error: err.Error()})
		}
	})
	return nil
}

// sendPermit tells of a permit, and when its slots are lost.
func (l *LineServer) sendPermit(p Permit, req lineRequest) {
	a := &LineResponse{ID: req.id}
	if t, ok := p.(expiringPermit); ok {
		a.GoodMs = float64(t.Remaining().Microseconds()) / 1000
	}
	for i, token := range p.Tokens() {
		if token == 0 {
			continue
		}
		if a.Tokens == nil {
			a.Tokens = make(map[string]uint64)
		}
		a.Tokens[req.acquire[i].GetName()] = token
	}
	g := &heldPermit{permit: p, was: p, uses: req.acquire, over: make(chan struct{})}
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		p.Release()
		return
	}
	l.last++
	a.Permit = l.last
	l.given[a.Permit] = g
	l.mu.Unlock()
	if a.Tokens == nil {
		l.endPermit(a.Permit) // it was for one use
	}
	if !l.writeAnswer(a) || a.Tokens == nil || p.Lost() == nil {
		return
	}
	select {
	case <-p.Lost():
		l.writeAnswer(&LineResponse{ID: req.id, Lost: a.Permit})
	case <-g.over:
	}
}

// endPermit releases a permit, and remembers it among the last maxPast.
func (l *LineServer) endPermit(n uint64) {
	l.mu.Lock()
	g := l.given[n]
	if g == nil || g.permit == nil {
		l.mu.Unlock()
		return
	}
	p := g.permit
	g.permit = nil
	close(g.over)
	if len(l.past) < maxPast {
		l.past = append(l.past, n)
	} else {
		delete(l.given, l.past[l.next])
		l.past[l.next] = n
		l.next = (l.next + 1) % maxPast
	}
	l.mu.Unlock()
	p.Release()
}

func (l *LineServer) release(n uint64) error {
	l.mu.Lock()
	known := n <= l.last
	l.mu.Unlock()
	if !known {
		return fmt.Errorf("release: this connection has no permit %d", n)
	}
	l.endPermit(n)
	return nil
}

func (l *LineServer) report(r *permitReport) error {
	if l.who.Taker == nil {
		return errNoLimits
	}
	if r.limit != "" {
		l.who.sendSignal(r.limit, r.signal)
		return nil
	}
	l.mu.Lock()
	g := l.given[r.permit]
	again := g != nil && g.settled && r.used != nil
	refund := g != nil && !g.settled && r.used == nil && r.signal.Refused // it has cost nothing
	if g != nil && (r.used != nil || refund) {
		g.settled = true
	}
	l.mu.Unlock()
	switch {
	case g == nil:
		return fmt.Errorf("report: this connection has no permit %d, or had it long ago: name the limit", r.permit)
	case again:
		return fmt.Errorf("report: what permit %d has used was said before", r.permit)
	}
	for _, u := range g.uses {
		s := r.signal
		s.Key = u.GetKey()
		if s.addActualCost(u, g.was, r.used); refund && len(u.GetCosts()) > 0 {
			s.Less, s.Permit = u.GetCosts(), g.was
		}
		if s.Refused || s.Hold > 0 || len(s.More)+len(s.Less) > 0 {
			l.who.sendSignal(u.GetName(), s)
		}
	}
	return nil
}

// Close ends what waits and releases what is held. It is called once, by whoever calls
// Serve.
func (l *LineServer) Close() {
	l.stop()
	l.mu.Lock()
	l.closed = true
	var held []uint64
	for n, g := range l.given {
		if g.permit != nil {
			held = append(held, n)
		}
	}
	l.mu.Unlock()
	for _, n := range held {
		l.endPermit(n)
	}
	l.wg.Wait()
}
