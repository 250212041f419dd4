// SPDX-License-Identifier: Apache-2.0

package journal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/internal/testing/porttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// tcp is a Stream over loopback that a test can cut.
type tcp struct {
	net.Listener
	mu    sync.Mutex
	cut   bool
	dials int // tries of this node, also those in vain
	conns map[net.Conn]bool
}

var errCut = errors.New("the line is cut")

func listen(t testing.TB) *tcp {
	t.Helper()
	// The port stays with the test: were it another's once the node is stopped, the
	// peers of a node "a" would take the "a" of another test's cluster for it.
	return &tcp{Listener: porttest.Listen(t), conns: map[net.Conn]bool{}}
}

func (s *tcp) keep(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cut {
		return nil, errors.Join(errCut, c.Close())
	}
	s.conns[c] = true
	return c, nil
}

func (s *tcp) Accept() (net.Conn, error) {
	for {
		c, err := s.keep(s.Listener.Accept())
		if !errors.Is(err, errCut) {
			return c, err
		}
	}
}

func (s *tcp) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	s.mu.Lock()
	s.dials++
	s.mu.Unlock()
	return s.keep(net.DialTimeout("tcp", addr, timeout))
}

func (s *tcp) dialled() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dials
}

// sever cuts the node off, or ends that.
func (s *tcp) sever(cut bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cut = cut
	if cut {
		for c := range s.conns {
			_ = c.Close() // whoever uses it sees the error
		}
		clear(s.conns)
	}
}

// node is a member of a trio. A goroutine takes its events.
type node struct {
	t    testing.TB
	id   string
	dir  string
	cfg  journal.RaftConfig // what differs from the default
	line *tcp
	log  logs

	j    *journal.Raft
	stop chan struct{}
	wg   sync.WaitGroup

	mu      sync.Mutex
	changed chan struct{} // closed and made anew with every event
	leading bool
	stint   int // counts the times that it began to lead
	term    uint64
	state   string   // restored
	records []string // after that
	failed  error
	own     int
}

// logs is what a node has logged, for a test that fails.
type logs struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logs) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

const beat = 250 * time.Millisecond

// hang bounds every wait, also on a machine that is busy with other things.
const hang = 3 * time.Minute

func newNode(t testing.TB, id string) *node {
	n := &node{t: t, id: id, dir: filepath.Join(t.TempDir(), id), changed: make(chan struct{})}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of %s:\n%s", id, n.log.String())
		}
		if err := n.close(); err != nil {
			t.Errorf("close %s: %v", id, err)
		}
	})
	return n
}

// start opens the node; join says that a new directory waits to be admitted.
func (n *node) start(join bool) *node {
	n.t.Helper()
	cfg := n.cfg
	n.line = listen(n.t)
	cfg.Stream, cfg.Join = n.line, join
	return n.open(cfg)
}

// open opens the node over the Stream or Transport of cfg.
func (n *node) open(cfg journal.RaftConfig) *node {
	n.t.Helper()
	cfg.Dir, cfg.NodeID = n.dir, n.id
	if cfg.Heartbeat == 0 {
		cfg.Heartbeat = beat
	}
	cfg.Autopilot.Stable = 2 * beat
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.NewTextHandler(&n.log, nil))
	}
	j, err := journal.OpenRaft(cfg)
	if err != nil {
		n.t.Fatalf("open %s: %v", n.id, err)
	}
	n.mu.Lock()
	n.j, n.stop = j, make(chan struct{})
	n.leading, n.state, n.records, n.own = false, "", nil, 0
	n.mu.Unlock()
	n.wg.Add(1)
	go n.run(n.stop)
	return n
}

func (n *node) run(stop <-chan struct{}) {
	defer n.wg.Done()
	for {
		select {
		case <-stop:
			return
		case <-n.j.Ready():
		}
		for ev, ok := n.j.Next(); ok; ev, ok = n.j.Next() {
			n.take(ev)
		}
	}
}

func (n *node) take(ev journal.Event) {
	var state []byte
	if ev.Snapshot != nil {
		var err error
		state, err = io.ReadAll(ev.Snapshot)
		if err = errors.Join(err, ev.Snapshot.Close()); err != nil {
			n.t.Errorf("node %s: snapshot: %v", n.id, err)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch ev.Kind {
	case journal.EventRestore:
		n.state, n.records = string(state), nil
	case journal.EventCommitted:
		for _, r := range ev.Records {
			n.records = append(n.records, string(r.Data))
		}
		if ev.Own {
			n.own += len(ev.Records)
		}
	case journal.EventLeading:
		n.leading, n.term = true, ev.Term
		n.stint++
	case journal.EventFollowing:
		n.leading = false
	case journal.EventFailed:
		n.leading, n.failed = false, ev.Err
	}
	close(n.changed)
	n.changed = make(chan struct{})
}

// close ends the node; nothing if it has ended.
func (n *node) close() error {
	if n.j == nil {
		return nil
	}
	close(n.stop)
	n.wg.Wait()
	err := n.j.Close()
	n.j = nil
	n.mu.Lock()
	n.leading = false
	n.mu.Unlock()
	return err
}

func (n *node) kill() {
	n.t.Helper()
	if err := n.close(); err != nil {
		n.t.Fatalf("close %s: %v", n.id, err)
	}
}

// until waits until ok holds; it is asked after every event and now and then.
func (n *node) until(what string, ok func() bool) {
	n.t.Helper()
	limit := time.NewTimer(hang)
	defer limit.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		n.mu.Lock()
		done, changed := ok(), n.changed
		n.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-limit.C:
			n.t.Fatalf("node %s: not in time: %s; members %+v, stats %+v", n.id, what, n.j.Members(), n.j.Stats())
		}
	}
}

