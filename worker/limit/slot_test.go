// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"testing"
	"testing/synctest"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// hold takes a permit with a slot.
func (s *site) hold(token uint64) Permit {
	s.t.Helper()
	got := s.take(s.t.Context(), of("licence"))
	m := s.message()
	for len(m.GetWants()) == 0 {
		m = s.message()
	}
	s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.slot(m.GetWants()[0].GetId(), token)}})
	x := <-got
	if x.err != nil || x.permit.Use() != nil || x.permit.Tokens()[0] != token {
		s.t.Fatalf("take: %+v, want a slot with token %d", x, token)
	}
	return x.permit
}

func isLost(p Permit) bool {
	select {
	case <-p.Lost():
		return true
	default:
		return false
	}
}

func TestSlotIsRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		p := s.hold(7)
		last := time.Now()
		for range 60 {
			m := s.message()
			if since := time.Since(last); since > time.Second {
				t.Fatalf("%s without a message", since)
			}
			last = time.Now()
			if h := m.GetHeld(); len(h) != 1 || h[0].GetToken() != 7 || h[0].GetLimit() != "licence" {
				t.Fatalf("holds %v, want token 7", h)
			}
			s.answer(m, &volleyv1.PermitResponse{})
		}
		if isLost(p) {
			t.Error("lost although it was renewed")
		}
		p.Release()
		p.Release()
		if m := s.message(); len(m.GetHeld()) != 0 {
			t.Errorf("holds %v after the release", m.GetHeld())
		}
		synctest.Wait()
		time.Sleep(time.Hour)
		if m := s.client.NextRequest(); m != nil || isLost(p) {
			t.Errorf("%v while nothing is held", m)
		}
	})
}

// TestSlotIsLostInTime: a tenth of its time before the coordinator gives it to others,
// counted from before the coordinator heard of it last.
func TestSlotIsLostInTime(t *testing.T) {
	t.Parallel()
	for name, f := range map[string]func(*site){
		"no answers": func(*site) {},
		"suspended":  func(s *site) { s.slept.Add(int64(time.Hour)) },
		"new stream": func(s *site) { s.client.Reset() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				p := s.hold(7)
				m := s.message()
				sent := time.Now()
				time.Sleep(500 * time.Millisecond)
				s.answer(m, &volleyv1.PermitResponse{})
				f(s)
				<-p.Lost()
				after := time.Since(sent)
				if want := 9 * time.Second; name != "suspended" && after != want || after > want {
					t.Errorf("lost %s after the last message that was answered, want %s", after, want)
				}
				if name == "suspended" && after > time.Second {
					t.Errorf("lost %s after the sleep", after)
				}
				if m = s.message(); len(m.GetHeld()) != 0 {
					t.Errorf("holds %v that is lost", m.GetHeld())
				}
				p.Release()
			})
		})
	}
}

func TestSlotIsTakenAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		p, q := s.hold(7), s.hold(8)
		m := s.message()
		s.answer(m, &volleyv1.PermitResponse{Lost: []uint64{7}})
		if !isLost(p) || isLost(q) {
			t.Errorf("lost: %t, %t; want the first", isLost(p), isLost(q))
		}
		if m := s.message(); len(m.GetHeld()) != 1 || m.GetHeld()[0].GetToken() != 8 {
			t.Errorf("holds %v, want token 8", m.GetHeld())
		}
	})
}

func TestAdoptedSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		h := s.hold(7).(*Reservation).HeldSlot()
		next := newSite(t)
		next.slept.Store(int64(5 * time.Second))
		p := next.client.Adopt(h)
		if isLost(p) {
			t.Fatal("lost within its time")
		}
		m := next.message()
		if x := m.GetHeld(); len(x) != 1 || x[0].GetToken() != 7 || x[0].GetLimit() != "licence" {
			t.Errorf("holds %v, want token 7", x)
		}
		next.answer(m, &volleyv1.PermitResponse{})
		if at := next.client.OldestRenewal(); int64(at) != m.GetSent() {
			t.Errorf("renewed at %d, want %d", at, m.GetSent())
		}
		h.Renewed = next.now().Add(-9 * time.Second)
		if !isLost(next.client.Adopt(h)) {
			t.Error("held after its time")
		}
	})
}

// TestShortSlot: one that is given back before a message has named it is given back by
// the name of its want.
func TestShortSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		p := s.hold(7)
		p.Release()
		if m := s.message(); len(m.GetHeld()) != 0 || len(m.GetCancelled()) != 1 || m.GetCancelled()[0] != 1 {
			t.Errorf("%v does not give the slot of want 1 back", m)
		}
	})
}

func TestUnusedSlotIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.hold(7).Release()
		if m := s.message(); len(m.GetUnused()) != 0 {
			t.Errorf("a used permit is reported as unused: %v", m)
		}
		r := of("licence")
		r.Limits[0].Quantity = 3
		got := s.take(t.Context(), r)
		m := s.message()
		id := m.GetWants()[0].GetId()
		s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.slot(id, 8)}})
		x := <-got
		if h := s.message().GetHeld(); len(h) != 1 || h[0].GetQuantity() != 3 {
			t.Errorf("holds %v, want 3 slots", h)
		}
		x.permit.Release()
		if u := s.message().GetUnused(); len(u) != 1 || u[0].GetId() != id || u[0].GetTokens()[0] != 8 {
			t.Errorf("unused are %v, want token 8 of want %d", u, id)
		}
	})
}
