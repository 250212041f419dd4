// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/permit"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// permitService connects the streams that ask for permits with the
// permit.Authority. The authority exists from the first request until this
// coordinator loses leadership.
type permits struct {
	log   *slog.Logger
	clock string // identifies the machine and boot that clock.Now refers to

	mu        sync.Mutex
	engine    Engine
	authority *permit.Authority
	epoch     uint64
	// changes counts the events that would make an authority stale while it is
	// being created.
	changes uint64
	last    clock.Moment
	timer   *time.Timer
	timerAt clock.Moment
	peers   map[permit.Source]*permitPeer
	users   users
	// end is closed when this coordinator loses leadership.
	end chan struct{}
}

// permitPeer is the stream of one source.
type permitPeer struct {
	name   string
	user   string // of a program; jobs have their own
	number uint64 // grows with each stream of a source
	send   func(*volleyv1.PermitResponse)
	sent   int64 // timestamp of the request that has no answer yet
	gone   bool  // its stream has ended
}

func newPermits(log *slog.Logger) *permits {
	return &permits{log: log, clock: bootID(), peers: map[permit.Source]*permitPeer{}, users: users{}, end: make(chan struct{})}
}

// leadershipEnded returns a channel that is closed when the current leadership ends.
func (p *permits) leadershipEnded() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.end
}

// endLeadership drops the state of the current leadership. Called under mu.
func (p *permits) finish() {
	p.authority = nil
	p.changes++
	clear(p.peers)
	clear(p.users)
	close(p.end)
	p.end = make(chan struct{})
	if p.timer != nil {
		p.timer.Stop()
		p.timerAt = 0
	}
}

// bootID identifies the monotonic clock. Without a boot ID from the system,
// each process gets a random one, and a restart is treated like a change of
// machine.
func bootID() string {
	if b, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
		if host, err := os.Hostname(); err == nil { // containers of one machine share it, and its clock
			return host + "/" + strings.TrimSpace(string(b))
		}
	}
	return strconv.FormatUint(rand.Uint64(), 16)
}

// now is strictly increasing, so that grants before and after a message can be
// told apart.
func (p *permits) now() clock.Moment {
	p.last = max(clock.Now(), p.last+1)
	return p.last
}

// request handles one message from a source's stream.
func (p *permits) request(ctx context.Context, src permit.Source, peer *permitPeer, m *volleyv1.PermitRequest) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	p.mu.Lock()
	for src < firstProgram { // a program's user is known from its stream
		unknown := p.users.unknown(m)
		if len(unknown) == 0 {
			break
		}
		p.mu.Unlock()
		if err := p.findUsers(ctx, unknown); err != nil {
			return err
		}
		p.mu.Lock()
	}
	defer p.mu.Unlock()
	if p.authority == nil || peer.gone {
		return nil // leadership or the stream has ended
	}
	switch old := p.peers[src]; {
	case old == peer:
	case old != nil && old.number > peer.number:
		return nil // it was replaced
	default:
		p.authority.Leave(src)
		p.peers[src] = peer
	}
	peer.sent = m.GetSent()
	if m.GetEpoch() != p.epoch {
		permit.DropCredits(m)
	}
	p.authority.Request(p.now(), time.Now().UnixMilli(), src, m)
	p.grantPermits()
	if peer.sent != 0 {
		p.answer(peer, p.now(), &volleyv1.PermitResponse{})
	}
	return nil
}

// leave handles the end of a stream.
func (p *permits) leave(src permit.Source, peer *permitPeer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	peer.gone = true
	if p.peers[src] != peer {
		return
	}
	delete(p.peers, src)
	if p.authority != nil {
		p.authority.Leave(src)
	}
}

// ensureAuthority creates the authority from the durable state, if there is
// none.
func (p *permits) begin(ctx context.Context) error {
	for {
		p.mu.Lock()
		there, changes, engine := p.authority != nil, p.changes, p.engine
		p.mu.Unlock()
		if there {
			return nil
		}
		var stored []permit.Stored
		err := engine.View(ctx, func(st *state.State) {
			stored = stored[:0]
			for _, l := range st.Limits().All() {
				stored = append(stored, permit.Stored{Limit: l.Limit, Ledger: l.Ledger, Tally: l.Tally})
			}
		})
		if err != nil {
			return err
		}
		p.mu.Lock()
		if p.authority == nil && p.changes == changes {
			p.authority, p.epoch = permit.New(p.clock, p.now(), stored), rand.Uint64()|1
			p.authority.User = p.user
		}
		p.mu.Unlock()
	}
}

// reset handles the loss of leadership.
func (p *permits) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.finish()
}

// updateLimit applies a change of a limit's settings.
func (p *permits) updateLimit(e state.LimitEffect) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changes++
	if p.authority == nil {
		return
	}
	if e.Limit == nil {
		p.authority.Delete(e.Name)
	} else {
		p.authority.Set(e.Limit)
	}
	p.grantPermits()
}

// grantPermits hands out the permits that are available, and journals the reservations that
// they need. Called under mu.
func (p *permits) grantPermits() {
	now := p.now()
	answers, again := p.authority.Grant(now, time.Now().UnixMilli())
	for src, r := range answers {
		if peer := p.peers[src]; peer != nil {
			p.answer(peer, now, r)
		}
	}
	for _, n := range p.authority.NearlyUsedUp() {
		p.log.Warn("a limit is nearly used up", "limit", n.Limit, "counts", n.Rate.GetDimension(), "used", n.Used, "amount", n.Rate.GetAmount(), "window", rateWindow(n.Rate))
	}
	if r := p.authority.Reserve(now); r != nil {
		go p.reserve(p.authority, r)
	}
	p.wakeAt(now, again)
}

