// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// heartbeatEvery is the longest time between two messages while permits are wanted or slots are
	// held.
	heartbeatEvery = 800 * time.Millisecond
	// minMessageGap is the shortest time between two messages. New wants are batched into the next.
	minMessageGap = 2 * time.Millisecond
	// minClockQueryGap is the same for messages that only ask for the coordinator's clock.
	minClockQueryGap = 5 * time.Millisecond
	// usualDelay, and two round trips, is how long a permit of an idle limit may take.
	usualDelay = 10 * time.Millisecond
	// slotCheckEvery is how often slots are checked for expiry. Timers stand still while the machine is
	// suspended, and this bounds how late that is noticed.
	slotCheckEvery = 250 * time.Millisecond
)

// ErrClosed says that the client was closed.
var ErrClosed = errors.New("limit: the worker is shutting down")

// Client is a Taker that gets its permits from the coordinator. Its owner carries the messages, see
// NextRequest and Handle. It is safe for concurrent use.
type Client struct {
	// Bills has what jobs have used. The owner reports it.
	Bills Bills

	calls  callMeter
	notify func()
	now    func() clock.Moment
	// pending is set if NextRequest may have a message.
	pending atomic.Bool

	mu             sync.Mutex
	notifyOnUnlock bool // call notify after mu is unlocked
	closed         bool
	clock          clockMapping
	needsClock     bool // a permit waits for a more exact clock mapping

	kinds   map[string]*requestKind
	sweepAt int // idle kinds are removed when there are this many
	dirty   []*requestKind
	waiters map[*waiter]struct{} // with or without a permit
	// stocked are the kinds that may have unassigned permits, which are refunded when they expire.
	stocked map[*requestKind]struct{}
	// withdrawn are the cancelled wants for which permits may still arrive. Their sent is that of the cancellation.
	withdrawn map[uint64]*want

	wants        map[uint64]*want
	lastWantID   uint64
	cancelled    []uint64
	unused       []*volleyv1.UnusedPermit
	slots        []*slot
	slotsChanged bool // slots were released or adopted since the last message
	signals      signalQueue
	unsettled    unsettledPermits

	newStream      bool         // the next message repeats the whole state
	lastSent       clock.Moment // when the last message was sent
	lastAnswered   clock.Moment // when the last answered message was sent
	coordinatorNow int64        // the coordinator's clock in its last response

	timer  *time.Timer
	wakeAt clock.Moment // 0: the timer does not run
}

// New returns a client. It calls notify, from any goroutine and with no lock held, when NextRequest has a
// message. notify must not block.
func New(notify func()) *Client { return newClient(notify, clock.Now) }

func newClient(notify func(), now func() clock.Moment) *Client {
	c := &Client{
		notify: notify, now: now, newStream: true,
		kinds: make(map[string]*requestKind), wants: make(map[uint64]*want), waiters: make(map[*waiter]struct{}),
		stocked: make(map[*requestKind]struct{}), withdrawn: make(map[uint64]*want),
	}
	c.timer = time.AfterFunc(time.Hour, c.tick)
	c.timer.Stop()
	return c
}

// Close makes all waiting and future requests fail with ErrClosed. Held slots are not released, since
// their holders may still run.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.unlockAndNotify()
	c.closed = true
	c.timer.Stop()
	for w := range c.waiters {
		w.err = ErrClosed
		w.wake()
	}
}

// Take blocks until a permit can be used now, or ctx ends. Equal requests are served in
// their order.
func (c *Client) Take(ctx context.Context, r Request) (Permit, error) {
	p, err := c.reserve(ctx, &r, 0)
	if err != nil {
		return nil, err
	}
	return p, nil
}

// Reserve is Take that returns up to lead before the permit begins, for a caller that has something to
// prepare. Reservation.Wait must be called before Use.
func (c *Client) Reserve(ctx context.Context, r Request, lead time.Duration) (*Reservation, error) {
	return c.reserve(ctx, &r, lead)
}

