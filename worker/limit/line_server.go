// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxWaiting bounds the pending requests of one connection.
	maxWaiting = 1024
	// maxEndedPermits is how many ended permits are remembered, for reports that come after the release.
	maxEndedPermits = 1024
)

// LineServer serves the JSON-lines protocol by which a task takes permits, on one connection. Closing it
// releases all its permits.
type LineServer struct {
	requester Requester
	write     func([]byte) bool
	ctx       context.Context
	stop      context.CancelFunc
	wg        sync.WaitGroup

	mu          sync.Mutex
	closed      bool
	waiting     int
	lastPermit  uint64 // number of the newest permit
	permits     map[uint64]*heldPermit
	ended       []uint64 // ring of the numbers of ended permits that are still in permits
	oldestEnded int      // index in ended
}

// heldPermit is a permit that was sent to the task. It is kept for a while after its end, for reports.
type heldPermit struct {
	permit       Permit // nil: it has ended
	original     Permit
	uses         []*volleyv1.LimitUse
	done         chan struct{}
	costReported bool // its actual cost was reported
	billed       sync.Once
}

// NewLineServer returns a server that sends each response as one line through write. write is called from
// several goroutines, and returns false once the connection is closed.
func NewLineServer(requester Requester, write func(line []byte) bool) *LineServer {
	l := &LineServer{requester: requester, write: write, permits: make(map[uint64]*heldPermit)}
	l.ctx, l.stop = context.WithCancel(context.Background())
	return l
}

// LineResponse is the response to a line. On success only acquire has one.
type LineResponse struct {
	ID     json.RawMessage `json:"id,omitempty"`
	Permit uint64          `json:"permit,omitempty"`
	// GoodMs is how long the permit stays valid, in milliseconds; 0: unknown.
	GoodMs float64 `json:"good_ms,omitempty"`
	// Tokens are the fencing tokens of its slots, by limit.
	Tokens map[string]uint64 `json:"tokens,omitempty"`
	// Lost is the number of a permit whose slots were lost.
	Lost  uint64 `json:"lost,omitempty"`
	Error string `json:"error,omitempty"`
}

func (s *LineServer) writeResponse(a *LineResponse) bool {
	b, err := json.Marshal(a)
	return err == nil && s.write(append(b, '\n'))
}

// Serve handles one line, and reports whether to keep reading. It does not wait for permits: their
// responses are written in the order in which they are granted.
func (s *LineServer) Serve(text []byte) bool {
	req, err := parseLine(text, time.Now())
	switch {
	case err != nil:
	case req.acquire != nil:
		err = s.acquire(req)
	case req.report != nil:
		err = s.report(req.report)
	default:
		err = s.release(req.release)
	}
	return err == nil || s.writeResponse(&LineResponse{ID: req.id, Error: err.Error()})
}

func (s *LineServer) acquire(req lineRequest) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == maxWaiting {
		return fmt.Errorf("acquire: this connection already has %d pending requests", maxWaiting)
	}
	s.waiting++
	s.wg.Go(func() {
		p, err := s.requester.takeAndUse(s.ctx, req.acquire)
		s.mu.Lock()
		s.waiting--
		s.mu.Unlock()
		switch {
		case err == nil:
			s.sendPermit(p, req)
		case s.ctx.Err() == nil:
			s.writeResponse(&LineResponse{ID: req.id, Error: err.Error()})
		}
	})
	return nil
}

// sendPermit writes the response for a permit. If the permit has slots, it stays to report their loss.
func (s *LineServer) sendPermit(p Permit, req lineRequest) {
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
	g := &heldPermit{permit: p, original: p, uses: req.acquire, done: make(chan struct{})}
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		refundPermit(p)
		return
	}
	if r, ok := p.(*Reservation); ok {
		r.outlivesRelease = true
	}
	s.lastPermit++
	a.Permit = s.lastPermit
	s.permits[a.Permit] = g
	s.mu.Unlock()
	if a.Tokens == nil {
		s.endPermit(a.Permit) // without slots there is nothing to release
	}
	if !s.writeResponse(a) || a.Tokens == nil || p.Lost() == nil {
		return
	}
	select {
	case <-p.Lost():
		s.writeResponse(&LineResponse{ID: req.id, Lost: a.Permit})
	case <-g.done:
	}
}

