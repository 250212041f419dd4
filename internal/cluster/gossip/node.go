// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// maxDirectRecipients is how many members get an urgent record directly.
const maxDirectRecipients = 64

// ErrClosed says that the node was closed or has left.
var ErrClosed = errors.New("gossip: closed")

// Node is one member. Its methods are safe for concurrent use.
type Node struct {
	cfg        Config
	name       string
	log        *logBridge
	table      *memberTable
	events     *eventQueue
	broadcasts *memberlist.TransmitLimitedQueue
	memberlist *memberlist.Memberlist
	addr       netip.AddrPort

	transport memberlist.NodeAwareTransport

	meta atomic.Pointer[[]byte]

	ctx    context.Context //nolint:containedctx // it is the lifetime of the node
	cancel context.CancelFunc
	wg     sync.WaitGroup
	joiner joiner

	// Serialises Update, Leave and Close: memberlist reads its own entry without
	// a lock in UpdateNode, and panics when Leave comes after Shutdown.
	opMu sync.Mutex

	mu     sync.Mutex
	closed bool
	left   bool
	// own is this node's record. hint is the current hint, published the one encoded in own.
	own       record
	hint      Hint
	published Hint
	// publishedAt is when a hint was last published.
	publishedAt time.Time
	// sentDirectlyAt is when one was last sent to members directly.
	sentDirectlyAt time.Time
	dirty          bool
	// reprobing has the members that are being probed a second time.
	reprobing map[string]bool
}

// Open starts a node and returns as soon as it listens; it joins its seeds in
// the background. The context bounds Open alone.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	meta, err := cfg.Meta.encode()
	if err != nil {
		return nil, err
	}
	transport := cfg.Transport
	if transport == nil {
		if transport, err = newNetTransport(ctx, cfg.Bind, cfg.Advertise, cfg.Seeds, cfg.AnyPort); err != nil {
			return nil, err
		}
	}
	n := &Node{
		cfg:       cfg,
		name:      memberName(cfg.ID, cfg.Epoch),
		log:       newLogBridge(cfg.Logger),
		events:    newEventQueue(cfg.Events),
		reprobing: make(map[string]bool),

		transport: transport,
	}
	n.meta.Store(&meta)
	n.table = newMemberTable(n.name, n.events)
	n.own = record{id: cfg.ID, epoch: cfg.Epoch, keys: cfg.Keyring.fingerprints()}
	conf := cfg.memberlistConfig(n.log)
	n.broadcasts = &memberlist.TransmitLimitedQueue{
		NumNodes:       func() int { return int(n.table.present.Load()) },
		RetransmitMult: conf.RetransmitMult,
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())

	d := delegate{n}
	conf.Transport = transport
	conf.Delegate, conf.Events, conf.Ping, conf.Alive = d, d, d, d
	conf.DisableTcpPingsForNode = n.onProbeTimeout
	ip, port, err := transport.FinalAdvertiseAddr("", 0)
	if err == nil {
		addr, _ := netip.AddrFromSlice(ip)
		n.addr = netip.AddrPortFrom(addr.Unmap(), uint16(port))
		conf.BindPort, conf.AdvertisePort = port, port
		n.memberlist, err = memberlist.Create(conf)
	}
	if err != nil {
		n.cancel()
		return nil, errors.Join(fmt.Errorf("gossip: %w", err), transport.Shutdown())
	}
	n.joiner = joiner{
		memberlist: n.memberlist, table: n.table, log: n.log, self: n.addr, interval: cfg.Interval, stopped: n.isClosedOrLeft,
		wake: make(chan struct{}, 1), joined: make(chan struct{}), seeds: slices.Clone(cfg.Seeds),
	}
	cfg.Keyring.watch(n.publishKeys)
	// No broadcast: the record reaches the seed with the first exchange, and
	// nodes that start together have enough to send.
	n.publish(nil, false)
	n.wg.Go(n.maintenanceLoop)
	n.wg.Go(func() { n.joiner.run(n.ctx) })
	if cfg.Events != nil {
		n.wg.Go(func() { n.events.run(n.ctx) })
	}
	return n, nil
}

// Addr returns the advertised address.
func (n *Node) Addr() netip.AddrPort { return n.addr }

// Members returns all known members sorted by id, including this node and those
// that died or left within the last hour.
func (n *Node) Members() []Member {
	seen := n.table.members()
	all := make([]Member, len(seen))
	for i, m := range seen {
		all[i] = *m
	}
	return all
}

