// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// The largest packet that is looked at. memberlist sends 1400 bytes at most.
	maxPacket = 4096
	packetBuf = 2 << 20

	// Bounds on inbound streams, in total and per address. An outsider is only
	// recognized after it has sent everything.
	maxStreams        = 64
	maxStreamsPerHost = 16
	// maxStreamBytes bounds the bytes read by all open inbound streams. A full
	// exchange of 5,000 members is about 3 MiB.
	maxStreamBytes = 64 << 20

	dialTimeout = 2 * time.Second
)

var (
	errClosed       = errors.New("gossip transport is closed")
	errStreamBudget = errors.New("inbound gossip streams exceed their byte limit")
)

// netTransport is UDP and TCP on one port.
//
// memberlist's own transport allocates 64 KiB per packet, starts a goroutine
// for every inbound stream, reads up to 20 MiB from each before it checks the
// key, and leaves streams open at shutdown.
type netTransport struct {
	udp       *net.UDPConn
	tcp       *net.TCPListener
	advertise netip.AddrPort

	packets chan *memberlist.Packet
	streams chan net.Conn
	ctx     context.Context //nolint:containedctx // it is the lifetime of the transport
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	received atomic.Int64 // by open inbound streams

	mu            sync.Mutex
	closed        bool
	open          map[*stream]struct{}
	inboundByHost map[netip.Addr]int
	inboundTotal  int
}

var _ memberlist.NodeAwareTransport = (*netTransport)(nil)

// ErrPort is wrapped by the error of a node that cannot listen.
var ErrPort = errors.New("gossip")

// listen binds both ports. Port 0 takes one that is free for both.
func listen(ctx context.Context, bind netip.AddrPort) (*net.UDPConn, *net.TCPListener, error) {
	var lc net.ListenConfig
	var err error
	// The kernel gives a port that is free for TCP; UDP may be taken.
	for range 16 {
		var ln net.Listener
		ln, err = lc.Listen(ctx, "tcp", bind.String())
		if err != nil {
			break
		}
		tcp := ln.(*net.TCPListener)
		at := netip.AddrPortFrom(bind.Addr(), uint16(tcp.Addr().(*net.TCPAddr).Port))
		var pc net.PacketConn
		pc, err = lc.ListenPacket(ctx, "udp", at.String())
		if err == nil {
			udp := pc.(*net.UDPConn)
			// As large as the kernel allows. Packets that do not fit are dropped.
			for size := packetBuf; size > 0 && udp.SetReadBuffer(size) != nil; size /= 2 {
				continue
			}
			return udp, tcp, nil
		}
		_ = tcp.Close()
		if bind.Port() != 0 || !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	if sys, ok := errors.AsType[syscall.Errno](err); ok {
		err = sys // its wrappers would repeat the address
	}
	return nil, nil, fmt.Errorf("%w: listen on %s: %w", ErrPort, bind, err)
}

func newNetTransport(ctx context.Context, bind, advertise netip.AddrPort, seeds []string, anyPort bool) (*netTransport, error) {
	udp, tcp, err := listen(ctx, bind)
	if anyPort && errors.Is(err, syscall.EADDRINUSE) {
		udp, tcp, err = listen(ctx, netip.AddrPortFrom(bind.Addr(), 0))
	}
	if err != nil {
		return nil, err
	}
	port := uint16(tcp.Addr().(*net.TCPAddr).Port)
	if !advertise.IsValid() {
		ip := bind.Addr()
		if ip.IsUnspecified() {
			ip, err = ownAddress(ctx, seeds)
		}
		advertise = netip.AddrPortFrom(ip.Unmap(), port)
	} else if advertise.Port() == 0 {
		advertise = netip.AddrPortFrom(advertise.Addr(), port)
	}
	if err != nil {
		_ = udp.Close()
		_ = tcp.Close()
		return nil, err
	}
	t := &netTransport{
		udp: udp, tcp: tcp, advertise: advertise,
		packets:       make(chan *memberlist.Packet, 256),
		streams:       make(chan net.Conn),
		open:          make(map[*stream]struct{}),
		inboundByHost: make(map[netip.Addr]int),
	}
	t.ctx, t.cancel = context.WithCancel(context.WithoutCancel(ctx))
	t.wg.Go(t.readPackets)
	t.wg.Go(t.acceptStreams)
	return t, nil
}

// LocalAddr returns the local address of the route to the first reachable one
// of hosts (host or host:port); false if none has a route.
func LocalAddr(ctx context.Context, hosts ...string) (netip.Addr, bool) {
	var d net.Dialer
	for _, at := range hosts {
		host, port, err := splitHostPort(at, strconv.Itoa(DefaultPort))
		if err != nil {
			continue
		}
		// Connecting UDP sends nothing; it asks the routing table.
		conn, err := d.DialContext(ctx, "udp", net.JoinHostPort(host, port))
		if err != nil {
			continue
		}
		addr := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		_ = conn.Close()
		return addr, true
	}
	return netip.Addr{}, false
}

// ownAddress guesses the address at which others reach this machine: that of
// the route to a seed, or else a private one.
func ownAddress(ctx context.Context, seeds []string) (netip.Addr, error) {
	if addr, ok := LocalAddr(ctx, seeds...); ok {
		return addr, nil
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("gossip: own address: %w", err)
	}
	for _, a := range addrs {
		prefix, err := netip.ParsePrefix(a.String())
		if err == nil && prefix.Addr().Is4() && prefix.Addr().IsPrivate() {
			return prefix.Addr(), nil
		}
	}
	return netip.Addr{}, errors.New("gossip: this machine has no private address, so there is none to advertise: set the advertised address")
}

func (t *netTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.advertise.Addr().AsSlice(), int(t.advertise.Port()), nil
}

func (t *netTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

func (t *netTransport) StreamCh() <-chan net.Conn { return t.streams }

func (t *netTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	// An IPv4 socket takes no mapped address, an IPv6 one takes both.
	_, err = t.udp.WriteToUDPAddrPort(b, netip.AddrPortFrom(to.Addr().Unmap(), to.Port()))
	return time.Now(), err
}

func (t *netTransport) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, addr.Addr)
}