func (c *Client) reserve(ctx context.Context, r *Request, lead time.Duration) (*Reservation, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil, ErrClosed
	}
	now := c.now()
	k := c.requestKindOf(r)
	k.noteArrival(now)
	w := waiter{kind: k}
	if len(k.queue) == 0 {
		if b, ok := c.popPermit(k, now); ok {
			c.markDirtyIfNeeded(k, now)
			if wait, ch := c.clock.timeUntil(&b, now); ch == timingSure && wait <= lead {
				p := &Reservation{client: c, kind: k, block: b}
				if wait <= 0 {
					p.end = c.clock.toLocal(b.at).Add(b.validFor)
				}
				c.unlockAndNotify()
				return p, nil
			}
			w.hasPermit, w.block = true, b
			k.assigned++
		}
	}
	return c.reserveSlow(ctx, w, lead)
}

// reserveSlow is reserve for a caller that has to wait, and unlocks mu. It is a function of its own so
// that the fast path does not allocate a waiter.
func (c *Client) reserveSlow(ctx context.Context, first waiter, lead time.Duration) (*Reservation, error) {
	w := &first
	w.wakeup = make(chan struct{}, 1)
	c.waiters[w] = struct{}{}
	if !w.hasPermit {
		w.kind.queue = append(w.kind.queue, w)
		c.markDirtyIfNeeded(w.kind, c.now())
	}
	unavoidable := usualDelay + 4*c.clock.bound
	c.unlockAndNotify()
	began := c.now()
	c.calls.beginWait(w.kind.job, began)
	err := c.awaitPermit(ctx, w, lead)
	c.calls.endWait(w.kind.job, c.now(), min(c.now().Sub(began), unavoidable))
	if err != nil {
		return nil, err
	}
	return &Reservation{client: c, kind: w.kind, block: w.block, end: w.end}, nil
}

// awaitPermit blocks until w has a permit whose time is lead away, or has begun.
func (c *Client) awaitPermit(ctx context.Context, w *waiter, lead time.Duration) error {
	var timer *time.Timer
	for {
		c.mu.Lock()
		now := c.now()
		pause := time.Duration(-1)
		if w.err == nil && w.hasPermit {
			wait, ch := c.clock.timeUntil(&w.block, now)
			switch {
			case ch == timingLate && w.ownsPermit:
				w.err = ErrLate
			case ch == timingLate:
				c.requeueFirst(w, now)
				c.unlockAndNotify()
				continue
			case ch == timingSure && wait <= lead:
				if wait <= 0 {
					w.end = c.clock.toLocal(w.block.at).Add(w.block.validFor)
				}
				delete(c.waiters, w)
				w.kind.assigned--
				c.markDirtyIfNeeded(w.kind, now)
				c.unlockAndNotify()
				return nil
			case ch == timingSure:
				pause = wait - lead
			default:
				c.needsClock = true
				c.wakeSender()
				pause = max(wait, minMessageGap)
			}
		}
		if w.err != nil {
			err := w.err
			c.abandonWait(w, now)
			c.unlockAndNotify()
			return err
		}
		c.unlockAndNotify()
		var due <-chan time.Time
		if pause >= 0 {
			if timer == nil {
				timer = time.NewTimer(pause)
				defer timer.Stop() //nolint:revive // once
			} else {
				timer.Reset(pause)
			}
			due = timer.C
		}
		select {
		case <-w.wakeup:
		case <-due:
		case <-ctx.Done():
			c.mu.Lock()
			c.abandonWait(w, c.now())
			c.unlockAndNotify()
			return ctx.Err()
		}
	}
}

// requeueFirst puts a waiter whose permit has expired back at the head of the queue.
func (c *Client) requeueFirst(w *waiter, now clock.Moment) {
	k := w.kind
	c.discardPermits(k, &w.block)
	w.hasPermit = false
	k.assigned--
	k.queue = slices.Insert(k.queue, 0, w)
	c.assignPermits(k, now)
}