// endPermit releases a permit, and remembers it among the last maxEndedPermits.
func (s *LineServer) endPermit(n uint64) {
	s.mu.Lock()
	g := s.permits[n]
	if g == nil || g.permit == nil {
		s.mu.Unlock()
		return
	}
	p := g.permit
	g.permit = nil
	close(g.done)
	if len(s.ended) < maxEndedPermits {
		s.ended = append(s.ended, n)
	} else {
		defer s.billPermit(s.permits[s.ended[s.oldestEnded]], &permitReport{})
		delete(s.permits, s.ended[s.oldestEnded])
		s.ended[s.oldestEnded] = n
		s.oldestEnded = (s.oldestEnded + 1) % maxEndedPermits
	}
	s.mu.Unlock()
	p.Release()
}

func (s *LineServer) release(n uint64) error {
	s.mu.Lock()
	known := n <= s.lastPermit
	g := s.permits[n]
	s.mu.Unlock()
	if !known {
		return fmt.Errorf("release: this connection has no permit %d", n)
	}
	s.endPermit(n)
	if g != nil {
		s.billPermit(g, &permitReport{})
	}
	return nil
}

// billPermit puts a permit on the job's bill, once, with the costs that it was taken for unless r corrects them.
func (s *LineServer) billPermit(g *heldPermit, r *permitReport) {
	g.billed.Do(func() {
		for _, u := range g.uses {
			switch {
			case r.isUnused:
			case r.signal.Refused:
				s.requester.addToBill(u.GetName(), bill.Stated(r.used))
			default:
				s.requester.addToBill(u.GetName(), bill.Stated(slices.Concat(u.GetCosts(), r.used)))
			}
		}
		if p, ok := g.original.(*Reservation); ok {
			p.markCostFinal()
		}
	})
}

func (s *LineServer) report(r *permitReport) error {
	if s.requester.Taker == nil {
		return errNoLimits
	}
	if r.limit != "" {
		s.requester.sendSignal(r.limit, r.signal)
		return nil
	}
	s.mu.Lock()
	g := s.permits[r.permit]
	again := g != nil && g.costReported && (r.used != nil || r.isUnused)
	refund := g != nil && !g.costReported && r.used == nil && r.signal.Refused // a refused request costs nothing
	if g != nil && (r.used != nil || refund || r.isUnused) {
		g.costReported = true
	}
	s.mu.Unlock()
	switch {
	case g == nil:
		return fmt.Errorf("report: this connection has no permit %d, or it ended too long ago: name the limit", r.permit)
	case again:
		return fmt.Errorf("report: the usage of permit %d was already reported", r.permit)
	case r.isUnused:
		refundPermit(g.original)
		s.billPermit(g, r)
		s.endPermit(r.permit)
		return nil
	}
	for _, u := range g.uses {
		signal := r.signal
		signal.Key = u.GetKey()
		if signal.addActualCost(u, g.original, r.used); refund && len(u.GetCosts()) > 0 {
			signal.Less, signal.Permit = u.GetCosts(), g.original
		}
		if signal.Refused || signal.Hold > 0 || len(signal.More)+len(signal.Less) > 0 {
			s.requester.sendSignal(u.GetName(), signal)
		}
	}
	if r.used != nil || refund {
		s.billPermit(g, r)
	}
	return nil
}

// Close cancels pending requests and releases all permits. The goroutine that calls Serve calls it, once.
func (s *LineServer) Close() {
	s.stop()
	s.mu.Lock()
	s.closed = true
	var held []uint64
	all := slices.Collect(maps.Values(s.permits))
	for n, g := range s.permits {
		if g.permit != nil {
			held = append(held, n)
		}
	}
	s.mu.Unlock()
	for _, n := range held {
		s.endPermit(n)
	}
	for _, g := range all {
		s.billPermit(g, &permitReport{})
	}
	s.wg.Wait()
}
