// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// tapped is a transport somebody listens at.
type tapped struct {
	*netTransport
	mu   sync.Mutex
	sent [][]byte
}

func (t *tapped) keep(b []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.sent) < 5000 {
		t.sent = append(t.sent, bytes.Clone(b))
	}
}

func (t *tapped) captured() [][]byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sent
}

func (t *tapped) WriteTo(b []byte, addr string) (time.Time, error) {
	t.keep(b)
	return t.netTransport.WriteTo(b, addr)
}

func (t *tapped) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	t.keep(b)
	return t.netTransport.WriteToAddress(b, addr)
}

// TestReplay: packets that were heard on the wire, and are sent again by one who
// cannot read them, change nothing: not what is known of those who are there, and
// not that one is gone.
func TestReplay(t *testing.T) {
	key := NewKey()
	a := opened(t, "a", key, nil)
	nt, err := newNetTransport(t.Context(), netip.MustParseAddrPort("127.0.0.1:0"), netip.AddrPort{}, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	wire := &tapped{netTransport: nt}
	seeds := func(c *Config) { c.Seeds = []string{a.Addr().String()} }
	b := opened(t, "b", key, func(c *Config) { seeds(c); c.Transport = wire })
	c := opened(t, "c", key, seeds)
	waittest.Until(t, "three are there", func() bool { return count(a, Alive) == 3 && count(c, Alive) == 3 })
	if err := b.Hint(Hint{Slots: 1, Running: 1}); err != nil {
		t.Fatal(err)
	}
	if err := b.Hint(Hint{Slots: 7, Running: 3}); err != nil {
		t.Fatal(err)
	}
	of := func(id string) Member {
		for _, m := range a.Members() {
			if m.ID == id {
				return m
			}
		}
		return Member{}
	}
	waittest.Until(t, "the last hint", func() bool { return of("b").Hint.Running == 3 })
	waittest.Until(t, "some packets", func() bool { return len(wire.captured()) > 50 })
	thief, err := net.Dial("udp", a.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer thief.Close()
	again := func() {
		t.Helper()
		for _, p := range wire.captured() {
			if _, err := thief.Write(p); err != nil {
				t.Fatal(err)
			}
		}
	}
	epoch := of("b").Epoch
	again()
	// What is there answers on: c is asked and told as before.
	if err := c.Hint(Hint{Slots: 9}); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "a hint behind the packets", func() bool { return of("c").Hint.Slots == 9 })
	if m := of("b"); m.Hint.Running != 3 || m.Epoch != epoch || !m.State.present() {
		t.Errorf("what was said before is believed: %+v", m)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "b is missed", func() bool { return !of("b").State.present() })
	for range 3 {
		again()
		if err := c.Hint(Hint{Slots: 10}); err != nil {
			t.Fatal(err)
		}
		waittest.Until(t, "a hint behind the packets", func() bool { return of("c").Hint.Slots == 10 })
		if err := c.Hint(Hint{Slots: 9}); err != nil {
			t.Fatal(err)
		}
		waittest.Until(t, "a hint behind the packets", func() bool { return of("c").Hint.Slots == 9 })
		if m := of("b"); m.State.present() {
			t.Fatalf("one who is gone is back by its old words: %+v", m)
		}
	}
}
