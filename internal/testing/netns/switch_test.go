// SPDX-License-Identifier: Apache-2.0

package netns

import (
	"encoding/binary"
	"io"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// pipe is a port in memory: what a node would send, and what it is sent.
type pipe struct {
	out chan []byte
	in  chan []byte
}

func (p *pipe) Read(b []byte) (int, error) {
	packet, ok := <-p.out
	if !ok {
		return 0, io.EOF
	}
	return copy(b, packet), nil
}

func (p *pipe) Write(b []byte) (int, error) {
	p.in <- append([]byte(nil), b...)
	return len(b), nil
}

var (
	hostA = netip.MustParseAddr("10.0.0.1")
	hostB = netip.MustParseAddr("10.0.0.2")
)

// packet is the header of an IPv4 packet, with a number in it.
func packet(from, to netip.Addr, n uint16) []byte {
	b := make([]byte, 22)
	b[0] = 0x45
	binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
	copy(b[12:], from.AsSlice())
	copy(b[16:], to.AsSlice())
	binary.BigEndian.PutUint16(b[20:], n)
	return b
}

// pair is a switch with two ports of large buffers.
func pair(t *testing.T) (*Switch, *pipe, *pipe) {
	t.Helper()
	s := NewSwitch(1)
	a := &pipe{make(chan []byte, 2000), make(chan []byte, 4000)}
	b := &pipe{make(chan []byte, 2000), make(chan []byte, 4000)}
	for addr, p := range map[netip.Addr]*pipe{hostA: a, hostB: b} {
		if err := s.attach(addr, p); err != nil {
			t.Fatal(err)
		}
	}
	return s, a, b
}

// end closes the ports and answers with the numbers of the packets that came.
func end(s *Switch, a, b *pipe) []uint16 {
	close(a.out)
	close(b.out)
	s.Close()
	close(b.in)
	var got []uint16
	for p := range b.in {
		got = append(got, binary.BigEndian.Uint16(p[20:]))
	}
	return got
}

func TestSwitch(t *testing.T) {
	t.Parallel()
	const n = 1000
	numbers := make([]uint16, n)
	for i := range numbers {
		numbers[i] = uint16(i)
	}
	for _, tt := range []struct {
		name  string
		link  Link
		right func(got []uint16) bool
	}{
		{"perfect", Link{}, func(got []uint16) bool { return slices.Equal(got, numbers) }},
		{"cut", Link{Drop: true}, func(got []uint16) bool { return len(got) == 0 }},
		{"the other way", Link{}, func(got []uint16) bool { return len(got) == n }},
		{"loss", Link{Loss: 0.3}, func(got []uint16) bool { return len(got) > n/2 && len(got) < n*9/10 && slices.IsSorted(got) }},
		{"delay", Link{Delay: 5 * time.Millisecond}, func(got []uint16) bool { return slices.Equal(got, numbers) }},
		{"jitter", Link{Delay: time.Millisecond, Jitter: 20 * time.Millisecond}, func(got []uint16) bool {
			return len(got) == n && !slices.IsSorted(got)
		}},
		{"reorder", Link{Delay: 5 * time.Millisecond, Reorder: 0.2}, func(got []uint16) bool {
			return len(got) == n && !slices.IsSorted(got)
		}},
		{"duplicate", Link{Duplicate: 0.5}, func(got []uint16) bool { return len(got) > n*5/4 && len(got) < 2*n && slices.IsSorted(got) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s, a, b := pair(t)
			s.Set(hostA, hostB, tt.link)
			if tt.name == "the other way" {
				s.Set(hostB, hostA, Link{Drop: true})
			}
			begin := time.Now()
			for i := range numbers {
				a.out <- packet(hostA, hostB, uint16(i))
			}
			passed := func() uint64 { f := s.Traffic(); return f.Passed + f.Cut + f.Lost }
			for deadline := time.After(3 * time.Minute); ; {
				s.mu.Lock()
				waits := len(s.waiting)
				s.mu.Unlock()
				if passed() == n && waits == 0 {
					break
				}
				select {
				case <-deadline:
					t.Fatalf("%d packets have passed", passed())
				case <-time.After(time.Millisecond):
				}
			}
			if d := time.Since(begin); d < tt.link.Delay {
				t.Errorf("all have come after %v, the delay is %v", d, tt.link.Delay)
			}
			if got := end(s, a, b); !tt.right(got) {
				t.Errorf("%d of %d packets have come: %d", len(got), n, got)
			}
		})
	}
}

// TestSwitchCutsWhatWaits: a delayed packet does not come through a link that was
// cut after it was sent.
func TestSwitchCutsWhatWaits(t *testing.T) {
	t.Parallel()
	s, a, b := pair(t)
	s.Set(hostA, hostB, Link{Delay: 50 * time.Millisecond})
	a.out <- packet(hostA, hostB, 1)
	waittest.Until(t, "a packet that is passed", func() bool { return s.Traffic().Passed > 0 })
	s.Set(hostA, hostB, Link{Drop: true})
	waittest.Until(t, "a packet that is cut", func() bool { return s.Traffic().Cut > 0 })
	s.Heal()
	a.out <- packet(hostA, hostB, 2)
	if p := <-b.in; binary.BigEndian.Uint16(p[20:]) != 2 {
		t.Errorf("packet %v has come", p)
	}
	end(s, a, b)
}

// TestSwitchIgnores what is no packet between two of its nodes.
func TestSwitchIgnores(t *testing.T) {
	t.Parallel()
	s, a, b := pair(t)
	if err := s.attach(hostA, a); err == nil {
		t.Error("an address was given twice")
	}
	long := packet(hostA, hostB, 1)
	long[3] = 0xff
	for _, p := range [][]byte{{}, {0x45}, {0x60, 39: 0}, long, packet(hostA, netip.MustParseAddr("10.0.0.9"), 1)} {
		a.out <- p
	}
	a.out <- packet(hostA, hostB, 7)
	if p := <-b.in; binary.BigEndian.Uint16(p[20:]) != 7 {
		t.Errorf("packet %v has come", p)
	}
	end(s, a, b)
	if err := s.attach(hostA, a); err == nil {
		t.Error("a closed switch has taken a node")
	}
}