// until waits until ok holds.
func (c *trio) until(what string, ok func() bool) {
	c.t.Helper()
	waittest.Until(c.t, what, ok)
}

func (n *node) leads() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leading
}

// all is what the node's state stands for.
func (n *node) all() string {
	out := n.state
	for _, r := range n.records {
		out += r + " "
	}
	return out
}

// trio is a cluster of nodes, made as people make one: a first node, and others
// that join.
type trio struct {
	t     testing.TB
	nodes []*node
	want  string // all that was acknowledged
	n     int
}

func newTrio(t testing.TB, size int, cfg journal.RaftConfig) *trio {
	t.Helper()
	c := &trio{t: t}
	for i := range size {
		n := newNode(t, string(rune('a'+i)))
		n.cfg = cfg
		c.nodes = append(c.nodes, n.start(i > 0))
		if i > 0 {
			c.admit(n, false)
		}
	}
	// All have to know that all vote: the list of the leader is ahead of what is
	// committed, and two that are left of three, one of which takes the other for a
	// member without a vote, never agree on a leader.
	for _, n := range c.nodes {
		n.until("knows that all vote", func() bool {
			voters := 0
			for _, m := range n.j.Members() {
				if m.Voter {
					voters++
				}
			}
			return voters == size
		})
	}
	c.leader()
	return c
}

// leader waits until one of the running nodes leads.
func (c *trio) leader(but ...*node) *node {
	c.t.Helper()
	limit := time.NewTimer(hang)
	defer limit.Stop()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		for _, n := range c.nodes {
			skip := n.j == nil
			for _, b := range but {
				skip = skip || b == n
			}
			if !skip && n.leads() {
				return n
			}
		}
		select {
		case <-tick.C:
		case <-limit.C:
			c.t.Fatal("no leader in time")
		}
	}
}

// onLeader repeats an operation of the leader, which may change on a busy machine.
func (c *trio) onLeader(f func(*node) error) {
	c.t.Helper()
	for {
		err := f(c.leader())
		if err == nil {
			return
		}
		if !errors.Is(err, journal.ErrNotLeader) {
			c.t.Fatal(err)
		}
	}
}

func (c *trio) admit(n *node, empty bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), hang)
	defer cancel()
	c.onLeader(func(l *node) error {
		err := l.j.Join(ctx, n.id, n.line.Addr().String(), empty)
		if errors.Is(err, journal.ErrUnsafe) && ctx.Err() == nil {
			return journal.ErrNotLeader // on a busy machine, the leader has not heard of the third for a moment: again
		}
		return err
	})
	n.until("admitted", func() bool { return n.j.Admission() == journal.Admitted })
}

func (c *trio) voter(id string) {
	c.t.Helper()
	l := c.leader()
	l.until(id+" is a voter", func() bool {
		for _, m := range l.j.Members() {
			if m.ID == id {
				return m.Voter
			}
		}
		return false
	})
}

// stints is how often the node has begun to lead. Who waits for the end of a
// leadership waits for another one too: on a busy machine the node may have lost it
// and won it again by the time that somebody looks.
func (n *node) stints() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.stint
}

func (c *trio) stints() (all int) {
	for _, n := range c.nodes {
		all += n.stints()
	}
	return all
}

// put commits k records more, whoever leads. What became undecided is proposed
// again under a new name, so that a record counts once.
func (c *trio) put(k int, but ...*node) {
	c.t.Helper()
	for range k {
		for done := false; !done; {
			l := c.leader(but...)
			stint := l.stints()
			c.n++
			text := fmt.Sprint("r", c.n)
			if err := l.j.Propose([]byte(text)); errors.Is(err, journal.ErrNotLeader) {
				l.until("following", func() bool { return !l.leading || l.stint != stint })
				continue
			} else if err != nil {
				c.t.Fatal(err)
			}
			l.until("committed", func() bool {
				done = len(l.records) > 0 && l.records[len(l.records)-1] == text
				return done || !l.leading || l.stint != stint
			})
			if done {
				c.want += text + " "
			}
		}
	}
}

// agree waits until every running node has all that was acknowledged, in order.
// Records that were undecided may lie between.
func (c *trio) agree() {
	c.t.Helper()
	for _, n := range c.nodes {
		if n.j != nil {
			n.until("has "+c.want, func() bool { return subsequence(c.want, n.all()) })
		}
	}
	var first string
	for _, n := range c.nodes {
		if n.j == nil {
			continue
		}
		n.mu.Lock()
		all := n.all()
		n.mu.Unlock()
		if first == "" {
			first = all
		} else if all != first {
			c.t.Fatalf("node %s has %q, another one %q", n.id, all, first)
		}
	}
}

// subsequence says that all words of want are in have, in that order.
func subsequence(want, have string) bool {
	var w, h string
	wr, hr := want, have
	next := func(s *string) (string, bool) {
		for i := range len(*s) {
			if (*s)[i] == ' ' {
				word := (*s)[:i]
				*s = (*s)[i+1:]
				return word, true
			}
		}
		return "", false
	}
	for {
		var ok bool
		if w, ok = next(&wr); !ok {
			return true
		}
		for h = ""; h != w; {
			if h, ok = next(&hr); !ok {
				return false
			}
		}
	}
}
