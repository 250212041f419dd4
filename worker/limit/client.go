// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// heartbeatEvery is the longest time between two messages while permits are wanted or slots are
	// held.
	heartbeatEvery = 800 * time.Millisecond
	// minMessageGap is the shortest time between two messages. Wants that arise meanwhile go with the
	// next.
	minMessageGap = 2 * time.Millisecond
	// minClockQueryGap is the same for messages that only ask for the coordinator's clock.
	minClockQueryGap = 5 * time.Millisecond
	// slotCheckEvery is how often slots are checked for expiry. Timers stand still while the machine is
	// suspended, and this bounds how late that is noticed.
	slotCheckEvery = 250 * time.Millisecond
)

// ErrClosed says that the client was closed.
var ErrClosed = errors.New("limit: the worker ends")

// Client is a Taker that has its permits from a coordinator, by messages that its
// owner carries. It is safe for concurrent use.
type Client struct {
	nudge func()
	now   func() clock.Moment
	// pending: NextRequest may have something to say.
	pending atomic.Bool

	mu            sync.Mutex
	nudgeOnUnlock bool // nudge as soon as mu is free
	closed        bool
	clock         clockMapping
	needsClock    bool // a permit waits for a better knowledge of the clock

	kinds   map[string]*requestKind
	sweepAt int // so many kinds are too many to keep those that are idle
	dirty   []*requestKind
	waiters map[*waiter]struct{} // all that wait

	wants             map[uint64]*want
	lastWant          uint64
	cancelled         []uint64
	slots             []*slot
	slotsChanged      bool             // slots were given up since the last message
	unsentSignals     []*pendingSignal // to be said
	unansweredSignals []*pendingSignal // said, and not answered

	newStream bool         // the stream is new: all is to be said
	lastSent  clock.Moment // message
	answered  clock.Moment // the last message that was
	heard     int64        // the coordinator's clock in its last one

	timer  *time.Timer
	wakeAt clock.Moment // 0: the timer does not run
}

// New makes a client. It calls nudge, from any goroutine and with nothing locked, when
// NextRequest has something to say; nudge must not block.
func New(nudge func()) *Client { return newClient(nudge, clock.Now) }

func newClient(nudge func(), now func() clock.Moment) *Client {
	c := &Client{
		nudge: nudge, now: now, newStream: true,
		kinds: make(map[string]*requestKind), wants: make(map[uint64]*want), waiters: make(map[*waiter]struct{}),
	}
	c.timer = time.AfterFunc(time.Hour, c.tick)
	c.timer.Stop()
	return c
}

// wakeSender has NextRequest called soon.
func (c *Client) wakeSender() {
	if !c.pending.Load() {
		c.pending.Store(true)
		c.nudgeOnUnlock = true
	}
}

// unlockAndNudge unlocks mu, and then calls nudge if wakeSender has asked for it.
func (c *Client) unlockAndNudge() {
	if c.wakeAt == 0 && c.needsHeartbeat() {
		c.scheduleTick(c.now(), slotCheckEvery)
	}
	call := c.nudgeOnUnlock
	c.nudgeOnUnlock = false
	c.mu.Unlock()
	if call {
		c.nudge()
	}
}

func (c *Client) needsHeartbeat() bool {
	return !c.closed && (len(c.wants) > 0 || len(c.slots) > 0 || len(c.waiters) > 0)
}

// scheduleTick has tick called in d at the latest.
func (c *Client) scheduleTick(now clock.Moment, d time.Duration) {
	if at := now.Add(d); c.wakeAt == 0 || at < c.wakeAt {
		c.wakeAt = at
		c.timer.Reset(d)
	}
}

func (c *Client) tick() {
	c.mu.Lock()
	defer c.unlockAndNudge()
	c.wakeAt = 0
	if c.closed {
		return
	}
	now := c.now()
	c.expireSlots(now)
	if c.needsHeartbeat() && now.Sub(c.lastSent) >= heartbeatEvery {
		c.wakeSender()
	}
	c.nudgeOnUnlock = c.nudgeOnUnlock || c.pending.Load()
	if !c.needsHeartbeat() {
		return
	}
	next := slotCheckEvery
	if due := heartbeatEvery - now.Sub(c.lastSent); due > 0 {
		next = min(next, due)
	}
	for _, s := range c.slots {
		next = min(next, max(s.expiresAt().Sub(now), time.Millisecond))
	}
	c.scheduleTick(now, next)
}