func (t *netTransport) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(addr.Addr, timeout)
}

func (t *netTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	d := net.Dialer{Timeout: min(timeout, dialTimeout)}
	conn, err := d.DialContext(t.ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	// memberlist writes the label before it sets a deadline.
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		_ = conn.Close()
		return nil, err
	}
	s := &stream{Conn: conn, t: t}
	if !t.track(s) {
		_ = conn.Close()
		return nil, errClosed
	}
	return s, nil
}

func (t *netTransport) readPackets() {
	buf := make([]byte, maxPacket+1)
	var failed int
	for {
		n, from, err := t.udp.ReadFromUDPAddrPort(buf)
		if err != nil {
			// Linux reports failed deliveries of earlier packets here. Only a closed
			// socket ends the loop.
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) || !t.backOff(&failed) {
				return
			}
			continue
		}
		failed = 0
		if n == 0 || n > maxPacket || !packetAllowed(buf[:n]) {
			continue
		}
		p := &memberlist.Packet{
			Buf:       append(make([]byte, 0, n), buf[:n]...),
			From:      net.UDPAddrFromAddrPort(from),
			Timestamp: time.Now(),
		}
		select {
		case t.packets <- p:
		case <-t.ctx.Done():
			return
		}
	}
}

func (t *netTransport) acceptStreams() {
	var failed int
	for {
		conn, err := t.tcp.AcceptTCP()
		if err != nil {
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) || !t.backOff(&failed) {
				return
			}
			continue
		}
		failed = 0
		s := &stream{Conn: conn, t: t, inbound: true}
		if from, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
			s.from = from.AddrPort().Addr().Unmap()
		}
		if !t.track(s) {
			_ = conn.Close()
			continue
		}
		select {
		case t.streams <- s:
		case <-t.ctx.Done():
			_ = s.Close()
			return
		}
	}
}

// backOff waits after an error that may recur at once, such as running out of
// descriptors. It returns false at shutdown.
func (t *netTransport) backOff(failed *int) bool {
	*failed = min(*failed+1, 8)
	timer := time.NewTimer(time.Millisecond << *failed)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-t.ctx.Done():
		return false
	}
}

// track registers a stream. It returns false if there are too many, or after
// Shutdown.
func (t *netTransport) track(s *stream) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	if s.inbound {
		if t.inboundTotal >= maxStreams || t.inboundByHost[s.from] >= maxStreamsPerHost {
			return false
		}
		t.inboundTotal++
		t.inboundByHost[s.from]++
	}
	t.open[s] = struct{}{}
	return true
}

// inboundStreams is how many streams others have opened.
func (t *netTransport) inboundStreams() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.inboundTotal
}

func (t *netTransport) untrack(s *stream) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.open[s]; !ok {
		return
	}
	delete(t.open, s)
	if !s.inbound {
		return
	}
	t.inboundTotal--
	if t.inboundByHost[s.from]--; t.inboundByHost[s.from] == 0 {
		delete(t.inboundByHost, s.from)
	}
}

// Shutdown closes the ports and every stream, so that no goroutine of
// memberlist stays blocked on one.
func (t *netTransport) Shutdown() error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return nil
	}
	t.closed = true
	open := make([]*stream, 0, len(t.open))
	for s := range t.open {
		open = append(open, s)
	}
	t.mu.Unlock()

	t.cancel()
	err := errors.Join(t.udp.Close(), t.tcp.Close())
	for _, s := range open {
		_ = s.Close()
	}
	t.wg.Wait()
	return err
}

// stream is a connection that counts towards the transport's limits.
type stream struct {
	net.Conn
	t         *netTransport
	inbound   bool
	from      netip.Addr
	once      sync.Once
	read      atomic.Int64
	validator streamValidator
}

// Read is called by one goroutine.
func (s *stream) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if err := s.validator.check(b[:n]); err != nil {
		return 0, err
	}
	if s.inbound && n > 0 {
		s.read.Add(int64(n))
		if s.t.received.Add(int64(n)) > maxStreamBytes {
			return 0, errStreamBudget
		}
	}
	return n, err
}

func (s *stream) Close() error {
	var err error
	s.once.Do(func() {
		err = s.Conn.Close()
		s.t.received.Add(-s.read.Load())
		s.t.untrack(s)
	})
	return err
}

// splitHostPort splits an address that a person wrote; the port may be missing.
func splitHostPort(addr, port string) (host, number string, err error) {
	host, number, err = net.SplitHostPort(addr)
	if err != nil {
		// A bare host, with or without the brackets of IPv6.
		if ip, perr := netip.ParseAddr(addr); perr == nil {
			return ip.String(), port, nil
		}
		if host, number, err = net.SplitHostPort(net.JoinHostPort(addr, port)); err != nil {
			return "", "", err
		}
	}
	if _, perr := strconv.ParseUint(number, 10, 16); perr != nil {
		return "", "", fmt.Errorf("address %s: port %q: must be a number", addr, number)
	}
	return host, number, nil
}
