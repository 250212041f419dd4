// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience bounds every wait of a test: beyond it something hangs.
const patience = time.Minute

// fakeTaker gives permits at once, unless a test says otherwise.
type fakeTaker struct {
	// gate, if set, has one value for each permit that may be given.
	gate chan struct{}
	// refuse has the reasons of limits that give none.
	refuse map[string]string
	// judge, if set, refuses single requests.
	judge func(Request) error
	// slots: permits have some.
	slots bool
	// only is how many permits there are; 0: any number.
	only int
	// gone gets a value for each request that ended without one, if it is set.
	gone chan struct{}
	// timed: it wants to know how long answers take.
	timed bool
	// late is how many permits will be used too late.
	late int
	// ending is how many are nearly over when they are given.
	ending int
	// asked gets each request, if it is set.
	asked chan Request

	mu      sync.Mutex
	taken   int // permits that were given
	used    int
	held    int
	token   uint64
	signals map[string][]Signal // without the permits that they are of
	about   []Permit            // those
	told    chan struct{}       // one for each signal, if it is set
	lost    []chan struct{}
}

func (f *fakeTaker) Take(ctx context.Context, r Request) (Permit, error) {
	if f.asked != nil {
		f.asked <- r
	}
	for _, u := range r.Limits {
		if why := f.refuse[u.GetName()]; why != "" {
			return nil, &RefusedError{Reason: why}
		}
	}
	if f.judge != nil {
		if err := f.judge(r); err != nil {
			return nil, err
		}
	}
	if f.gate != nil {
		select {
		case <-f.gate:
		case <-ctx.Done():
			if f.gone != nil {
				f.gone <- struct{}{}
			}
			return nil, ctx.Err()
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.only > 0 && f.taken == f.only {
		return nil, &RefusedError{Reason: "no more"}
	}
	f.taken++
	f.held++
	p := &fakePermit{f: f, tokens: make([]uint64, len(r.Limits))}
	if f.slots {
		f.token++
		p.tokens[0] = f.token
		p.lost = make(chan struct{})
		f.lost = append(f.lost, p.lost)
	}
	return p, nil
}

func (f *fakeTaker) Signal(limit string, s Signal) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.signals == nil {
		f.signals = make(map[string][]Signal)
	}
	if s.Permit != nil {
		f.about = append(f.about, s.Permit)
		s.Permit = nil
	}
	f.signals[limit] = append(f.signals[limit], s)
	if f.told != nil {
		f.told <- struct{}{}
	}
}

func (f *fakeTaker) counts() (taken, used, held int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.taken, f.used, f.held
}

// settled is counts when nothing is held any more: a client may have its answer before the
// permit is given back.
func (f *fakeTaker) settled() (taken, used, held int) {
	for begin := time.Now(); ; <-time.After(time.Millisecond) {
		if taken, used, held = f.counts(); held == 0 || time.Since(begin) > patience {
			return taken, used, held
		}
	}
}

type fakePermit struct {
	f      *fakeTaker
	tokens []uint64
	lost   chan struct{}
	over   bool
}

func (p *fakePermit) Use() error {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	if p.f.late > 0 {
		p.f.late--
		return ErrLate
	}
	p.f.used++
	return nil
}

func (p *fakePermit) Tokens() []uint64         { return p.tokens }
func (p *fakePermit) Lost() <-chan struct{}    { return p.lost }
func (p *fakePermit) WantsLatency() bool       { return p.f.timed }
func (p *fakePermit) Remaining() time.Duration { return 250 * time.Millisecond }

func (p *fakePermit) IsExpiring() bool {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	if p.f.ending == 0 {
		return false
	}
	p.f.ending--
	return true
}

func (p *fakePermit) Release() {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	if !p.over {
		p.over = true
		p.f.held--
	}
}
