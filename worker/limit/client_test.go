// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestInTime: whatever the ways to the coordinator take and however the clocks run, no
// permit is used outside of its time, as the coordinator's clock shows it.
func TestInTime(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Size(10, 30)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 1))
				s := newSite(t)
				s.ppm = r.Int64N(2*maxDriftPPM+1) - maxDriftPPM
				s.spacing = 100*time.Microsecond + upTo(r, 3*time.Millisecond)
				s.good = time.Millisecond + upTo(r, 5*time.Millisecond)
				slow := upTo(r, 4*time.Millisecond) + 1
				way := rand.New(rand.NewPCG(seed, 2))
				s.delay = func() time.Duration { return upTo(way, slow) }
				defer s.start()()
				var wg sync.WaitGroup
				for i := range 20 {
					pause := rand.New(rand.NewPCG(seed, uint64(i)+3))
					wg.Go(func() {
						for range 30 {
							time.Sleep(upTo(pause, 20*time.Millisecond))
							p, err := s.client.Take(t.Context(), of("api"))
							if err != nil {
								t.Error(err)
								return
							}
							if i%4 == 0 { // who dawdles
								time.Sleep(upTo(pause, 2*s.good))
							}
							now := s.there()
							err = p.Use()
							p.Release()
							b := p.(*Reservation).block
							early, over := time.Duration(b.at-now), time.Duration(now-b.at)-b.validFor
							if err == nil && max(early, over) > b.maxClockError {
								t.Errorf("used %s before and %s after its time, the clock may be %s off", early, over, b.maxClockError)
							}
							if err != nil && over < -b.maxClockError {
								t.Errorf("late %s before its end", -over)
							}
						}
					})
				}
				wg.Wait()
			})
		})
	}
}

func TestTakeWaitsForItsTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		got := s.take(t.Context(), of("api"))
		m := s.message()
		if w := m.GetWants(); len(w) != 1 || w[0].GetCount() != 1 || w[0].GetLimits()[0].GetName() != "api" {
			t.Fatalf("wants %v, want one permit of api", w)
		}
		began := time.Now()
		s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 200*time.Millisecond, 1)}})
		x := <-got
		if took := time.Since(began); x.err != nil || took != 200*time.Millisecond {
			t.Errorf("taken after %s, %v; want 200ms", took, x.err)
		}
		time.Sleep(s.good + 1)
		if err := x.permit.Use(); !errors.Is(err, ErrLate) {
			t.Errorf("use after its time: %v", err)
		}
		if m := s.message(); m.GetSignals()[0].GetLate() != 1 {
			t.Errorf("%v tells of no late use", m)
		}
	})
}

// TestUnsureClock: a permit is not used while the clock may be further off than it
// allows, but after another exchange.
func TestUnsureClock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.good = time.Second
		got := s.take(t.Context(), of("api"))
		m := s.message()
		time.Sleep(100 * time.Millisecond)
		s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 0, 1)}})
		m = s.message()
		if len(got) > 0 || len(m.GetWants()) > 0 {
			t.Fatalf("taken with a clock that may be 50ms off: %v", m)
		}
		s.answer(m, &volleyv1.PermitResponse{})
		if x := <-got; x.err != nil || x.permit.Use() != nil {
			t.Errorf("not taken with a good clock: %v", x.err)
		}
	})
}

func TestEpoch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		got := s.take(t.Context(), of("api"))
		m := s.message()
		s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 200*time.Millisecond, 1)}})
		synctest.Wait()
		s.epoch++
		s.offset = -time.Minute
		s.client.Handle(&volleyv1.PermitResponse{Now: s.there(), Epoch: s.epoch})
		m = s.message()
		if len(m.GetWants()) != 1 {
			t.Fatalf("%v does not ask again for what another clock has given", m)
		}
		began := time.Now()
		s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 400*time.Millisecond, 1)}})
		if x := <-got; x.err != nil || time.Since(began) != 400*time.Millisecond {
			t.Errorf("taken after %s, %v; want 400ms", time.Since(began), x.err)
		}
	})
}

