// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Stream carries the connections between the nodes of a cluster: TCP, TLS, or
// connections that a server selects by ALPN. It does the authentication; the
// journal checks the peer's name only to detect misconfiguration.
type Stream interface {
	// Accept blocks for the next connection of another node. It must not wait for
	// a handshake with one peer, which would keep the others out.
	Accept() (net.Conn, error)
	// Close ends Accept. The journal calls it from its own Close.
	Close() error
	// Addr is where the other nodes reach this one, as they are to dial it.
	Addr() net.Addr
	// Dial connects to another node within timeout.
	Dial(addr string, timeout time.Duration) (net.Conn, error)
}

// A connection begins with a hello of both sides, the dialler's first:
//
//	magic (8) | length of id (2) | id | length of wanted id (2) | wanted id | length of address (2) | address | lowest format (4) | highest format (4) | format of the cluster (4)
//
// The address is the sender's, so a node that has moved is found again as soon
// as it connects. The wanted id is the node that the dialler expects; it is
// empty in the reply. Without it, a new node at the address of an old one would
// acknowledge records in the old one's name and count towards a majority.
type hello struct {
	id, want, addr string
	formats        Formats
	current        uint32
}

var helloMagic = [8]byte{'v', 'o', 'l', 'l', 'e', 'y', 'J', 1}

const (
	maxID        = 255
	helloTimeout = 10 * time.Second
	// chunk is how many bytes a connection writes before it extends its deadline.
	chunk = 64 << 10
)

func (h hello) encode() []byte {
	b := append(make([]byte, 0, 64), helloMagic[:]...)
	for _, s := range []string{h.id, h.want, h.addr} {
		b = binary.LittleEndian.AppendUint16(b, uint16(len(s)))
		b = append(b, s...)
	}
	for _, v := range []uint32{h.formats.Min, h.formats.Max, h.current} {
		b = binary.LittleEndian.AppendUint32(b, v)
	}
	return b
}

func readHello(r io.Reader) (h hello, err error) {
	var b [maxID]byte
	if _, err := io.ReadFull(r, b[:8]); err != nil {
		return h, fmt.Errorf("hello: %w", err)
	}
	if [8]byte(b[:8]) != helloMagic {
		return h, fmt.Errorf("hello begins with %x: no journal of this version", b[:8])
	}
	for _, s := range []*string{&h.id, &h.want, &h.addr} {
		if _, err := io.ReadFull(r, b[:2]); err != nil {
			return h, fmt.Errorf("hello: %w", err)
		}
		n := int(binary.LittleEndian.Uint16(b[:]))
		if n > maxID {
			return h, fmt.Errorf("hello with a name of %d bytes, at most %d", n, maxID)
		}
		if _, err := io.ReadFull(r, b[:n]); err != nil {
			return h, fmt.Errorf("hello: %w", err)
		}
		*s = string(b[:n])
	}
	if _, err := io.ReadFull(r, b[:12]); err != nil {
		return h, fmt.Errorf("hello: %w", err)
	}
	h.formats = Formats{binary.LittleEndian.Uint32(b[:]), binary.LittleEndian.Uint32(b[4:])}
	h.current = binary.LittleEndian.Uint32(b[8:])
	if h.id == "" || h.formats.Min == 0 || !h.formats.reads(h.current) {
		return h, fmt.Errorf("hello of node %q with formats %d to %d, at %d", h.id, h.formats.Min, h.formats.Max, h.current)
	}
	return h, nil
}

// streamLayer is a raft.StreamLayer over a Stream. It exchanges hellos, tracks
// connections so that Close ends them, and counts deadlines from the last
// progress.
type streamLayer struct {
	stream Stream
	self   func() hello
	// onHello is called with the hello of every peer; an error refuses the
	// connection.
	onHello func(hello) error
	log     *slog.Logger

	mu     sync.Mutex
	closed bool
	open   map[*conn]struct{}
}

var _ raft.StreamLayer = (*streamLayer)(nil)

func newStreamLayer(s Stream, self func() hello, onHello func(hello) error, log *slog.Logger) *streamLayer {
	return &streamLayer{stream: s, self: self, onHello: onHello, log: log, open: map[*conn]struct{}{}}
}

func (l *streamLayer) Addr() net.Addr { return l.stream.Addr() }