// abandonWait removes a waiter. A permit that it was given goes to the next one.
func (c *Client) abandonWait(w *waiter, now clock.Moment) {
	k := w.kind
	delete(c.waiters, w)
	if w.hasPermit {
		if k.assigned--; !w.ownsPermit {
			k.blocks = append(k.blocks, w.block)
		}
	} else if i := slices.Index(k.queue, w); i >= 0 {
		k.queue = slices.Delete(k.queue, i, i+1)
	}
	c.assignPermits(k, now)
}

// requestKindOf returns the state that r shares with equal requests, creating it if needed.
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
	k := &requestKind{key: string(key), scope: r.Scope, risk: r.Risk, job: r.Job, priority: r.Priority, named: r.Named, guessed: r.Guessed, startsTask: r.StartsTask}
	for _, l := range r.Limits {
		k.limits = append(k.limits, proto.CloneOf(l)) // the caller's may change
	}
	c.kinds[k.key] = k
	return k
}

// assignPermits gives the available permits to the waiters, in order.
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
		// Release unassigned slots: other workers may be waiting for them.
		c.discardUnassigned(k)
	}
	if len(k.blocks) > 0 {
		c.stocked[k] = struct{}{}
	}
	c.markDirtyIfNeeded(k, now)
}

// discardPermits gives up permits that nobody has used or can use any more, and has their costs refunded.
func (c *Client) discardPermits(k *requestKind, b *permitBlock) {
	c.settlePermits(k, b)
	c.refundPermits(k, b)
}

// settlePermits notes that the costs of permits will not be corrected any more.
func (c *Client) settlePermits(k *requestKind, b *permitBlock) {
	if !b.isBudgeted {
		return
	}
	c.unsettled.add(k, -b.count)
	if c.unsettled.hasNews {
		c.wakeSender()
	}
}

func (c *Client) refundPermits(k *requestKind, b *permitBlock) {
	c.releaseSlot(b.slot)
	if b.epoch != c.clock.epoch { // all permits of an earlier coordinator count as used
		return
	}
	for _, l := range k.limits {
		c.queueSignal(newRefund(l, k.job, b))
	}
}

func (c *Client) discardUnassigned(k *requestKind) {
	for i := range k.blocks {
		c.discardPermits(k, &k.blocks[i])
	}
	k.blocks = nil
}

// ReturnPrefetched gives back the permits that nobody waits for. Call it while the last messages can still be sent.
func (c *Client) ReturnPrefetched() {
	c.mu.Lock()
	defer c.unlockAndNotify()
	for _, k := range c.kinds {
		k.rate = 0
		c.discardUnassigned(k)
		c.markDirtyIfNeeded(k, c.now())
	}
}

func (c *Client) givePermit(w *waiter, b *permitBlock) {
	w.hasPermit, w.block = true, *b
	w.kind.assigned++
	w.wake()
}

// popPermit removes and returns the earliest unassigned permit.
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

