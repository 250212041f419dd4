// SPDX-License-Identifier: Apache-2.0

package netns

import (
	"container/heap"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

// Link says what becomes of packets from one node to another. The zero Link is a
// perfect one. Probabilities are from 0 to 1.
type Link struct {
	// Drop: no packet passes, and nobody is told, as with a cable that is cut.
	Drop bool
	// Loss is the share of packets that are lost.
	Loss float64
	// Delay of every packet, and up to Jitter more, which reorders.
	Delay, Jitter time.Duration
	// Reorder is the share of packets that are sent ahead, without the delay.
	Reorder float64
	// Duplicate is the share of packets that come twice.
	Duplicate float64
}

// Traffic counts packets.
type Traffic struct {
	Passed, Cut, Lost uint64
}

type direction struct{ from, to netip.Addr }

// Switch connects nodes. It is safe for concurrent use.
type Switch struct {
	mu      sync.Mutex
	ports   map[netip.Addr]io.Writer
	links   map[direction]Link
	rng     *rand.Rand
	waiting packetHeap
	seq     uint64
	traffic Traffic
	closed  bool

	wake chan struct{}
	done chan struct{}
	wg   sync.WaitGroup
}

// NewSwitch makes a switch. The seed is that of its losses. Close it after the
// nodes.
func NewSwitch(seed uint64) *Switch {
	s := &Switch{
		ports: map[netip.Addr]io.Writer{}, links: map[direction]Link{},
		rng:  rand.New(rand.NewPCG(seed, 0x6e65746e73)),
		wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
	s.wg.Go(s.deliver)
	return s
}

// Close ends the delivery of packets. It blocks until the ports are no longer
// read, so close those before.
func (s *Switch) Close() {
	s.mu.Lock()
	closed := s.closed
	s.closed = true
	s.mu.Unlock()
	if !closed {
		close(s.done)
	}
	s.wg.Wait()
}

// Set says how packets go from one address to another, from now on.
func (s *Switch) Set(from, to netip.Addr, l Link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l == (Link{}) {
		delete(s.links, direction{from, to})
		return
	}
	s.links[direction{from, to}] = l
}

// Heal makes all links perfect.
func (s *Switch) Heal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.links)
}

// Traffic says what has gone through so far.
func (s *Switch) Traffic() Traffic {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.traffic
}

// attach reads packets of a node until its port ends. A port gives one packet
// with each Read, and takes one with each Write.
func (s *Switch) attach(addr netip.Addr, port io.ReadWriter) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errors.New("the switch is closed")
	}
	if s.ports[addr] != nil {
		return errors.New("two nodes have the address " + addr.String())
	}
	s.ports[addr] = port
	s.wg.Go(func() {
		buf := make([]byte, 1<<16)
		for {
			n, err := port.Read(buf)
			if n > 0 {
				s.forward(buf[:n])
			}
			if err != nil {
				break
			}
		}
		s.mu.Lock()
		delete(s.ports, addr)
		s.mu.Unlock()
	})
	return nil
}

// addresses are those of an IPv4 packet.
func addresses(packet []byte) (from, to netip.Addr, ok bool) {
	if len(packet) < 20 || packet[0]>>4 != 4 || int(binary.BigEndian.Uint16(packet[2:])) > len(packet) {
		return from, to, false
	}
	return netip.AddrFrom4([4]byte(packet[12:16])), netip.AddrFrom4([4]byte(packet[16:20])), true
}

// forward passes a packet on. The slice is the caller's.
func (s *Switch) forward(packet []byte) {
	from, to, ok := addresses(packet)
	if !ok {
		return // IPv6 looks for neighbours, which nobody has
	}
	d := direction{from, to}
	s.mu.Lock()
	l := s.links[d]
	port := s.ports[to]
	switch {
	case port == nil:
		s.mu.Unlock()
		return
	case l.Drop:
		s.traffic.Cut++
		s.mu.Unlock()
		return
	case l.Loss > 0 && s.rng.Float64() < l.Loss:
		s.traffic.Lost++
		s.mu.Unlock()
		return
	}
	s.traffic.Passed++
	copies := 1
	if l.Duplicate > 0 && s.rng.Float64() < l.Duplicate {
		copies = 2
	}
	wait := l.Delay
	if l.Jitter > 0 {
		wait += time.Duration(s.rng.Int64N(int64(l.Jitter)))
	}
	if l.Reorder > 0 && s.rng.Float64() < l.Reorder {
		wait = 0
	}
	if wait > 0 {
		for range copies {
			s.seq++
			heap.Push(&s.waiting, delayedPacket{due: time.Now().Add(wait), seq: s.seq, way: d, packet: append([]byte(nil), packet...)})
		}
		s.mu.Unlock()
		select {
		case s.wake <- struct{}{}:
		default:
		}
		return
	}
	s.mu.Unlock()
	for range copies {
		// A node that has just ended, or has no room: the packet is lost, as
		// packets are.
		_, _ = port.Write(packet)
	}
}

// deliver sends packets whose delay is over.
func (s *Switch) deliver() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		port, packet, wait := s.next()
		if packet != nil {
			_, _ = port.Write(packet)
			continue
		}
		timer.Reset(wait)
		select {
		case <-timer.C:
		case <-s.wake:
		case <-s.done:
			return
		}
	}
}

// next is the next packet that is due, or how long there is none.
func (s *Switch) next() (io.Writer, []byte, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.waiting) > 0 {
		if wait := time.Until(s.waiting[0].due); wait > 0 {
			return nil, nil, wait
		}
		p := heap.Pop(&s.waiting).(delayedPacket)
		port := s.ports[p.way.to]
		if port == nil {
			continue
		}
		if s.links[p.way].Drop {
			s.traffic.Cut++
			continue
		}
		return port, p.packet, 0
	}
	return nil, nil, time.Hour
}

// delayedPacket is a delayed packet.
type delayedPacket struct {
	due    time.Time
	seq    uint64
	way    direction
	packet []byte
}

// packetHeap is a heap of parcels by time, then by arrival.
type packetHeap []delayedPacket

func (d packetHeap) Len() int { return len(d) }
func (d packetHeap) Less(i, j int) bool {
	if !d[i].due.Equal(d[j].due) {
		return d[i].due.Before(d[j].due)
	}
	return d[i].seq < d[j].seq
}
func (d packetHeap) Swap(i, j int) { d[i], d[j] = d[j], d[i] }
func (d *packetHeap) Push(x any)   { *d = append(*d, x.(delayedPacket)) }
func (d *packetHeap) Pop() any {
	old := *d
	last := old[len(old)-1]
	old[len(old)-1] = delayedPacket{}
	*d = old[:len(old)-1]
	return last
}