func (l *streamLayer) Accept() (net.Conn, error) {
	c, err := l.stream.Accept()
	if err != nil {
		return nil, err
	}
	return l.trackConn(&conn{Conn: c, layer: l, needsHello: true, in: bufio.NewReader(c)})
}

// Dial takes an address as returned by targets.ServerAddr.
func (l *streamLayer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	want, addr, ok := strings.Cut(string(to), "\n")
	if !ok {
		want, addr = "", string(to)
	}
	if timeout <= 0 {
		timeout = helloTimeout
	}
	limit := time.Now().Add(timeout)
	raw, err := l.stream.Dial(addr, timeout)
	if err != nil {
		return nil, fmt.Errorf("dial node %s at %s: %w", want, addr, err)
	}
	c := &conn{Conn: raw, layer: l, in: bufio.NewReader(raw)}
	if err := l.sendHello(c, want, limit); err != nil {
		_ = raw.Close() // the error says why
		return nil, fmt.Errorf("node %s at %s: %w", want, addr, err)
	}
	return l.trackConn(c)
}

func (l *streamLayer) sendHello(c *conn, want string, limit time.Time) error {
	if err := c.Conn.SetDeadline(limit); err != nil {
		return err
	}
	h := l.self()
	h.want = want
	if _, err := c.Conn.Write(h.encode()); err != nil {
		return err
	}
	answer, err := readHello(c.in)
	if err != nil {
		return err
	}
	if want != "" && answer.id != want {
		return fmt.Errorf("there is node %s: remove %s from the cluster, or correct its address", answer.id, want)
	}
	if err := l.onHello(answer); err != nil {
		return err
	}
	return c.Conn.SetDeadline(time.Time{})
}

// answerHello is the accepting side of sendHello. It runs in the first Read, so
// that Accept does not wait for it.
func (l *streamLayer) answerHello(c *conn) error {
	if err := c.Conn.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	h, err := readHello(c.in)
	if err != nil {
		return err
	}
	if _, err := c.Conn.Write(l.self().encode()); err != nil {
		return err
	}
	if self := l.self().id; h.want != "" && h.want != self {
		return fmt.Errorf("node %s looks for %s here; this is %s", h.id, h.want, self)
	}
	if err := l.onHello(h); err != nil {
		return err
	}
	return c.Conn.SetDeadline(time.Time{})
}

func (l *streamLayer) trackConn(c *conn) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = c.Conn.Close() // nothing was sent on it
		return nil, net.ErrClosed
	}
	l.open[c] = struct{}{}
	return c, nil
}

// Close ends Accept and every connection: raft's transport would leave those that
// it has accepted open until the other side ends them.
func (l *streamLayer) Close() error {
	err := l.stream.Close()
	l.mu.Lock()
	l.closed = true
	open := make([]*conn, 0, len(l.open))
	for c := range l.open {
		open = append(open, c)
	}
	l.mu.Unlock()
	for _, c := range open {
		_ = c.Close() // whoever uses it sees the error
	}
	return err
}

// conn is one connection. Its deadline applies to each chunk, not to the whole
// message: a record of many megabytes on a slow link would otherwise never
// arrive, and a deadline long enough for it would detect a dead peer late.
type conn struct {
	net.Conn
	layer      *streamLayer
	needsHello bool // accepted, and the hello is still to be read
	in         *bufio.Reader

	mu   sync.Mutex
	step time.Duration // 0: no deadline
}

func (c *conn) Read(p []byte) (int, error) {
	if c.needsHello {
		c.needsHello = false
		if err := c.layer.answerHello(c); err != nil {
			if errors.Is(err, io.EOF) {
				return 0, io.EOF // a port scan, or a peer that gave up
			}
			c.layer.log.Warn("journal: connection refused", "from", c.RemoteAddr(), "error", err)
			return 0, err
		}
	}
	return c.in.Read(p)
}

func (c *conn) Write(p []byte) (n int, err error) {
	for {
		part := p[n:min(n+chunk, len(p))]
		c.mu.Lock()
		if c.step > 0 {
			err = c.Conn.SetDeadline(time.Now().Add(c.step))
		}
		c.mu.Unlock()
		if err != nil {
			return n, err
		}
		k, err := c.Conn.Write(part)
		n += k
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

func (c *conn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.step = 0
	if !t.IsZero() {
		c.step = max(time.Until(t), time.Millisecond)
	}
	return c.Conn.SetDeadline(t)
}

func (c *conn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.open, c)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}
