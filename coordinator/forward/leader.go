// SPDX-License-Identifier: Apache-2.0

package forward

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Leader is what a coordinator knows of the leader.
type Leader struct {
	// ID and Addr are empty while none is known.
	ID, Addr string
	// Here is set if this coordinator leads and accepts commands.
	Here bool
}

// pollInterval is how often the leader is polled while a call waits for one.
// The journal has no notification for it.
const pollInterval = 10 * time.Millisecond

// remote is another coordinator, for as long as it leads.
type remote struct {
	Leader
	conn *grpc.ClientConn
	// ctx ends when another coordinator becomes leader.
	ctx  context.Context
	stop context.CancelFunc
}

// connPool holds the connections to other coordinators and tracks the remote
// leader. Its watch goroutine runs while forwarded calls are in progress.
type connPool struct {
	cfg Config

	mu       sync.Mutex
	leader   *remote
	users    int
	watched  bool
	conns    map[string]*grpc.ClientConn
	closed   bool
	quit     chan struct{}
	watching sync.WaitGroup
}

func newConnPool(c Config) *connPool {
	return &connPool{cfg: c, conns: map[string]*grpc.ClientConn{}, quit: make(chan struct{})}
}

func (l *connPool) close() {
	l.mu.Lock()
	if !l.closed {
		l.closed = true
		close(l.quit)
	}
	l.disconnect()
	for _, c := range l.conns {
		_ = c.Close() // fails only if already closed
	}
	clear(l.conns)
	l.mu.Unlock()
	l.watching.Wait()
}

// disconnect ends the calls to the previous leader. Called with mu held.
func (l *connPool) disconnect() {
	if l.leader != nil {
		l.leader.stop()
		l.leader = nil
	}
}

// conn returns the connection to an address. Called with mu held.
func (l *connPool) conn(addr string) (*grpc.ClientConn, error) {
	if c := l.conns[addr]; c != nil {
		return c, nil
	}
	c, err := l.cfg.Dial(addr)
	if err == nil {
		l.conns[addr] = c
	}
	return c, err
}

// acquire returns the connection to the given leader. The caller must call
// release.
func (l *connPool) acquire(leader Leader) (*remote, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, errStopping
	}
	if l.leader == nil || l.leader.Leader != leader {
		l.disconnect()
		conn, err := l.conn(leader.Addr)
		if err != nil {
			return nil, status.Errorf(codes.Unavailable, "connect to the leader %s at %s: %v", leader.ID, leader.Addr, err)
		}
		ctx, stop := context.WithCancel(context.Background())
		l.leader = &remote{Leader: leader, conn: conn, ctx: ctx, stop: stop}
	}
	l.users++
	if !l.watched {
		l.watched = true
		l.watching.Add(1)
		go l.watch()
	}
	return l.leader, nil
}

func (l *connPool) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.users--
}

// watch cancels the calls to a deposed leader. It may be stopped or
// partitioned, and its connection would not fail for a long time.
func (l *connPool) watch() {
	defer l.watching.Done()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-l.quit:
			return
		}
		leader := l.cfg.Leader()
		l.mu.Lock()
		if l.users == 0 {
			l.watched = false
			l.mu.Unlock()
			return
		}
		// Every election has a moment without a leader, even one that the old
		// leader wins. So calls are cancelled only once another coordinator leads.
		if l.leader != nil && (leader.Here || leader.ID != "" && leader != l.leader.Leader) {
			l.disconnect()
		}
		l.mu.Unlock()
	}
}

// awaitReady waits until the connection is ready. If it returns false, nothing
// was sent.
func awaitReady(ctx context.Context, c *grpc.ClientConn) bool {
	for {
		s := c.GetState()
		switch s {
		case connectivity.Ready:
			return true
		case connectivity.Idle:
			c.Connect()
		case connectivity.Shutdown:
			return false
		}
		if !c.WaitForStateChange(ctx, s) {
			return false
		}
	}
}

// triedLeaders records the failed attempts, for the error message.
type triedLeaders struct{ list []string }

func (t *triedLeaders) add(l Leader, why string) {
	if t == nil {
		return
	}
	text := fmt.Sprintf("%s at %s: %s", l.ID, l.Addr, why)
	if !slices.Contains(t.list, text) {
		t.list = append(t.list, text)
	}
}

func (t *triedLeaders) err(c *Config, leader Leader) error {
	text := "no coordinator leads: fewer than half of them may be up; " + c.Self + " was asked"
	if len(t.list) > 0 {
		text = "the leader could not be reached: " + c.Self + " asked " + strings.Join(t.list, "; ")
	}
	if c.Trouble != nil {
		if err := c.Trouble(); err != nil {
			text += "; and " + c.Self + " cannot lead well: " + err.Error()
		}
	}
	return notLeader(text, leader)
}

// notLeader is the status of a call that no coordinator has executed.
func notLeader(text string, l Leader) error {
	return withDetail(status.New(codes.Unavailable, text), &volleyv1.NotLeader{LeaderId: l.ID, LeaderAddr: l.Addr, Untouched: true})
}

func withDetail(s *status.Status, d *volleyv1.NotLeader) error {
	// It fails only for codes.OK.
	if with, err := s.WithDetails(d); err == nil {
		s = with
	}
	return s.Err()
}

// Redirect returns the error with which a follower answers a call that only the
// leader serves and that is not forwarded.
func Redirect(l Leader) error {
	text := "this coordinator does not lead, and knows of no leader"
	if l.ID != "" && !l.Here {
		text = fmt.Sprintf("this coordinator does not lead: %s at %s does", l.ID, l.Addr)
	}
	if l.Here {
		l = Leader{}
	}
	return withDetail(status.New(codes.Unavailable, text), &volleyv1.NotLeader{LeaderId: l.ID, LeaderAddr: l.Addr})
}

// Detail returns the NotLeader detail of an error, or nil.
func Detail(err error) *volleyv1.NotLeader {
	s, ok := status.FromError(err)
	if !ok || s.Code() != codes.Unavailable {
		return nil
	}
	for _, d := range s.Details() {
		if d, ok := d.(*volleyv1.NotLeader); ok {
			return d
		}
	}
	return nil
}

var errStopping = status.Error(codes.Unavailable, "the coordinator is stopping")
