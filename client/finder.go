// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Finder connects workers to the leader: their sessions are not forwarded. It
// tries the given addresses and those from Also in turn, starting with the one
// that answered last, and follows redirects.
//
// It is safe for concurrent use, and blocks only in connect.
type Finder struct {
	addrs   []string
	connect func(ctx context.Context, addr string) (*grpc.ClientConn, error)

	// extraAddrs returns more addresses, the likeliest first; may be nil.
	extraAddrs func() []string

	mu sync.Mutex
	// attempts counts the connections to an address since it last answered.
	attempts map[string]int
	turn     int
	// redirect is the leader's address according to the last coordinator. It is
	// tried only once, because followers keep naming a dead leader until there is
	// a new one.
	redirect string
}

// NewFinder returns a finder. connect creates the connection to one address.
func NewFinder(addrs []string, connect func(ctx context.Context, addr string) (*grpc.ClientConn, error)) (*Finder, error) {
	if len(addrs) == 0 {
		return nil, errors.New("no coordinator address is given")
	}
	return &Finder{addrs: addrs, connect: connect, attempts: map[string]int{}}, nil
}

// maxHints bounds the addresses taken from Also. They are only hints, and
// forged ones must not keep the finder from the configured addresses.
const maxHints = 8

// Also adds a source of more addresses, such as gossip, likeliest first.
// Whoever answers there must still present a coordinator's certificate. Call it
// before Dial.
func (f *Finder) Also(also func() []string) { f.extraAddrs = also }

func (f *Finder) hints() []string {
	var hints []string
	if f.extraAddrs != nil {
		hints = f.extraAddrs()
	}
	return hints[:min(len(hints), maxHints)]
}

// choose returns the next address to try. Hints and configured addresses
// alternate, so that a stream of forged hints cannot starve the latter. Within
// each list it picks the address with the fewest attempts since it last
// answered.
func (f *Finder) choose() string {
	hints := f.hints()
	f.mu.Lock()
	defer f.mu.Unlock()
	if addr := f.redirect; addr != "" {
		f.redirect = ""
		return addr
	}
	maps.DeleteFunc(f.attempts, func(addr string, _ int) bool {
		return !slices.Contains(hints, addr) && !slices.Contains(f.addrs, addr)
	})
	from := f.addrs
	if f.turn%2 == 0 && len(hints) > 0 {
		from = hints
	}
	f.turn++
	addr := slices.MinFunc(from, func(a, b string) int { return cmp.Compare(f.attempts[a], f.attempts[b]) })
	f.attempts[addr]++
	return addr
}

// Dial connects to the presumed leader. After a redirect or a broken connection
// the caller closes the connection and calls Dial again.
func (f *Finder) Dial(ctx context.Context) (*Found, error) {
	addr := f.choose()
	c, err := f.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &Found{conn: c, finder: f, Addr: addr}, nil
}

// Found is a connection of a Finder.
type Found struct {
	// Addr is the address that it is connected to.
	Addr   string
	conn   *grpc.ClientConn
	finder *Finder
	// answered fires at the first successful call.
	answered sync.Once
}

// Close closes the connection.
func (c *Found) Close() error { return c.conn.Close() }

// noteLeaderRedirect records the outcome of a call and returns err. If the coordinator
// names another one as the leader, the next Dial goes there.
func (c *Found) noteLeaderRedirect(err error) error {
	if err == nil {
		c.answered.Do(func() {
			c.finder.mu.Lock()
			delete(c.finder.attempts, c.Addr)
			c.finder.turn = 0
			c.finder.mu.Unlock()
		})
		return nil
	}
	s, ok := status.FromError(err)
	if !ok || s.Code() != codes.Unavailable {
		return err
	}
	for _, d := range s.Details() {
		if d, ok := d.(*volleyv1.NotLeader); ok && d.GetLeaderAddr() != "" && d.GetLeaderAddr() != c.Addr {
			c.finder.mu.Lock()
			c.finder.redirect = d.GetLeaderAddr()
			c.finder.mu.Unlock()
		}
	}
	return err
}

// Invoke implements grpc.ClientConnInterface.
func (c *Found) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return c.noteLeaderRedirect(c.conn.Invoke(ctx, method, args, reply, opts...))
}

// NewStream implements grpc.ClientConnInterface.
func (c *Found) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	cs, err := c.conn.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, c.noteLeaderRedirect(err)
	}
	return &notedStream{ClientStream: cs, note: c.noteLeaderRedirect}, nil
}