// dropExpiredPermits drops the unassigned permits whose time has passed.
func (c *Client) dropExpiredPermits(k *requestKind, now clock.Moment) {
	for i := 0; i < len(k.blocks); {
		b := &k.blocks[i]
		expired := *b
		for ; b.count > 0; b.count-- {
			if _, ch := c.clock.timeUntil(b, now); ch != timingLate {
				break
			}
			b.at += b.every
		}
		expired.count -= b.count
		if expired.count > 0 {
			c.discardPermits(k, &expired)
		}
		if b.count > 0 {
			i++
			continue
		}
		k.blocks = slices.Delete(k.blocks, i, i+1)
	}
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

// NextRequest returns the message to send now, or nil. The caller must send it at once, on the stream
// that the responses come from, or call Reset. It does not block, and is nearly free while no permit is
// wanted or held.
func (c *Client) NextRequest() *volleyv1.PermitRequest {
	if !c.pending.Load() {
		return nil
	}
	c.mu.Lock()
	defer c.unlockAndNotify()
	now := c.now()
	pause := minMessageGap
	if len(c.dirty) == 0 && !c.slotsChanged && len(c.cancelled) == 0 && len(c.signals.unsent) == 0 {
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
	m := &volleyv1.PermitRequest{Sent: int64(now), Heard: c.coordinatorNow, Epoch: c.clock.epoch}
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
	m.Signals = c.signals.popUnsent(now)
	due := c.needsHeartbeat() && (c.needsClock || c.newStream || now.Sub(c.lastSent) >= heartbeatEvery)
	due = due || c.unsettled.hasNews
	m.UnsettledJobs = c.unsettled.takeJobs()
	m.OpenCalls = c.unsettled.listOpenCalls()
	if !due && !c.slotsChanged && len(m.GetWants()) == 0 && len(m.GetCancelled()) == 0 && len(m.GetSignals()) == 0 {
		return nil
	}
	m.Held, m.Unused, c.unused = c.listHeldSlots(now), c.unused, nil
	c.newStream, c.slotsChanged = false, false
	c.lastSent = now
	return m
}

// updateWants adds the wants that k lacks, or cancels those that it no longer needs.
func (c *Client) updateWants(list []*volleyv1.PermitWant, k *requestKind, now clock.Moment) []*volleyv1.PermitWant {
	n := k.shortfall(now)
	for n < 0 && len(k.wants) > 0 { // the newest first: the others have waited longer
		w := k.wants[len(k.wants)-1]
		n += w.remaining
		c.removeWant(w)
		c.cancelled = append(c.cancelled, w.id)
		w.sent, c.withdrawn[w.id] = now, w
		list = slices.DeleteFunc(list, func(m *volleyv1.PermitWant) bool { return m.GetId() == w.id })
	}
	for n > 0 {
		c.lastWantID++
		w := &want{id: c.lastWantID, kind: k, remaining: 1, sent: now}
		if k.form == formPlain {
			w.remaining = n
		}
		n -= w.remaining
		k.requested += w.remaining
		k.wants = append(k.wants, w)
		c.wants[w.id] = w
		list = append(list, w.toProto())
	}
	return list
}

func (c *Client) removeWant(w *want) {
	k := w.kind
	k.requested -= w.remaining
	k.wants = slices.DeleteFunc(k.wants, func(o *want) bool { return o == w })
	delete(c.wants, w.id)
}

// finalRequest lists the slots that are still held: none, if all were released.
func (c *Client) finalRequest() *volleyv1.PermitRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	return &volleyv1.PermitRequest{Sent: int64(now), Heard: c.coordinatorNow, Epoch: c.clock.epoch, Held: c.listHeldSlots(now), Unused: c.unused, Signals: c.signals.popUnsent(now)}
}

// Handle applies a response of the coordinator. It does not block.
func (c *Client) Handle(m *volleyv1.PermitResponse) {
	if m == nil {
		return
	}
	c.mu.Lock()
	defer c.unlockAndNotify()
	if c.closed {
		return
	}
	now := c.now()
	newEpoch := false
	if m.GetEpoch() != c.clock.epoch {
		// A new coordinator has a new clock, so the times of earlier permits mean nothing.
		c.clock = clockMapping{epoch: m.GetEpoch()}
		c.coordinatorNow = 0
		newEpoch = true
		c.signals.dropCredits()
	}
	c.coordinatorNow = max(c.coordinatorNow, m.GetNow())
	if c.clock.update(m, now) || newEpoch || c.needsClock {
		c.needsClock = false
		for w := range c.waiters {
			if w.hasPermit {
				w.wake() // the local time of its permit may have changed
			}
		}
	}
	if sent := clock.Moment(m.GetSent()); sent > 0 && sent <= c.lastSent {
		c.lastAnswered = max(c.lastAnswered, sent)
		c.signals.acknowledge(c.lastAnswered)
		c.renewSlots(m.GetLost())
	}
	for _, b := range m.GetBlocks() {
		c.receiveBlock(b, now)
	}
	maps.DeleteFunc(c.withdrawn, func(_ uint64, w *want) bool { return w.sent <= c.lastAnswered })
	for _, r := range m.GetRefused() {
		if w := c.wants[r.GetId()]; w != nil {
			c.refuseWaiters(w, r)
		}
	}
	if newEpoch {
		for _, k := range c.kinds {
			c.assignPermits(k, now)
		}
	}
}

func (c *Client) receiveBlock(m *volleyv1.PermitBlock, now clock.Moment) {
	w := c.wants[m.GetId()]
	if w == nil {
		if withdrawn := c.withdrawn[m.GetId()]; withdrawn != nil {
			c.discardPermits(withdrawn.kind, &permitBlock{at: m.GetAt(), count: int(m.GetCount()), epoch: c.clock.epoch})
		}
		if len(m.GetTokens()) > 0 {
			// The want was cancelled while its slot was in flight. Cancel it again to free the slot.
			c.cancelled = append(c.cancelled, m.GetId())
			c.unused = append(c.unused, &volleyv1.UnusedPermit{Id: m.GetId(), Tokens: m.GetTokens()})
			c.wakeSender()
		}
		return
	}
	k := w.kind
	b := permitBlock{
		at: m.GetAt(), every: m.GetEvery(), validFor: time.Duration(m.GetGood()), maxClockError: time.Duration(m.GetError()),
		epoch: c.clock.epoch, count: int(m.GetCount()), wantsLatency: m.GetTimed(), isBudgeted: m.GetBudgeted(),
	}
	k.form = formPlain
	if slices.ContainsFunc(m.GetTokens(), func(t uint64) bool { return t != 0 }) {
		k.form = formSlotted
		b.count = 1
		b.slot = &slot{
			limits: k.limits, tokens: m.GetTokens(), job: k.job, want: w.id, ttl: time.Duration(m.GetSlotTtl()),
			renewed: max(w.sent, c.lastAnswered), lost: make(chan struct{}),
		}
		c.slots = append(c.slots, b.slot)
	}
	if b.isBudgeted {
		k.isBudgeted = true
		c.unsettled.add(k, b.count)
	}
	if b.count >= w.remaining || b.slot != nil { // a want gets one slot, whatever its count
		c.removeWant(w)
	} else {
		w.remaining -= b.count
		k.requested -= b.count
	}
	for c.clock.known && b.count > 0 && c.clock.toLocal(b.at) < k.heldUntil {
		c.discardPermits(k, &permitBlock{at: b.at, count: 1, epoch: b.epoch, slot: b.slot, isBudgeted: b.isBudgeted})
		b.at += b.every
		b.count--
	}
	if b.count > 0 {
		k.blocks = append(k.blocks, b)
	}
	c.assignPermits(k, now)
}

// refuseWaiters fails the waiters for which w was sent.
func (c *Client) refuseWaiters(w *want, r *volleyv1.PermitRefusal) {
	k := w.kind
	n := min(w.remaining, len(k.queue))
	c.removeWant(w)
	for _, x := range k.queue[:n] {
		x.err = &RefusedError{Reason: r.GetReason(), BadRequest: r.GetMistake(), MaxGuess: r.GetMost()}
		x.wake()
	}
	k.queue = slices.Delete(k.queue, 0, n)
	k.rate = 0 // stops prefetching
}

// Reset is called when a stream has ended, so that the next message repeats the whole state. Permits stay
// valid as long as the clock mapping is exact enough, and slots until their renewal is due.
func (c *Client) Reset() {
	c.mu.Lock()
	defer c.unlockAndNotify()
	c.newStream = true
	c.signals.requeueUnanswered()
	c.unsettled.hasNews = len(c.unsettled.byJob) > 0 // the coordinator forgets them with the stream
	if c.needsHeartbeat() || len(c.signals.unsent) > 0 || c.unsettled.hasNews {
		c.wakeSender()
	}
}

// Signal passes feedback from a limit's upstream to the coordinator, and so to all users of the limit. A
// hold drops this worker's unused permits at once. It does not block. Feedback arrives at least once,
// except Less and Took, which arrive at most once.
func (c *Client) Signal(limit string, s Signal) {
	if !s.Refused && s.Hold <= 0 && len(s.More)+len(s.Less) == 0 && s.Took <= 0 {
		return
	}
	c.mu.Lock()
	defer c.unlockAndNotify()
	if c.closed {
		return
	}
	now := c.now()
	x := &pendingSignal{limit: limit, key: s.Key, scope: s.Scope, job: s.Job, more: s.More}
	if s.Refused {
		x.refusals, x.reason = 1, s.Reason
	}
	switch a := (latencySum{1, s.Took}); {
	case s.Took <= 0:
	case s.Failed:
		x.errors = a
	default:
		x.answers = a
	}
	// A permit of an earlier coordinator cannot be credited, and counts as used.
	if p, ok := s.Permit.(*Reservation); ok && p.block.epoch == c.clock.epoch && !p.refunded.Load() {
		for _, l := range s.Less {
			x.less = append(x.less, &volleyv1.Credit{Dimension: l.GetDimension(), Amount: l.GetAmount(), At: p.block.at, Guessed: s.Guess})
		}
	}
	if s.Hold > 0 {
		x.hold = now.Add(s.Hold)
		c.dropPermitsForHold(x, now, min(s.Hold, holdPropagation))
	}
	c.queueSignal(x)
}

// AddToBill adds to the bill of a job under a limit. It does not block, and does not keep delta.
func (c *Client) AddToBill(job uint64, limit string, delta *volleyv1.Bill) {
	c.Bills.add(job, limit, delta)
}

// TakeCallTimes returns what the requests of each job have done since the last call. It does not block.
func (c *Client) TakeCallTimes() map[uint64]CallTimes { return c.calls.take(c.now()) }

// queueSignal adds s to the next request.
func (c *Client) queueSignal(s *pendingSignal) {
	c.signals.add(s)
	if s.isUrgent() {
		c.wakeSender()
	}
}

// dropPermitsForHold drops the unused permits that a signal holds, and those that begin
// within d.
func (c *Client) dropPermitsForHold(s *pendingSignal, now clock.Moment, d time.Duration) {
	for _, k := range c.kinds {
		if !k.isHeldBy(s) {
			continue
		}
		k.heldUntil = max(k.heldUntil, now.Add(d))
		c.discardUnassigned(k)
	}
	for w := range c.waiters {
		if w.hasPermit && w.kind.isHeldBy(s) {
			w.block.isVoid = true
			w.wake()
		}
	}
}

// Adopt takes over a slot from an earlier worker process of the same boot. The permit counts as used. It
// is lost at once if its TTL has passed.
func (c *Client) Adopt(h HeldSlot) *Reservation {
	s := &slot{limits: h.Limits, tokens: h.Tokens, job: h.Job, ttl: h.TTL, renewed: h.Renewed, lost: make(chan struct{})}
	p := &Reservation{client: c, block: permitBlock{slot: s}}
	p.used.Store(true)
	c.mu.Lock()
	defer c.unlockAndNotify()
	c.slots = append(c.slots, s)
	c.slotsChanged = true
	c.wakeSender()
	c.expireSlots(c.now())
	return p
}

// OldestRenewal returns the moment by which all held slots were last renewed; 0: none is held.
func (c *Client) OldestRenewal() clock.Moment {
	c.mu.Lock()
	defer c.mu.Unlock()
	var at clock.Moment
	for i, s := range c.slots {
		if i == 0 || s.renewed < at {
			at = s.renewed
		}
	}
	return at
}

// listHeldSlots lists all slots for a message that is sent now.
func (c *Client) listHeldSlots(now clock.Moment) (list []*volleyv1.HeldSlot) {
	for _, s := range c.slots {
		if s.listed == 0 {
			s.listed = now
		}
		for i, t := range s.tokens {
			if t != 0 && i < len(s.limits) {
				list = append(list, &volleyv1.HeldSlot{Limit: s.limits[i].GetName(), Token: t, Job: s.job, Quantity: s.limits[i].GetQuantity()})
			}
		}
	}
	return list
}

// renewSlots renews the slots that the request of c.answered has listed, except those with a lost
// token.
func (c *Client) renewSlots(lost []uint64) {
	for _, s := range slices.Clone(c.slots) {
		if s.listed == 0 || s.listed > c.lastAnswered {
			continue
		}
		if slices.ContainsFunc(s.tokens, func(t uint64) bool { return t != 0 && slices.Contains(lost, t) }) {
			c.loseSlot(s)
			continue
		}
		s.renewed = max(s.renewed, c.lastAnswered)
	}
}

// expireSlots loses the slots that were not renewed in time.
func (c *Client) expireSlots(now clock.Moment) {
	for _, s := range slices.Clone(c.slots) {
		if now >= s.expiresAt() {
			c.loseSlot(s)
		}
	}
}

func (c *Client) loseSlot(s *slot) {
	c.releaseSlot(s)
	close(s.lost)
	for w := range c.waiters {
		if w.hasPermit && w.block.slot == s {
			w.wake()
		}
	}
}

// releaseSlot releases a slot by leaving it out of the next message. If no message has listed it yet, the
// coordinator would take it for still in flight, so its want is cancelled too.
func (c *Client) releaseSlot(s *slot) {
	if s == nil || s.gone {
		return
	}
	s.gone = true
	c.slots = slices.DeleteFunc(c.slots, func(o *slot) bool { return o == s })
	c.slotsChanged = true
	if s.listed == 0 && s.want != 0 {
		c.cancelled = append(c.cancelled, s.want)
	}
	if !s.used && s.want != 0 {
		c.unused = append(c.unused, &volleyv1.UnusedPermit{Id: s.want, Tokens: s.tokens})
	}
	c.wakeSender()
}

// useSlot marks a slot as used, or returns false if it is gone.
func (c *Client) useSlot(s *slot) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.used = !s.gone
	return s.used
}