// Leader returns the coordinator that claims leadership in the highest term. It
// is a hint: a former leader redirects to the current one.
func (n *Node) Leader() (Member, bool) {
	claims := n.table.filter(func(m *Member) bool {
		return m.State.present() && m.Meta.Role == Coordinator && m.Hint.Leads
	})
	if len(claims) == 0 {
		return Member{}, false
	}
	return *slices.MaxFunc(claims, func(a, b *Member) int {
		return cmp.Or(cmp.Compare(a.Hint.Term, b.Hint.Term), a.HintAt.Compare(b.HintAt))
	}), true
}

// Coordinators returns the coordinators that have not left, most promising
// first: the leader, then alive, suspect and dead ones. One may only seem dead
// because this node's own network is down.
func (n *Node) Coordinators() []Member {
	leader, _ := n.Leader()
	rank := func(m *Member) int {
		if m.ID == leader.ID {
			return 0
		}
		return int(m.State)
	}
	found := n.table.filter(func(m *Member) bool { return m.Meta.Role == Coordinator && m.State != Left })
	slices.SortFunc(found, func(a, b *Member) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.ID, b.ID))
	})
	all := make([]Member, len(found))
	for i, m := range found {
		all[i] = *m
	}
	return all
}

// Lacking returns the ids of present members that have not announced the key.
// They would be cut off if it were used now.
func (n *Node) Lacking(key []byte) []string {
	var ids []string
	want := fingerprint(key)
	for _, m := range n.table.members() {
		if m.State.present() && !hasKey(m.keys, want) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// NotUsing returns the ids of present members that have not announced that they
// encrypt with the key. They would be cut off if the other keys were removed
// now.
func (n *Node) NotUsing(key []byte) []string {
	var ids []string
	want := fingerprint(key)
	for _, m := range n.table.members() {
		if m.State.present() && (len(m.keys) == 0 || m.keys[0] != want) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Update changes the node's Meta.
func (n *Node) Update(meta Meta) error {
	b, err := meta.encode()
	if err != nil {
		return err
	}
	n.opMu.Lock()
	defer n.opMu.Unlock()
	if n.isClosedOrLeft() {
		return ErrClosed
	}
	n.meta.Store(&b)
	// The error only says that the broadcast is not finished yet. Waiting for it
	// could take as long as a network outage.
	_ = n.memberlist.UpdateNode(time.Nanosecond)
	return nil
}

// Hint replaces the node's hint. Members learn of it within seconds, of a
// change of leadership within a few tenths of a second, and most of them of new
// marks at once.
func (n *Node) Hint(h Hint) error {
	if _, err := h.encode(); err != nil {
		return err
	}
	n.mu.Lock()
	if n.closed || n.left {
		n.mu.Unlock()
		return ErrClosed
	}
	n.hint = h
	n.dirty = h != n.published
	newMarks := n.dirty && h.hasNewMarks(n.published) && time.Since(n.sentDirectlyAt) >= n.hintInterval()
	if newMarks {
		n.sentDirectlyAt = time.Now()
	}
	due := n.dirty && (newMarks || h.leadershipChanged(n.published) || time.Since(n.publishedAt) >= n.hintInterval())
	n.mu.Unlock()
	if due {
		n.publish(nil, true)
	}
	if newMarks {
		n.sendRecordDirectly(Worker)
	}
	return nil
}

// hintInterval is the least time between a node's hints: a second by default, longer in
// large clusters, so that all nodes together send about a hundred a second.
func (n *Node) hintInterval() time.Duration {
	return 2 * n.cfg.Interval * time.Duration(max(1, n.table.present.Load()/100))
}

// publish gives the node's record a new sequence number. With spread it is
// broadcast; otherwise it travels with the full exchanges. done, if not nil, is
// closed when the broadcast has ended.
func (n *Node) publish(done chan struct{}, spread bool) {
	n.mu.Lock()
	n.own.seq++
	if b, err := n.hint.encode(); err == nil {
		n.own.hint = b
	}
	n.published, n.publishedAt, n.dirty = n.hint, time.Now(), false
	rec := n.own
	// Update the table before the broadcast, and under the lock to keep the
	// order.
	n.table.applyRecord(rec, n.publishedAt)
	if spread {
		n.broadcasts.QueueBroadcast(&broadcast{name: "r/" + n.name, msg: rec.append([]byte{wireVersion, kindRecord}), done: done})
	}
	n.mu.Unlock()
}

// supersede republishes the node's record with a number above seq if it is behind.
func (n *Node) supersede(seq uint64) {
	n.mu.Lock()
	behind := n.own.seq < seq
	if behind {
		n.own.seq = seq
	}
	n.mu.Unlock()
	if behind {
		n.publish(nil, true)
	}
}

// publishKeys tells others which keys this node has now.
func (n *Node) publishKeys() {
	n.mu.Lock()
	n.own.keys = n.cfg.Keyring.fingerprints()
	closed := n.closed
	n.mu.Unlock()
	if !closed {
		n.publish(nil, true)
	}
}

// maintenanceLoop expires suspicions, publishes a pending hint and reports duplicate ids,
// once per interval.
func (n *Node) maintenanceLoop() {
	ticker := time.NewTicker(n.cfg.Interval)
	defer ticker.Stop()
	rivals := make(map[string]bool)
	for {
		select {
		case <-n.ctx.Done():
			return
		case <-ticker.C:
		}
		now := time.Now()
		n.table.expire(now, 30*n.cfg.Interval)
		n.mu.Lock()
		due := n.dirty && now.Sub(n.publishedAt) >= n.hintInterval()
		n.mu.Unlock()
		if due {
			n.publish(nil, true)
		}
		n.reportRivals(rivals, now)
	}
}

// reportRivals logs each id that two live processes claim, once. It waits long
// enough for a predecessor to be declared dead.
func (n *Node) reportRivals(known map[string]bool, now time.Time) {
	for _, m := range n.table.filter(func(m *Member) bool { return m.Rival.IsValid() && m.Rival != m.Addr }) {
		if now.Sub(m.Since) > 120*n.cfg.Interval && !known[m.ID] {
			known[m.ID] = true
			n.cfg.Logger.Warn("two processes gossip with one id: give one of them another data directory",
				slog.String("id", m.ID), slog.String("addr", m.Addr.String()), slog.String("rival", m.Rival.String()))
		}
	}
}

// logMalformed logs a member's message that cannot be decoded.
func (n *Node) logMalformed(err error) {
	n.log.warnRateLimited(context.Background(), "gossip of a member cannot be read", "malformed", "malformed",
		[]slog.Attr{slog.Any("error", err)})
}

func (n *Node) isClosedOrLeft() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.closed || n.left
}

// Leave announces the node's departure, and waits until some members know or
// the context ends. Call Close afterwards.
func (n *Node) Leave(ctx context.Context) error {
	n.opMu.Lock()
	defer n.opMu.Unlock()
	n.mu.Lock()
	if n.closed || n.left {
		n.mu.Unlock()
		return nil
	}
	n.left = true
	n.own.leaving = true
	n.mu.Unlock()

	// Publish the reason first: memberlist's own message does not let receivers tell a
	// departure from a death.
	sent := make(chan struct{})
	n.publish(sent, true)
	n.sendRecordDirectly(Coordinator)
	if n.table.hasPeers() {
		select {
		case <-sent:
		case <-ctx.Done():
			return fmt.Errorf("gossip: leave: %w", ctx.Err())
		}
	}
	wait := 20 * n.cfg.Interval
	if deadline, ok := ctx.Deadline(); ok {
		wait = max(time.Until(deadline), time.Nanosecond)
	}
	if err := n.memberlist.Leave(wait); err != nil {
		return fmt.Errorf("gossip: leave: %w", err)
	}
	return nil
}

// sendRecordDirectly sends the node's record to up to maxDirectRecipients members, those of
// the given role first. A broadcast can miss a member for a while, which would then take a
// departure for a death.
func (n *Node) sendRecordDirectly(first Role) {
	n.mu.Lock()
	msg := n.own.append([]byte{wireVersion, kindRecord})
	n.mu.Unlock()
	others := n.table.filter(func(m *Member) bool { return m.State.present() && !m.Self })
	// The order is random, so different nodes reach different members.
	rank := func(m *Member) int {
		if m.Meta.Role == first {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(others, func(a, b *Member) int { return cmp.Compare(rank(a), rank(b)) })
	for _, m := range others[:min(len(others), maxDirectRecipients)] {
		to := memberlist.Address{Addr: m.Addr.String(), Name: memberName(m.ID, m.Epoch)}
		_ = n.memberlist.SendToAddress(to, msg)
	}
}

// Close stops the node and waits for the receiver of events, which therefore
// must not call it. Without Leave, the others detect a failure.
func (n *Node) Close() error {
	n.opMu.Lock()
	defer n.opMu.Unlock()
	n.mu.Lock()
	if n.closed {
		n.mu.Unlock()
		return nil
	}
	n.closed = true
	n.mu.Unlock()
	n.cfg.Keyring.watch(nil)
	n.cancel()
	err := n.memberlist.Shutdown()
	n.wg.Wait()
	return err
}

// handleMessage handles a broadcast of another member.
func (n *Node) handleMessage(b []byte) error {
	if len(b) < 2 {
		return errTruncated
	}
	// Ignore later versions of the format. A newer member also sends what older ones
	// need in this version.
	if b[0] != wireVersion {
		return nil
	}
	switch b[1] {
	case kindRecord:
		rec, err := decodeRecord(b[2:])
		if err != nil {
			return err
		}
		n.handleRecord(rec)
	case kindSuspicion:
		s, err := decodeSuspicion(b[2:])
		if err != nil {
			return err
		}
		n.handleSuspicion(s)
	}
	return nil
}

// handleRecord stores a member's record and rebroadcasts it if it is new.
func (n *Node) handleRecord(rec record) {
	if rec.name() == n.name {
		// A record with our name is our own, from before a restart with the same
		// epoch, or forged. Our current one must win.
		n.supersede(rec.seq)
		return
	}
	if n.table.applyRecord(rec, time.Now()) {
		n.broadcasts.QueueBroadcast(&broadcast{name: "r/" + rec.name(), msg: rec.append([]byte{wireVersion, kindRecord})})
	}
}

// Join adds seeds and contacts them in the background until one answers.
func (n *Node) Join(seeds ...string) {
	n.joiner.addSeeds(seeds)
}

// SetSeeds replaces the seeds, for example those from the command line by those that the
// leader has sent.
func (n *Node) SetSeeds(seeds []string) {
	n.joiner.setSeeds(seeds)
}

// Joined is closed once the node knows another member.
func (n *Node) Joined() <-chan struct{} { return n.joiner.joined }

// maxReprobes is how many members are probed a second time at once. If more are silent the
// network is at fault, and memberlist notices by itself.
const maxReprobes = 16

// onProbeTimeout is installed as memberlist's DisableTcpPingsForNode, and always allows the
// TCP ping. That hook is the only place where memberlist reveals that a probe went
// unanswered.
func (n *Node) onProbeTimeout(name string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || n.left || n.reprobing[name] || len(n.reprobing) >= maxReprobes {
		return false
	}
	n.reprobing[name] = true
	n.wg.Go(func() { n.reprobe(name) })
	return false
}

// reprobe probes a member again and broadcasts a suspicion if it stays silent. One lost
// packet is common; two in a row are worth reporting.
func (n *Node) reprobe(name string) {
	defer func() {
		n.mu.Lock()
		delete(n.reprobing, name)
		n.mu.Unlock()
	}()
	p, ok := n.table.lookup(name)
	if !ok || p.state != Alive {
		return
	}
	if _, err := n.memberlist.Ping(name, net.UDPAddrFromAddrPort(p.addr)); err == nil {
		n.table.markAnswered(name, time.Now())
		return
	}
	if n.isClosedOrLeft() {
		return
	}
	s := suspicion{id: p.id, epoch: p.epoch, seq: p.rec.seq, by: n.cfg.ID}
	msg := s.append([]byte{wireVersion, kindSuspicion})
	// Tell the suspect first: it can refute soonest.
	_ = n.memberlist.SendToAddress(memberlist.Address{Addr: p.addr.String(), Name: name}, msg)
	n.handleSuspicion(s)
}

// handleSuspicion stores a suspicion and rebroadcasts it if it is new. It refutes one
// against this node.
func (n *Node) handleSuspicion(s suspicion) {
	if s.name() == n.name {
		n.mu.Lock()
		refute := !n.closed && !n.left && n.own.seq <= s.seq
		if refute {
			n.own.seq = s.seq
		}
		n.mu.Unlock()
		if refute {
			n.publish(nil, true)
		}
		return
	}
	if n.table.applySuspicion(s, time.Now(), n.cfg.Interval/2) {
		n.broadcasts.QueueBroadcast(&broadcast{name: "s/" + s.name(), msg: s.append([]byte{wireVersion, kindSuspicion})})
	}
}
