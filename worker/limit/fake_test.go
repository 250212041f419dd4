// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// site is a client, and what stands for its machine and its coordinator, in a bubble
// of testing/synctest.
type site struct {
	t      *testing.T
	client *Client
	nudges chan struct{}
	begin  time.Time
	slept  atomic.Int64 // that the machine was suspended

	// The coordinator's clock: another zero, another speed.
	offset time.Duration
	ppm    int64
	epoch  uint64
	// Of the permits that serve gives.
	spacing, good, bound time.Duration
	next                 int64
	delay                func() time.Duration // of one way
	wanted               int                  // permits, of all wants
	messages             int
}

func newSite(t *testing.T) *site {
	s := &site{
		t: t, nudges: make(chan struct{}, 1), begin: time.Now(), offset: 77 * time.Hour, epoch: 3,
		spacing: time.Millisecond, good: 5 * time.Millisecond, bound: 3 * time.Millisecond,
	}
	s.client = newClient(func() {
		select {
		case s.nudges <- struct{}{}:
		default:
		}
	}, s.now)
	t.Cleanup(s.client.Close)
	return s
}

func (s *site) now() clock.Moment {
	return clock.Moment(time.Since(s.begin) + time.Minute + time.Duration(s.slept.Load()))
}

// there is what the coordinator's clock shows.
func (s *site) there() int64 {
	d := time.Duration(s.now())
	return int64(d + s.offset + d*time.Duration(s.ppm)/1_000_000)
}

// message waits for what the client says next.
func (s *site) message() *volleyv1.PermitRequest {
	for {
		<-s.nudges
		if m := s.client.NextRequest(); m != nil {
			return m
		}
	}
}

// answer answers m at once.
func (s *site) answer(m *volleyv1.PermitRequest, r *volleyv1.PermitResponse) {
	r.Sent, r.Now, r.Epoch = m.GetSent(), s.there(), s.epoch
	s.client.Handle(r)
}

// block is count permits for the want, the first in a while.
func (s *site) block(id uint64, in time.Duration, count uint32) *volleyv1.PermitBlock {
	return &volleyv1.PermitBlock{
		Id: id, At: s.there() + int64(in), Every: int64(s.spacing), Count: count, Good: int64(s.good), Error: int64(s.bound),
	}
}

// slot is a permit with a token.
func (s *site) slot(id, token uint64) *volleyv1.PermitBlock {
	b := s.block(id, 0, 1)
	b.Tokens, b.SlotTtl = []uint64{token}, int64(10*time.Second)
	return b
}

// start starts a coordinator that gives permits evenly, until stop is called.
func (s *site) start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.serve(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

func (s *site) serve(ctx context.Context) {
	for {
		select {
		case <-s.nudges:
		case <-ctx.Done():
			return
		}
		m := s.client.NextRequest()
		if m == nil {
			continue
		}
		s.messages++
		time.Sleep(s.delay())
		r := &volleyv1.PermitResponse{Sent: m.GetSent(), Now: s.there(), Epoch: s.epoch}
		for _, w := range m.GetWants() {
			s.wanted += int(w.GetCount())
			s.next = max(s.next, s.there()+int64(10*time.Millisecond))
			b := s.block(w.GetId(), 0, w.GetCount())
			b.At = s.next
			s.next += int64(w.GetCount()) * int64(s.spacing)
			r.Blocks = append(r.Blocks, b)
		}
		time.Sleep(s.delay())
		s.client.Handle(r)
	}
}

func upTo(r *rand.Rand, d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }

func of(names ...string) Request {
	var r Request
	for _, n := range names {
		r.Limits = append(r.Limits, &volleyv1.LimitUse{Name: n})
	}
	return r
}

// taken is what a Take has come to.
type taken struct {
	permit Permit
	err    error
}

func (s *site) take(ctx context.Context, r Request) <-chan taken {
	c := make(chan taken, 1)
	go func() {
		p, err := s.client.Take(ctx, r)
		c <- taken{p, err}
	}()
	return c
}
