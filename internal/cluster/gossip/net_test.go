// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// fast is an interval for tests on real sockets.
const fast = 50 * time.Millisecond

// opened starts a node on a free port of the loopback interface.
func opened(t *testing.T, id string, key []byte, edit func(*Config)) *Node {
	t.Helper()
	ring, err := NewKeyring(key)
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{
		ID: id, Label: "cluster-1", Keyring: ring, Meta: Meta{Role: Worker, Name: id},
		Bind: netip.MustParseAddrPort("127.0.0.1:0"), Interval: fast, Logger: discard(),
	}
	if edit != nil {
		edit(&cfg)
	}
	n, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func TestSockets(t *testing.T) {
	key := NewKey()
	left := make(chan Event, 100)
	a := opened(t, "a", key, func(c *Config) {
		c.Meta = Meta{Role: Coordinator, GRPC: "127.0.0.1:7480"}
		c.Events = func(e Event) {
			if e.Kind == Parted {
				left <- e
			}
		}
	})
	seed := fmt.Sprintf("localhost:%d", a.Addr().Port())
	b := opened(t, "b", key, func(c *Config) { c.Seeds = []string{"127.0.0.1:1", "no such host:7482", seed} })
	c := opened(t, "c", key, nil)
	c.Join(seed)
	for _, n := range []*Node{a, b, c} {
		select {
		case <-n.Joined():
		case <-time.After(3 * time.Minute):
			t.Fatal("not joined")
		}
		waittest.Until(t, "three members", func() bool { return count(n, Alive) == 3 })
	}
	if err := a.Hint(Hint{Leads: true, Term: 3}); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "the leader is known", func() bool {
		m, ok := b.Leader()
		return ok && m.Meta.GRPC == "127.0.0.1:7480" && m.Hint.Term == 3
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if err := c.Leave(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.Leave(ctx); err != nil {
		t.Errorf("left twice: %v", err)
	}
	if e := <-left; e.Member.ID != "c" || e.Member.State != Left {
		t.Errorf("event %+v", e)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if err := c.Update(Meta{Role: Worker}); err == nil {
		t.Error("updated after closing")
	}
}

func TestPortInUse(t *testing.T) {
	a := opened(t, "a", NewKey(), nil)
	ring, err := NewKeyring(NewKey())
	if err != nil {
		t.Fatal(err)
	}
	_, err = Open(t.Context(), Config{ID: "b", Label: "c", Keyring: ring, Meta: Meta{Role: Worker}, Bind: a.Addr()})
	if err == nil || !strings.Contains(err.Error(), a.Addr().String()) {
		t.Errorf("error %v: want the address", err)
	}
}

// TestCloseLeavesNothing ends nodes in the middle of joining.
func TestCloseLeavesNothing(t *testing.T) {
	ignore := goleak.IgnoreCurrent()
	key := NewKey()
	a := opened(t, "a", key, nil)
	b := opened(t, "b", key, func(c *Config) {
		c.Seeds = []string{a.Addr().String()}
		c.Events = func(Event) {}
	})
	waittest.Until(t, "two members", func() bool { return count(b, Alive) == 2 })
	// A stranger who says nothing holds a stream.
	conn, err := net.Dial("tcp", a.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, n := range []*Node{a, b} {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
	// memberlist's own end with the probe that they are in.
	waittest.Until(t, "no goroutines", func() bool { return goleak.Find(ignore) == nil })
}

// TestStrangers refuses who has another key and who is of another cluster, says
// so once, and is not shaken.
func TestStrangers(t *testing.T) {
	var out lines
	key := NewKey()
	a := opened(t, "a", key, func(c *Config) { c.Logger = out.logger(slog.LevelInfo) })
	seed := []string{a.Addr().String()}
	var mine lines
	keyless := opened(t, "keyless", NewKey(), func(c *Config) { c.Seeds, c.Logger = seed, mine.logger(slog.LevelInfo) })
	other := opened(t, "other", key, func(c *Config) { c.Seeds, c.Label = seed, "cluster-2" })
	waittest.Until(t, "both are refused", func() bool {
		return strings.Contains(out.String(), "it does not have the gossip key") &&
			strings.Contains(out.String(), "it belongs to another cluster")
	})
	waittest.Until(t, "who is refused says so", func() bool { return strings.Contains(mine.String(), "no gossip seed answers") })
	friend := opened(t, "friend", key, func(c *Config) { c.Seeds = seed })
	waittest.Until(t, "a friend joins", func() bool { return count(a, Alive) == 2 && count(friend, Alive) == 2 })
	for _, n := range []*Node{keyless, other} {
		if got := len(n.Members()); got != 1 {
			t.Errorf("%s sees %d members", n.cfg.ID, got)
		}
	}
	if got := strings.Count(out.String(), "\n"); got != 2 {
		t.Errorf("logged %d lines: %s", got, out.String())
	}
	// One line, and none about a caller: it called itself.
	if got := mine.String(); strings.Contains(got, `\n`) || strings.Count(got, "\n") != 1 {
		t.Errorf("who is refused logged: %s", got)
	}
	if strings.Contains(out.String(), string(key)) {
		t.Error("the key is in the log")
	}
}

// TestHostileBytes sends what no member sends to both ports.
func TestHostileBytes(t *testing.T) {
	key := NewKey()
	a := opened(t, "a", key, nil)
	nt, ok := a.transport.(*netTransport)
	if !ok {
		t.Fatal("not on sockets")
	}
	rng := mathrand.New(mathrand.NewPCG(1, 2))
	label := append([]byte{244, 9}, "cluster-1"...)
	junk := func(n int) []byte {
		b := make([]byte, n)
		rand.Read(b)
		switch rng.IntN(4) {
		case 0: // a label, then noise
			b = append(append([]byte(nil), label...), b...)
		case 1: // a label that is cut off
			b = append([]byte{244, 255}, b...)
		case 2: // plain messages of every type
			b = append(append(append([]byte(nil), label...), byte(rng.IntN(16))), b...)
		}
		return b
	}
	before := heap()

	udp, err := net.Dial("udp", a.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for range 5000 {
		if _, err := udp.Write(junk(rng.IntN(1500))); err != nil {
			t.Fatal(err)
		}
	}
	// A packet that is larger than any of ours.
	_, _ = udp.Write(make([]byte, 9000))

	// Streams: noise, silence, and the promise of 20 MiB.
	var conns []net.Conn
	for i := range 100 {
		conn, err := net.Dial("tcp", a.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
		switch i % 3 {
		case 0:
			_, _ = conn.Write(junk(rng.IntN(4096)))
		case 1:
			big := binary.BigEndian.AppendUint32(append(append([]byte(nil), label...), 10), 20<<20)
			if _, err := conn.Write(append(big, make([]byte, 1<<18)...)); err != nil {
				continue // refused: there are too many
			}
		}
		if open := nt.inboundStreams(); open > maxStreamsPerHost {
			t.Fatalf("%d streams of one host are open", open)
		}
	}
	friend := opened(t, "friend", key, func(c *Config) { c.Seeds = []string{a.Addr().String()} })
	for _, conn := range conns {
		conn.Close()
	}
	waittest.Until(t, "a friend joins", func() bool { return count(a, Alive) == 2 && count(friend, Alive) == 2 })
	waittest.Until(t, "all strangers are gone", func() bool { return nt.inboundStreams() == 0 && nt.received.Load() == 0 })
	if grown := heap() - before; grown > 32<<20 {
		t.Errorf("%d bytes are held after the flood", grown)
	}
	if got := len(a.Members()); got != 2 {
		t.Errorf("%d members", got)
	}
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestStreamBudget fills what all streams together may bring.
func TestStreamBudget(t *testing.T) {
	nt, err := newNetTransport(t.Context(), netip.MustParseAddrPort("127.0.0.1:0"), netip.AddrPort{}, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := nt.Shutdown(); err != nil {
			t.Error(err)
		}
	}()
	conn, err := nt.DialTimeout(nt.advertise.String(), 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	in := <-nt.StreamCh()
	nt.received.Add(maxStreamBytes - 1000)
	if _, err := conn.Write(make([]byte, 2000)); err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, in); err == nil || n > 1000 {
		t.Errorf("read %d bytes beyond the budget: %v", n, err)
	}
	in.Close()
	if got := nt.received.Load(); got != maxStreamBytes-1000 {
		t.Errorf("%d bytes are counted after the end", got)
	}
}

func TestAdvertise(t *testing.T) {
	tests := []struct {
		bind, advertise, want string // want without a port: the one that is bound
	}{
		{"127.0.0.1:0", "", "127.0.0.1"},
		{"127.0.0.1:0", "192.0.2.7:0", "192.0.2.7"},
		{"127.0.0.1:0", "192.0.2.7:9", "192.0.2.7:9"},
		{"0.0.0.0:0", "", "127.0.0.1"}, // as the seed is reached
	}
	for _, tt := range tests {
		t.Run(tt.bind+" "+tt.advertise, func(t *testing.T) {
			var advertise netip.AddrPort
			if tt.advertise != "" {
				advertise = netip.MustParseAddrPort(tt.advertise)
			}
			nt, err := newNetTransport(t.Context(), netip.MustParseAddrPort(tt.bind), advertise, []string{"127.0.0.1:7482"}, false)
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := nt.Shutdown(); err != nil {
					t.Error(err)
				}
			}()
			got := nt.advertise.Addr().String()
			if strings.Contains(tt.want, ":") {
				got = nt.advertise.String()
			}
			if got != tt.want || nt.advertise.Port() == 0 {
				t.Errorf("%s, want %s", nt.advertise, tt.want)
			}
		})
	}
}

func TestHostPort(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{
		"a": "a:7482", "a:1": "a:1", "10.0.0.1": "10.0.0.1:7482", "::1": "::1:7482", "[::1]:5": "::1:5", "fe80::1": "fe80::1:7482",
		"a:b": "", "a:70000": "", "[::1": "",
	} {
		host, port, err := splitHostPort(addr, "7482")
		if got := host + ":" + port; err == nil && got != want || err != nil && want != "" {
			t.Errorf("%s: %s, %v: want %q", addr, got, err, want)
		}
	}
}