// TestSuspend: a permit whose time has passed while the machine slept is not used.
func TestSuspend(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		got := s.take(t.Context(), of("api"))
		m := s.message()
		s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 200*time.Millisecond, 1)}})
		synctest.Wait()
		s.slept.Add(int64(time.Hour))
		for len(m.GetWants()) == 0 || m.GetWants()[0].GetId() == 1 {
			m = s.message()
			s.answer(m, &volleyv1.PermitResponse{})
		}
		s.client.Handle(&volleyv1.PermitResponse{Now: s.there(), Epoch: s.epoch, Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 0, 1)}})
		x := <-got
		if x.err != nil {
			t.Fatal(x.err)
		}
		s.slept.Add(int64(time.Hour))
		if err := x.permit.Use(); !errors.Is(err, ErrLate) {
			t.Errorf("use after a sleep: %v", err)
		}
	})
}

// TestCutOff: what is in hand stays good without a coordinator, as long as the clock
// does; afterwards all is said again.
func TestCutOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.bound = time.Millisecond
		first := s.take(t.Context(), of("api"))
		m := s.message()
		s.answer(m, &volleyv1.PermitResponse{})
		// 200 ppm of 4 s are 0.8 ms.
		s.client.Handle(&volleyv1.PermitResponse{Now: s.there(), Epoch: s.epoch, Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 4*time.Second, 1)}})
		s.client.Reset()
		if x := <-first; x.err != nil || x.permit.Use() != nil {
			t.Errorf("not taken while cut off: %v", x.err)
		}
		second, third := s.take(t.Context(), of("api")), s.take(t.Context(), of("other"))
		synctest.Wait()
		m = s.message()
		if len(m.GetWants()) != 2 {
			t.Fatalf("wants %v, want two", m.GetWants())
		}
		s.client.Reset() // and m was lost
		again := s.message()
		if len(again.GetWants()) != 2 || again.GetWants()[0].GetId() != m.GetWants()[0].GetId() {
			t.Fatalf("wants %v after a new stream, want %v", again.GetWants(), m.GetWants())
		}
		// 200 ppm of 6 s are more than may be.
		s.client.Handle(&volleyv1.PermitResponse{Now: s.there(), Epoch: s.epoch, Blocks: []*volleyv1.PermitBlock{
			s.block(again.GetWants()[0].GetId(), 2*time.Second, 1), s.block(again.GetWants()[1].GetId(), 2*time.Second, 1),
		}})
		time.Sleep(3 * time.Second)
		if len(second)+len(third) > 0 {
			t.Error("taken with an old clock")
		}
	})
}

func TestCancelledTake(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		ctx, cancel := context.WithCancel(t.Context())
		got, other := s.take(ctx, of("api")), s.take(t.Context(), of("api"))
		synctest.Wait()
		m := s.message()
		if len(m.GetWants()) != 2 {
			t.Fatalf("wants %v, want two of one until it is known whether there are slots", m.GetWants())
		}
		cancel()
		if x := <-got; !errors.Is(x.err, context.Canceled) {
			t.Errorf("take: %v, want it cancelled", x.err)
		}
		c := s.message()
		if len(c.GetCancelled()) != 1 {
			t.Fatalf("%v cancels no want", c)
		}
		for _, w := range m.GetWants() {
			if w.GetId() != c.GetCancelled()[0] {
				s.answer(c, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(w.GetId(), 0, 1)}})
			}
		}
		if x := <-other; x.err != nil {
			t.Error(x.err)
		}
	})
}

// TestGather: who comes while others wait goes with them.
func TestGather(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.delay = func() time.Duration { return time.Millisecond }
		stop := s.start()
		var wg sync.WaitGroup
		const takers, each = 50, 40
		for range takers {
			wg.Go(func() {
				for range each {
					p, err := s.client.Take(t.Context(), of("api"))
					if err != nil {
						t.Error(err)
						return
					}
					p.Release()
				}
			})
		}
		wg.Wait()
		stop()
		if s.wanted > takers*each*3/2 || s.messages > takers*each/4 {
			t.Errorf("%d permits wanted in %d messages for %d requests", s.wanted, s.messages, takers*each)
		}
	})
}

func TestRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		got := s.take(t.Context(), of("api"))
		m := s.message()
		s.answer(m, &volleyv1.PermitResponse{Refused: []*volleyv1.PermitRefusal{{Id: m.GetWants()[0].GetId(), Reason: "there is no limit api"}}})
		var refused *RefusedError
		if x := <-got; !errors.As(x.err, &refused) || refused.Reason != "there is no limit api" {
			t.Errorf("take: %v, want the refusal", x.err)
		}
		waits := s.take(t.Context(), of("api"))
		synctest.Wait()
		s.client.Close()
		if x := <-waits; !errors.Is(x.err, ErrClosed) {
			t.Errorf("take: %v, want the end", x.err)
		}
		if _, err := s.client.Take(t.Context(), of("api")); !errors.Is(err, ErrClosed) {
			t.Errorf("take after the end: %v", err)
		}
	})
}

