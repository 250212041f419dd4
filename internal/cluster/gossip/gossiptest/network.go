// SPDX-License-Identifier: Apache-2.0

package gossiptest

import (
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

// How many packets and streams are queued for a slow member.
const (
	packetBacklog = 4096
	streamBacklog = 512
)

// Network is what transports talk over. Its methods are safe for concurrent use.
type Network struct {
	mu       sync.Mutex
	rng      *rand.Rand
	next     netip.Addr
	nodes    map[netip.AddrPort]*Transport
	loss     float64
	min, max time.Duration
	side     map[netip.Addr]int
	sent     int
	dropped  int
}

// New returns a network without loss, delay and cuts.
func New(seed uint64) *Network {
	return &Network{
		rng:   rand.New(rand.NewPCG(seed, 0)),
		next:  netip.MustParseAddr("10.0.0.1"),
		nodes: make(map[netip.AddrPort]*Transport),
		side:  make(map[netip.Addr]int),
	}
}

// Transport adds a member with an address of its own.
func (n *Network) Transport() *Transport {
	n.mu.Lock()
	at := netip.AddrPortFrom(n.next, 7482)
	n.next = n.next.Next()
	n.mu.Unlock()
	return n.TransportAt(at)
}

// TransportAt adds a member with an address that is free, or free again.
func (n *Network) TransportAt(at netip.AddrPort) *Transport {
	t := &Transport{
		net: n, addr: at,
		packets: make(chan *memberlist.Packet, packetBacklog),
		streams: make(chan net.Conn, streamBacklog),
		closed:  make(chan struct{}),
		open:    make(map[*conn]struct{}),
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nodes[at] = t
	return t
}

// SetLoss sets the fraction of packets that are dropped.
func (n *Network) SetLoss(share float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss = share
}

// SetDelay makes packets and the opening of streams take between min and max.
func (n *Network) SetDelay(least, most time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.min, n.max = least, most
}

// Cut partitions these members from all others.
func (n *Network) Cut(members ...netip.Addr) {
	n.mu.Lock()
	clear(n.side)
	for _, m := range members {
		n.side[m] = 1
	}
	var crossing []*conn
	for _, t := range n.nodes {
		crossing = append(crossing, t.crossing()...)
	}
	n.mu.Unlock()
	for _, c := range crossing {
		_ = c.Close()
	}
}

// Heal ends the cut.
func (n *Network) Heal() { n.Cut() }

// Packets returns how many packets were sent, and how many of them lost.
func (n *Network) Packets() (sent, lost int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sent, n.dropped
}

func (n *Network) parted(a, b netip.Addr) bool { return n.side[a] != n.side[b] }

func (n *Network) delay() time.Duration {
	if n.max <= n.min {
		return n.min
	}
	return n.min + time.Duration(n.rng.Int64N(int64(n.max-n.min)))
}

// send delivers a packet, unless it is lost.
func (n *Network) send(from, to netip.AddrPort, b []byte) {
	n.mu.Lock()
	n.sent++
	dest := n.nodes[to]
	if dest == nil || n.parted(from.Addr(), to.Addr()) || n.rng.Float64() < n.loss {
		n.dropped++
		n.mu.Unlock()
		return
	}
	delay := n.delay()
	n.mu.Unlock()
	p := &memberlist.Packet{Buf: append([]byte(nil), b...), From: net.UDPAddrFromAddrPort(from)}
	if delay == 0 {
		dest.deliver(p)
		return
	}
	time.AfterFunc(delay, func() { dest.deliver(p) })
}

// Transport is one member's end of a Network.
type Transport struct {
	net     *Network
	addr    netip.AddrPort
	packets chan *memberlist.Packet
	streams chan net.Conn
	once    sync.Once
	closed  chan struct{}

	mu   sync.Mutex
	open map[*conn]struct{}
}

var _ memberlist.NodeAwareTransport = (*Transport)(nil)

// Addr is where others find the member.
func (t *Transport) Addr() netip.AddrPort { return t.addr }

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *Transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.addr.Addr().AsSlice(), int(t.addr.Port()), nil
}

// PacketCh implements memberlist.Transport.
func (t *Transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *Transport) StreamCh() <-chan net.Conn { return t.streams }

// WriteTo implements memberlist.Transport.
func (t *Transport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	if t.down() {
		return time.Time{}, net.ErrClosed
	}
	t.net.send(t.addr, to, b)
	return time.Now(), nil
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *Transport) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, addr.Addr)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *Transport) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(addr.Addr, timeout)
}

// DialTimeout implements memberlist.Transport.
func (t *Transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	failed := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	n := t.net
	n.mu.Lock()
	dest, parted, delay := n.nodes[to], n.parted(t.addr.Addr(), to.Addr()), n.delay()
	n.mu.Unlock()
	if parted {
		delay = timeout
	}
	if delay > 0 {
		timer := time.NewTimer(min(delay, timeout))
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-t.closed:
			return failed(net.ErrClosed)
		}
	}
	switch {
	case parted || delay > timeout:
		return failed(os.ErrDeadlineExceeded)
	case dest == nil:
		return failed(syscall.ECONNREFUSED)
	}
	here, there := net.Pipe()
	mine := &conn{Conn: here, owner: t, local: t.addr, remote: to}
	theirs := &conn{Conn: there, owner: dest, local: to, remote: t.addr}
	// memberlist writes the label before it sets a deadline, and a pipe has no
	// buffer.
	if err := errors.Join(here.SetDeadline(time.Now().Add(timeout)), there.SetDeadline(time.Now().Add(timeout))); err != nil {
		return failed(err)
	}
	if !t.add(mine) || !dest.add(theirs) {
		_ = mine.Close()
		_ = theirs.Close()
		return failed(syscall.ECONNREFUSED)
	}
	select {
	case dest.streams <- theirs:
		return mine, nil
	default:
		_ = mine.Close()
		_ = theirs.Close()
		return failed(syscall.ECONNREFUSED)
	}
}

// Shutdown implements memberlist.Transport: the member vanishes from the
// network.
func (t *Transport) Shutdown() error {
	t.once.Do(func() {
		t.net.mu.Lock()
		if t.net.nodes[t.addr] == t {
			delete(t.net.nodes, t.addr)
		}
		t.net.mu.Unlock()
		t.mu.Lock()
		close(t.closed)
		open := t.open
		t.open = nil
		t.mu.Unlock()
		for c := range open {
			_ = c.Close()
		}
	})
	return nil
}

func (t *Transport) down() bool {
	select {
	case <-t.closed:
		return true
	default:
		return false
	}
}

func (t *Transport) deliver(p *memberlist.Packet) {
	if t.down() {
		return
	}
	p.Timestamp = time.Now()
	select {
	case t.packets <- p:
	default:
		t.net.mu.Lock()
		t.net.dropped++
		t.net.mu.Unlock()
	}
}

func (t *Transport) add(c *conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		return false
	}
	t.open[c] = struct{}{}
	return true
}

// crossing returns the streams that go over the cut; the network is locked.
func (t *Transport) crossing() []*conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []*conn
	for c := range t.open {
		if t.net.parted(c.local.Addr(), c.remote.Addr()) {
			all = append(all, c)
		}
	}
	return all
}

// conn is one end of a stream.
type conn struct {
	net.Conn
	owner         *Transport
	local, remote netip.AddrPort
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}