// rateWindow is the window of a rate as text, for the log.
func rateWindow(r *volleyv1.Rate) string {
	switch r.GetCalendar() {
	case volleyv1.Calendar_CALENDAR_DAY:
		return "calendar-day"
	case volleyv1.Calendar_CALENDAR_MONTH:
		return "calendar-month"
	}
	return (time.Duration(r.GetWindowMs()) * time.Millisecond).String()
}

// answer sends a response, stamped with the coordinator's clock.
func (p *permits) answer(peer *permitPeer, now clock.Moment, r *volleyv1.PermitResponse) {
	r.Now, r.Epoch = int64(now), p.epoch
	if p.authority.CoversHeldSlots(now) {
		r.Sent, peer.sent = peer.sent, 0
	}
	if r.GetSent() != 0 || len(r.GetBlocks())+len(r.GetRefused())+len(r.GetLost()) > 0 {
		peer.send(r)
	}
}

// longestWait is the longest time between ticks: ledgers must be renewed and
// slots expire even without requests.
const longestWait = 250 * time.Millisecond

func (p *permits) wakeAt(now, again clock.Moment) {
	if again == 0 && !p.authority.Busy() {
		return
	}
	at := now.Add(longestWait)
	if again > 0 {
		at = min(at, max(again, now.Add(time.Millisecond)))
	}
	if p.timerAt > now && p.timerAt <= at {
		return
	}
	p.timerAt = at
	if p.timer == nil {
		p.timer = time.AfterFunc(at.Sub(now), p.tick)
		return
	}
	p.timer.Reset(at.Sub(now))
}

func (p *permits) tick() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timerAt = 0
	if p.authority != nil {
		p.grantPermits()
	}
}

// reserve makes a ledger durable.
func (p *permits) reserve(a *permit.Authority, r *journalv1.LimitReserve) {
	// No timeout: the engine answers when the entry is durable or leadership has
	// ended.
	_, err := p.engine.Do(context.Background(), &journalv1.Entry{Op: &journalv1.Entry_LimitReserve{LimitReserve: r}})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.authority != a {
		return
	}
	if err != nil {
		p.log.Warn("cannot journal the reservation of limits; no permits are granted", "error", err)
		a.ReserveFailed() // usually leadership has ended, and reset follows
		p.wakeAt(p.now(), 0)
		return
	}
	a.Reserved()
	p.grantPermits()
	for _, peer := range p.peers {
		if peer.sent != 0 { // its answer was waiting for this ledger
			p.answer(peer, p.now(), &volleyv1.PermitResponse{})
		}
	}
}

// reportUsage journals what was used under limits when a coordinator stops, so that the next
// leader need not wait until the last reservation expires.
func (p *permits) reportUsage(ctx context.Context) {
	p.mu.Lock()
	var r *journalv1.LimitReserve
	if p.authority != nil {
		r = p.authority.FinalReserve(p.now())
	}
	p.finish()
	p.mu.Unlock()
	if r == nil {
		return
	}
	if _, err := p.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_LimitReserve{LimitReserve: r}}); err != nil {
		p.log.Debug("cannot journal the final usage of limits", "error", err)
	}
}

// LimitInfo returns the current use of a limit; nil if it is unknown.
func (d *Dispatcher) LimitInfo(ctx context.Context, name string) *volleyv1.LimitInfo {
	p := d.permits
	if err := p.begin(ctx); err != nil {
		return nil // not the leader
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.authority == nil {
		return nil
	}
	m, clients := p.authority.Info(p.now(), time.Now().UnixMilli(), name)
	for _, c := range clients {
		l := &volleyv1.LimitClient{User: p.user(c.Source, c.Job), Granted: c.Granted, Waiting: c.Waiting, Held: c.Held}
		if peer := p.peers[c.Source]; peer != nil {
			l.Node = peer.name
		}
		if c.Job != 0 {
			l.JobId = strconv.FormatUint(c.Job, 10)
		}
		m.Clients = append(m.Clients, l)
	}
	return m
}

// ResumeLimit ends a pause that the remote service has asked for, even under an
// earlier leader.
func (d *Dispatcher) ResumeLimit(ctx context.Context, name string) error {
	p := d.permits
	if err := p.begin(ctx); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.authority != nil {
		p.authority.Resume(name)
		p.grantPermits()
	}
	return nil
}

// permitPeer returns a peer that answers through this session.
func (s *session) permitPeer() *permitPeer {
	return &permitPeer{name: s.hello.GetName(), send: func(r *volleyv1.PermitResponse) {
		s.queue(func(m *volleyv1.ConnectResponse) { m.Permits = joinPermits(m.GetPermits(), r) })
	}}
}

// joinPermits merges two responses that have not been sent yet.
func joinPermits(a, b *volleyv1.PermitResponse) *volleyv1.PermitResponse {
	if a == nil || a.GetEpoch() != b.GetEpoch() {
		return b // what an earlier authority gave is void
	}
	a.Now, a.Sent = b.GetNow(), max(a.GetSent(), b.GetSent())
	a.Blocks = append(a.Blocks, b.GetBlocks()...)
	a.Refused = append(a.Refused, b.GetRefused()...)
	a.Lost = append(a.Lost, b.GetLost()...)
	return a
}