// TestSignal: what the other side has said is repeated until it is answered.
func TestSignal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.client.Signal("api", Signal{Refused: true, Hold: 2 * time.Second})
		s.client.Signal("api", Signal{Refused: true, More: []*volleyv1.Cost{{Dimension: "tokens", Amount: 3}}})
		m := s.message()
		if x := m.GetSignals(); len(x) != 1 || x[0].GetRefusals() != 2 || x[0].GetHoldMs() != 2000 || x[0].GetMore()[0].GetAmount() != 3 {
			t.Fatalf("signals %v", x)
		}
		time.Sleep(time.Second)
		s.client.Reset()
		m = s.message()
		if x := m.GetSignals(); len(x) != 1 || x[0].GetRefusals() != 2 || x[0].GetHoldMs() != 1000 {
			t.Fatalf("signals %v after a new stream", x)
		}
		s.answer(m, &volleyv1.PermitResponse{})
		s.client.Reset()
		if m := s.client.NextRequest(); m != nil {
			t.Errorf("%v after the answer", m)
		}
	})
}

// TestCreditOnce: what was not used of a permit is said once at most, and by the clock that
// the permit was given by.
func TestCreditOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		permit := func() Permit {
			got := s.take(t.Context(), of("llm"))
			m := s.message()
			s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 0, 1)}})
			x := <-got
			if x.err != nil {
				t.Fatal(x.err)
			}
			return x.permit
		}
		less := func(p Permit) {
			s.client.Signal("llm", Signal{Less: []*volleyv1.Cost{{Dimension: "tokens", Amount: 5}}, Permit: p})
		}
		p := permit()
		less(p)
		m := s.message()
		want := &volleyv1.Credit{Dimension: "tokens", Amount: 5, At: p.(*Reservation).block.at}
		if x := m.GetSignals(); m.GetEpoch() != s.epoch || len(x) != 1 || !proto.Equal(x[0].GetLess()[0], want) {
			t.Errorf("%v, want a credit %v", m, want)
		}
		s.client.Reset() // nobody knows whether it was heard
		s.client.Signal("llm", Signal{Refused: true})
		if m = s.message(); len(m.GetSignals()) != 1 || len(m.GetSignals()[0].GetLess()) > 0 {
			t.Errorf("said again: %v", m)
		}
		s.answer(m, &volleyv1.PermitResponse{})
		less(p)
		s.epoch++
		s.client.Handle(&volleyv1.PermitResponse{Epoch: s.epoch, Now: s.there()})
		less(p)
		s.client.Signal("llm", Signal{Refused: true})
		if m = s.message(); m.GetEpoch() != s.epoch || len(m.GetSignals()[0].GetLess()) > 0 {
			t.Errorf("said to the next leader: %v", m)
		}
	})
}

// TestSignalOfKey: what one key's other side has said holds up nobody else.
func TestSignalOfKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		keyed := func(key string) Request {
			return Request{Limits: []*volleyv1.LimitUse{{Name: "web", Key: key, SpacingMs: 50}}}
		}
		a, b := s.take(t.Context(), keyed("a")), s.take(t.Context(), keyed("b"))
		synctest.Wait()
		m := s.message()
		if len(m.GetWants()) != 2 {
			t.Fatalf("wants %v, want one for each key", m.GetWants())
		}
		r := &volleyv1.PermitResponse{}
		for _, w := range m.GetWants() {
			r.Blocks = append(r.Blocks, s.block(w.GetId(), 100*time.Millisecond, 1))
		}
		s.answer(m, r)
		s.client.Signal("web", Signal{Refused: true, Hold: time.Second, Key: "a"})
		if x := <-b; x.err != nil {
			t.Error(x.err)
		}
		m = s.message()
		if x := m.GetSignals(); len(x) != 1 || x[0].GetKey() != "a" || x[0].GetHoldMs() < 900 {
			t.Errorf("signals %v", x)
		}
		for len(m.GetWants()) == 0 {
			m = s.message()
		}
		if x := m.GetWants(); len(x) != 1 || x[0].GetLimits()[0].GetKey() != "a" || len(a) != 0 {
			t.Fatalf("wants %v, want another one for a", x)
		}
		s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), time.Second, 1)}})
		if x := <-a; x.err != nil {
			t.Error(x.err)
		}
	})
}