// NextRequest is what is to be sent now; nil: nothing. The caller sends it at once, on the
// stream that the answers come from, or calls Reset. It does not block, and costs next
// to nothing while no permit is wanted or held.
func (c *Client) NextRequest() *volleyv1.PermitRequest {
	if !c.pending.Load() {
		return nil
	}
	c.mu.Lock()
	defer c.unlockAndNudge()
	now := c.now()
	pause := minMessageGap
	if len(c.dirty) == 0 && !c.slotsChanged && len(c.cancelled) == 0 && len(c.unsentSignals) == 0 {
		pause = minClockQueryGap
	}
	if since := now.Sub(c.lastSent); since < pause && c.lastSent != 0 && !c.newStream {
		c.scheduleTick(now, pause-since)
		return nil
	}
	c.pending.Store(false)
	if c.closed {
		return nil
	}
	c.expireSlots(now)
	m := &volleyv1.PermitRequest{Sent: int64(now), Heard: c.heard, Epoch: c.clock.epoch}
	for _, k := range c.dirty {
		k.dirty = false
		m.Wants = c.updateWants(m.Wants, k, now)
	}
	clear(c.dirty)
	c.dirty = c.dirty[:0]
	if c.newStream {
		m.Wants, c.cancelled = nil, nil
		for _, w := range c.wants {
			m.Wants = append(m.Wants, w.toProto())
		}
		slices.SortFunc(m.Wants, func(a, b *volleyv1.PermitWant) int { return cmp.Compare(a.GetId(), b.GetId()) })
	}
	m.Cancelled, c.cancelled = c.cancelled, nil
	m.Signals = c.takeSignals(now)
	due := c.needsHeartbeat() && (c.needsClock || c.newStream || now.Sub(c.lastSent) >= heartbeatEvery)
	if !due && !c.slotsChanged && len(m.GetWants()) == 0 && len(m.GetCancelled()) == 0 && len(m.GetSignals()) == 0 {
		return nil
	}
	m.Held = c.listHeldSlots(now)
	c.newStream, c.slotsChanged = false, false
	c.lastSent = now
	return m
}

// updateWants adds the wants that k lacks, or cancels those that it no longer needs.
func (c *Client) updateWants(list []*volleyv1.PermitWant, k *requestKind, now clock.Moment) []*volleyv1.PermitWant {
	n := k.shortfall(now)
	for n < 0 && len(k.wants) > 0 { // the newest first: the others have waited longer
		w := k.wants[len(k.wants)-1]
		n += w.left
		c.removeWant(w)
		c.cancelled = append(c.cancelled, w.id)
		list = slices.DeleteFunc(list, func(m *volleyv1.PermitWant) bool { return m.GetId() == w.id })
	}
	for n > 0 {
		c.lastWant++
		w := &want{id: c.lastWant, kind: k, left: 1, sent: now}
		if k.form == formPlain {
			w.left = n
		}
		n -= w.left
		k.asked += w.left
		k.wants = append(k.wants, w)
		c.wants[w.id] = w
		list = append(list, w.toProto())
	}
	return list
}

func (c *Client) removeWant(w *want) {
	k := w.kind
	k.asked -= w.left
	k.wants = slices.DeleteFunc(k.wants, func(o *want) bool { return o == w })
	delete(c.wants, w.id)
}

// Handle takes in what the coordinator says. It does not block.
func (c *Client) Handle(m *volleyv1.PermitResponse) {
	if m == nil {
		return
	}
	c.mu.Lock()
	defer c.unlockAndNudge()
	if c.closed {
		return
	}
	now := c.now()
	renewed := false
	if m.GetEpoch() != c.clock.epoch {
		// What was given by the other clock is of no use: nobody can tell its time.
		c.clock = clockMapping{epoch: m.GetEpoch()}
		c.heard = 0
		renewed = true
		for _, s := range c.unsentSignals {
			s.less = nil
		}
	}
	c.heard = max(c.heard, m.GetNow())
	if c.clock.update(m, now) || renewed || c.needsClock {
		c.needsClock = false
		for w := range c.waiters {
			if w.has {
				w.wake() // its time may be another now
			}
		}
	}
	if sent := clock.Moment(m.GetSent()); sent > 0 && sent <= c.lastSent {
		c.answered = max(c.answered, sent)
		c.unansweredSignals = slices.DeleteFunc(c.unansweredSignals, func(s *pendingSignal) bool { return s.sent <= c.answered })
		c.renewSlots(m.GetLost())
	}
	for _, b := range m.GetBlocks() {
		c.takeBlock(b, now)
	}
	for _, r := range m.GetRefused() {
		if w := c.wants[r.GetId()]; w != nil {
			c.refuseWaiters(w, r)
		}
	}
	if renewed {
		for _, k := range c.kinds {
			c.assignPermits(k, now)
		}
	}
}

func (c *Client) takeBlock(m *volleyv1.PermitBlock, now clock.Moment) {
	w := c.wants[m.GetId()]
	if w == nil {
		if len(m.GetTokens()) > 0 {
			// Cancelled while the block was on its way, as the coordinator may know or not.
			c.cancelled = append(c.cancelled, m.GetId())
			c.wakeSender()
		}
		return
	}
	k := w.kind
	b := permitBlock{
		at: m.GetAt(), every: m.GetEvery(), good: time.Duration(m.GetGood()), bound: time.Duration(m.GetError()),
		epoch: c.clock.epoch, count: int(m.GetCount()), timed: m.GetTimed(),
	}
	k.form = formPlain
	if slices.ContainsFunc(m.GetTokens(), func(t uint64) bool { return t != 0 }) {
		k.form = formSlotted
		b.count = 1
		b.slot = &slot{
			limits: k.limits, tokens: m.GetTokens(), job: k.job, want: w.id, ttl: time.Duration(m.GetSlotTtl()),
			renewed: max(w.sent, c.answered), lost: make(chan struct{}),
		}
		c.slots = append(c.slots, b.slot)
	}
	if b.count >= w.left || b.slot != nil { // a want gets one slot, whatever its count
		c.removeWant(w)
	} else {
		w.left -= b.count
		k.asked -= b.count
	}
	for c.clock.known && b.count > 0 && c.clock.toLocal(b.at) < k.heldUntil {
		c.dropSlot(b.slot)
		b.at += b.every
		b.count--
	}
	if b.count > 0 {
		k.blocks = append(k.blocks, b)
	}
	c.assignPermits(k, now)
}