// wakeSender arranges for NextRequest to be called soon.
func (c *Client) wakeSender() {
	if !c.pending.Load() {
		c.pending.Store(true)
		c.notifyOnUnlock = true
	}
}

// unlockAndNotify unlocks mu, and then calls notify if wakeSender has asked for it.
func (c *Client) unlockAndNotify() {
	if c.wakeAt == 0 && (c.needsHeartbeat() || !c.closed && len(c.stocked) > 0) {
		c.scheduleTick(c.now(), slotCheckEvery)
	}
	call := c.notifyOnUnlock
	c.notifyOnUnlock = false
	c.mu.Unlock()
	if call {
		c.notify()
	}
}

func (c *Client) needsHeartbeat() bool {
	return !c.closed && (len(c.wants) > 0 || len(c.slots) > 0 || len(c.waiters) > 0)
}

// scheduleTick makes tick run within d.
func (c *Client) scheduleTick(now clock.Moment, d time.Duration) {
	if at := now.Add(d); c.wakeAt == 0 || at < c.wakeAt {
		c.wakeAt = at
		c.timer.Reset(d)
	}
}

func (c *Client) tick() {
	c.mu.Lock()
	defer c.unlockAndNotify()
	c.wakeAt = 0
	if c.closed {
		return
	}
	now := c.now()
	c.expireSlots(now)
	for k := range c.stocked {
		c.dropExpiredPermits(k, now)
		if len(k.blocks) == 0 {
			delete(c.stocked, k)
		}
	}
	if c.needsHeartbeat() && now.Sub(c.lastSent) >= heartbeatEvery {
		c.wakeSender()
	}
	c.notifyOnUnlock = c.notifyOnUnlock || c.pending.Load()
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

// waiter is a goroutine that waits for a permit, or for the time of the one it has.
type waiter struct {
	kind   *requestKind
	wakeup chan struct{} // signalled when a field below changes
	// Guarded by Client.mu.
	hasPermit bool
	block     permitBlock // with hasPermit: a block of one permit
	err       error
	// ownsPermit is set for Reservation.Wait: the waiter accepts no other permit, and its caller releases
	// this one.
	ownsPermit bool
	// end is when the permit expires, by our clock. It is set once the permit has begun.
	end clock.Moment
}

func (w *waiter) wake() {
	select {
	case w.wakeup <- struct{}{}:
	default:
	}
}
