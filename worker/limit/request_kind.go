// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/job/pausescope"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// rateWindow is the time constant of the moving average of requests.
	rateWindow = 500 * time.Millisecond
	// From prefetchMinRate requests a second on, permits for the next prefetchTime are asked for in
	// advance. That covers the round trip to the coordinator and its batching.
	prefetchMinRate = 20
	prefetchTime    = 100 * time.Millisecond
)

// permitBlock is a series of permits that the coordinator has given, see PermitBlock. The first begins
// at `at`.
type permitBlock struct {
	at            int64
	every         int64
	validFor      time.Duration
	maxClockError time.Duration // the most by which our clock mapping may be wrong
	epoch         uint64
	count         int
	slot          *slot // nil: none. With one, count is 1
	wantsLatency  bool  // see Reservation.WantsLatency
	isBudgeted    bool  // see PermitBlock.budgeted
	isVoid        bool  // a hold has ended it before its time
}

// permitForm is whether permits come with slots.
type permitForm uint8

const (
	formUnknown permitForm = iota
	formPlain
	formSlotted
)

// requestKind is the state of all equal requests, whose permits are interchangeable.
type requestKind struct {
	key      string
	limits   []*volleyv1.LimitUse
	scope    *volleyv1.PauseScope
	risk     *volleyv1.CostRisk
	job      uint64
	priority int32
	named    bool
	guessed  bool

	startsTask bool
	// isBudgeted ends prefetching: a permit that nobody needs must not stop a run.
	isBudgeted bool

	queue     []*waiter     // waiters without a permit, oldest first
	assigned  int           // waiters that have one whose time has not come
	blocks    []permitBlock // permits that are not assigned yet
	wants     []*want       // ascending
	requested int           // permits outstanding in wants
	form      permitForm
	dirty     bool // in Client.dirty

	// rate is the moving average of requests per second, as of last.
	rate float64
	last clock.Moment
	// Permits that begin before heldUntil are dropped.
	heldUntil clock.Moment
}

// want is a request for permits that was sent to the coordinator.
type want struct {
	id        uint64
	kind      *requestKind
	remaining int
	sent      clock.Moment // when it was first sent
}

func (w *want) toProto() *volleyv1.PermitWant {
	k := w.kind
	return &volleyv1.PermitWant{Id: w.id, Limits: k.limits, Scope: k.scope, Count: uint32(w.remaining), Job: k.job, Priority: k.priority, Named: k.named, Guessed: k.guessed, StartsTask: k.startsTask, Risk: k.risk}
}

func appendKey(b []byte, r *Request) []byte {
	b = binary.AppendUvarint(b, r.Job)
	b = binary.AppendVarint(b, int64(r.Priority))
	b = append(b, bit(r.Named)|bit(r.Guessed)<<1|bit(r.StartsTask)<<2|bit(r.Scope != nil)<<3|bit(r.Risk != nil)<<4)
	if r.Scope != nil {
		b = fmt.Appendf(b, "%q%q%d", r.Scope.GetCredential(), r.Scope.GetResource(), r.Scope.GetAreas())
	}
	if r.Risk != nil {
		b = binary.AppendUvarint(b, r.Risk.GetCallClass())
		b = appendCosts(appendCosts(b, r.Risk.GetMargin()), r.Risk.GetGuess())
	}
	for _, l := range r.Limits {
		b = binary.AppendUvarint(b, uint64(len(l.GetName())))
		b = append(b, l.GetName()...)
		b = appendCosts(b, l.GetCosts())
		b = binary.AppendUvarint(b, uint64(len(l.GetKey())))
		b = append(b, l.GetKey()...)
		b = binary.AppendVarint(b, l.GetSpacingMs())
		b = binary.AppendUvarint(b, uint64(l.GetQuantity()))
	}
	return b
}

func appendCosts(b []byte, costs []*volleyv1.Cost) []byte {
	b = binary.AppendUvarint(b, uint64(len(costs)))
	for _, c := range costs {
		b = binary.AppendUvarint(b, uint64(len(c.GetDimension())))
		b = append(b, c.GetDimension()...)
		b = binary.AppendUvarint(b, c.GetAmount())
	}
	return b
}

func bit(set bool) byte {
	if set {
		return 1
	}
	return 0
}

// isIdle says whether the kind may be forgotten.
func (k *requestKind) isIdle() bool {
	return len(k.queue) == 0 && k.assigned == 0 && len(k.wants) == 0 && len(k.blocks) == 0 && !k.dirty
}

// isHeldBy reports whether it is under the limit of a signal, with the key and the scope if there are any.
func (k *requestKind) isHeldBy(s *pendingSignal) bool {
	if s.scope != nil && !pausescope.Covers(s.scope, k.scope) {
		return false
	}
	return slices.ContainsFunc(k.limits, func(l *volleyv1.LimitUse) bool {
		return l.GetName() == s.limit && (s.key == "" || l.GetKey() == s.key)
	})
}

// noteArrival counts a request into the average.
func (k *requestKind) noteArrival(now clock.Moment) {
	k.rate = k.rateAt(now) + float64(time.Second)/float64(rateWindow)
	k.last = now
}

func (k *requestKind) rateAt(now clock.Moment) float64 {
	if k.rate == 0 {
		return 0
	}
	return k.rate * math.Exp(-float64(now.Sub(k.last))/float64(rateWindow))
}

// prefetchCount is how many permits should be available or requested for future requests.
func (k *requestKind) prefetchCount(now clock.Moment) int {
	if k.form != formPlain || k.isBudgeted {
		return 0
	}
	rate := k.rateAt(now)
	if rate < prefetchMinRate {
		return 0
	}
	return int(math.Ceil(rate * prefetchTime.Seconds()))
}

// shortfall is how many more permits to ask for; below 0: how many to cancel.
func (k *requestKind) shortfall(now clock.Moment) int {
	more := k.prefetchCount(now)
	have := k.requested - len(k.queue)
	for i := range k.blocks {
		have += k.blocks[i].count
	}
	switch {
	case have < (more+1)/2: // refill at half, or each request would send a message
		return more - have
	case k.requested > 0 && have > 2*more:
		return -min(k.requested, have-more)
	}
	return 0
}