// refuseWaiters fails those who wait for w.
func (c *Client) refuseWaiters(w *want, r *volleyv1.PermitRefusal) {
	k := w.kind
	n := min(w.left, len(k.queue))
	c.removeWant(w)
	for _, x := range k.queue[:n] {
		x.err = &RefusedError{Reason: r.GetReason(), BadRequest: r.GetMistake(), MaxGuess: r.GetMost()}
		x.wake()
	}
	k.queue = slices.Delete(k.queue, 0, n)
	k.rate = 0 // nothing is asked for ahead of time
}

// Reset is called when a stream has ended: the next NextRequest says everything again.
// Permits in hand stay good as long as the clock is known well enough, slots as long as
// they would without a renewal.
func (c *Client) Reset() {
	c.mu.Lock()
	defer c.unlockAndNudge()
	c.newStream = true
	for _, s := range c.unansweredSignals {
		s.less, s.answers, s.errors = nil, latencySum{}, latencySum{} // they may have been heard
		if s.isUrgent() {
			c.queueSignal(s)
		}
	}
	c.unansweredSignals = nil
	if c.needsHeartbeat() || len(c.unsentSignals) > 0 {
		c.wakeSender()
	}
}

// Close makes all that wait fail with ErrClosed, and all later ones. Slots that are
// held are not given back: their holders may still run.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.unlockAndNudge()
	c.closed = true
	c.timer.Stop()
	for w := range c.waiters {
		w.err = ErrClosed
		w.wake()
	}
}

// requestKindOf is the kind of r.
func (c *Client) requestKindOf(r *Request) *requestKind {
	var buf [256]byte
	key := appendKey(buf[:0], r)
	if k := c.kinds[string(key)]; k != nil {
		return k
	}
	if len(c.kinds) >= c.sweepAt {
		for key, k := range c.kinds {
			if k.isIdle() {
				delete(c.kinds, key)
			}
		}
		c.sweepAt = 2*len(c.kinds) + 64
	}
	k := &requestKind{key: string(key), job: r.Job, priority: r.Priority, named: r.Named, guessed: r.Guessed}
	for _, l := range r.Limits {
		k.limits = append(k.limits, proto.CloneOf(l)) // the caller's may change
	}
	c.kinds[k.key] = k
	return k
}

// dropExpiredPermits drops permits in hand whose time has passed.
func (c *Client) dropExpiredPermits(k *requestKind, now clock.Moment) {
	for i := 0; i < len(k.blocks); {
		b := &k.blocks[i]
		for ; b.count > 0; b.count-- {
			if _, ch := c.clock.timeUntil(b, now); ch != timingLate {
				break
			}
			c.dropSlot(b.slot)
			b.at += b.every
		}
		if b.count > 0 {
			i++
			continue
		}
		k.blocks = slices.Delete(k.blocks, i, i+1)
	}
}

// popPermit takes the earliest permit in hand.
func (c *Client) popPermit(k *requestKind, now clock.Moment) (b permitBlock, ok bool) {
	c.dropExpiredPermits(k, now)
	first := -1
	for i := range k.blocks {
		if first < 0 || k.blocks[i].at < k.blocks[first].at {
			first = i
		}
	}
	if first < 0 {
		return permitBlock{}, false
	}
	from := &k.blocks[first]
	b = *from
	b.count = 1
	if from.count--; from.count == 0 {
		k.blocks = slices.Delete(k.blocks, first, first+1)
	} else {
		from.at += from.every
	}
	return b, true
}

// assignPermits gives the permits in hand to those who wait.
func (c *Client) assignPermits(k *requestKind, now clock.Moment) {
	for len(k.queue) > 0 {
		b, ok := c.popPermit(k, now)
		if !ok {
			break
		}
		w := k.queue[0]
		k.queue[0] = nil
		k.queue = k.queue[1:]
		c.givePermit(w, &b)
	}
	if k.form == formSlotted {
		// A slot in hand would be one that others wait for.
		for i := range k.blocks {
			c.dropSlot(k.blocks[i].slot)
		}
		k.blocks = nil
	}
	c.markDirtyIfNeeded(k, now)
}

// markDirtyIfNeeded has the next message update the wants of k if they do not match its need.
func (c *Client) markDirtyIfNeeded(k *requestKind, now clock.Moment) {
	if k.dirty || k.shortfall(now) == 0 {
		return
	}
	k.dirty = true
	c.dirty = append(c.dirty, k)
	c.wakeSender()
}
