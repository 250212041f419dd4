// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// one is an authority with virtual time whose ledgers are durable at once.
type one struct {
	t      *testing.T
	a      *Authority
	now    clock.Moment
	unix   int64
	id     uint64
	blocks map[uint64][]*volleyv1.PermitBlock // by want
	refuse map[uint64]string
	ledger map[string]*journalv1.LimitLedger
	tally  map[string]*journalv1.LimitTally
}

func newOne(t *testing.T, limits ...*volleyv1.Limit) *one {
	t.Helper()
	o := &one{
		t: t, now: clock.Moment(time.Hour), unix: time.Date(2026, 3, 31, 12, 0, 0, 0, time.UTC).UnixMilli(),
		blocks: map[uint64][]*volleyv1.PermitBlock{}, refuse: map[uint64]string{}, ledger: map[string]*journalv1.LimitLedger{}, tally: map[string]*journalv1.LimitTally{},
	}
	o.lead("clock", limits...)
	return o
}

// lead has the next leader begin with what is durable.
func (o *one) lead(clockID string, limits ...*volleyv1.Limit) {
	var stored []Stored
	for _, l := range limits {
		stored = append(stored, Stored{Limit: l, Ledger: o.ledger[l.GetName()], Tally: o.tally[l.GetName()]})
	}
	o.a = New(clockID, o.now, stored)
}

// want asks for n permits and returns the id.
func (o *one) want(src Source, job uint64, n uint32, uses ...*volleyv1.LimitUse) uint64 {
	o.id++
	o.say(src, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: o.id, Limits: uses, Count: n, Job: job}}})
	return o.id
}

func (o *one) say(src Source, m *volleyv1.PermitRequest) {
	o.a.Request(o.now, o.unix, src, m)
	o.step()
}

func (o *one) step() {
	for range 2 { // what waits for a ledger is given once that is durable
		answers, _ := o.a.Grant(o.now, o.unix)
		for _, r := range answers {
			for _, b := range r.GetBlocks() {
				o.blocks[b.GetId()] = append(o.blocks[b.GetId()], b)
			}
			for _, f := range r.GetRefused() {
				o.refuse[f.GetId()] = f.GetReason()
			}
		}
		if m := o.a.Reserve(o.now); m != nil {
			for _, l := range m.GetLedgers() {
				o.ledger[l.GetLimit()] = proto.CloneOf(l)
			}
			for _, t := range m.GetTallies() { // of two for one party the later one counts
				old := o.tally[t.GetLimit()]
				o.tally[t.GetLimit()] = &journalv1.LimitTally{Day: t.GetDay(), Usage: append(old.GetUsage(), t.GetUsage()...), Totals: t.GetTotals()}
			}
			o.a.Reserved()
		}
	}
}

// pass lets time pass, in steps as short as those of the real one.
func (o *one) pass(d time.Duration) {
	for end := o.now.Add(d); o.now < end; {
		step := min(50*time.Millisecond, end.Sub(o.now))
		o.now, o.unix = o.now.Add(step), o.unix+step.Milliseconds()
		o.step()
	}
}

// given is how many permits a want has.
func (o *one) given(id uint64) (n int) {
	for _, b := range o.blocks[id] {
		n += int(b.GetCount())
	}
	return n
}

// first is how long after `since` the first permit of a want can be used; below 0:
// it has none.
func (o *one) first(id uint64, since clock.Moment) time.Duration {
	if len(o.blocks[id]) == 0 {
		return -1
	}
	return clock.Moment(o.blocks[id][0].GetAt()).Sub(since)
}

func of(name string) *volleyv1.LimitUse { return &volleyv1.LimitUse{Name: name} }

func perSecond(name string, n uint64) *volleyv1.Limit {
	return &volleyv1.Limit{Name: name, Rates: []*volleyv1.Rate{{Amount: n, WindowMs: 1000}}}
}

func TestJobsShare(t *testing.T) {
	t.Parallel()
	o := newOne(t, perSecond("a", 100))
	// One job has ten workers that want all, another one worker, a third wants little.
	var many uint64
	ids := map[uint64][]uint64{}
	for w := range Source(10) {
		ids[1] = append(ids[1], o.want(w, 1, 10_000, of("a")))
	}
	ids[2] = append(ids[2], o.want(20, 2, 10_000, of("a")))
	few := o.want(21, 3, 50, of("a"))
	o.pass(10 * time.Second)
	for _, id := range ids[1] {
		many += uint64(o.given(id))
	}
	single := uint64(o.given(ids[2][0]))
	if many < 440 || many > 500 || single < 440 || single > 500 {
		t.Errorf("jobs got %d and %d of about 950", many, single)
	}
	if n := o.given(few); n != 50 {
		t.Errorf("who wanted 50 got %d", n)
	}
	for _, id := range ids[1] {
		// The first one was alone for a moment, and was given what there was.
		if n := o.given(id); n < 35 || n > 75 {
			t.Errorf("a worker got %d, a tenth of %d is its share", n, many)
		}
	}
}

func TestPriorityFirst(t *testing.T) {
	t.Parallel()
	o := newOne(t, perSecond("a", 10))
	low := o.want(1, 1, 1000, of("a"))
	o.pass(time.Second)
	was := o.given(low)
	o.id++
	high := o.id
	o.say(2, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: high, Limits: []*volleyv1.LimitUse{of("a")}, Count: 20, Job: 2, Priority: 5}}})
	o.pass(1900 * time.Millisecond)
	if n := o.given(low) - was; n > 0 {
		t.Errorf("%d went to the lower priority", n)
	}
	o.pass(2 * time.Second)
	if o.given(high) != 20 || o.given(low) == was {
		t.Errorf("high %d of 20, low %d", o.given(high), o.given(low)-was)
	}
}

// TestLargeCost: one large request is not starved by many small ones.
func TestLargeCost(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{{Dimension: "tokens", Amount: 1000, WindowMs: 1000}}})
	cost := func(n uint64) *volleyv1.LimitUse {
		return &volleyv1.LimitUse{Name: "llm", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: n}}}
	}
	for w := range Source(5) {
		o.want(w, uint64(w+1), 10_000, cost(10))
	}
	o.pass(2 * time.Second)
	large := o.want(9, 9, 1, cost(900))
	o.pass(4 * time.Second)
	if o.given(large) != 1 {
		t.Error("the large request has no permit after 4 s")
	}
	never := o.want(9, 9, 1, cost(1001))
	if !strings.Contains(o.refuse[never], "it would never start") {
		t.Errorf("a cost above the limit: %q", o.refuse[never])
	}
}

// TestRefusals: everybody stops at once, begins again when it was said, and not all
// together.
func TestRefusals(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "a", Rates: []*volleyv1.Rate{{Amount: 100, WindowMs: 1000, Burst: 50}}})
	id := o.want(1, 1, 100_000, of("a"))
	o.pass(2 * time.Second)
	at := o.now
	o.say(2, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "a", Refusals: 1, HoldMs: 3000}}})
	o.pass(5 * time.Second)
	var early, within int
	for _, b := range o.blocks[id] {
		for i := range b.GetCount() {
			switch after := clock.Moment(b.GetAt() + int64(i)*b.GetEvery()).Sub(at); {
			case after > lookahead && after < 3*time.Second:
				early++
			case after >= 3*time.Second && after < 3100*time.Millisecond:
				within++
			}
		}
	}
	if early > 0 || within == 0 || within > 11 {
		t.Errorf("%d permits while it was held, %d in the 100 ms after", early, within)
	}
	if m, _ := o.a.Info(o.now, o.unix, "a"); m.GetRefusals() != 1 || m.GetRefusedAtMs() == 0 || m.GetPaceMilli() != fullPace {
		t.Errorf("%v", m)
	}
	// The second one soon after says that the rate is wrong.
	o.say(2, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "a", Refusals: 1}}})
	if m, _ := o.a.Info(o.now, o.unix, "a"); m.GetPaceMilli() != paceDecrease || m.GetHoldMs() != initialBackoff.Milliseconds() {
		t.Errorf("%v", m)
	}
	o.pass(time.Minute)
	if m, _ := o.a.Info(o.now, o.unix, "a"); m.GetPaceMilli() != fullPace {
		t.Errorf("a minute later: %v", m)
	}
}

func TestAdaptive(t *testing.T) {
	t.Parallel()
	l := perSecond("a", 100)
	l.Adaptive = true
	o := newOne(t, l)
	id := o.want(1, 1, 1_000_000, of("a"))
	o.pass(2 * time.Second)
	begin := o.given(id)
	o.pass(2 * time.Minute)
	was := o.given(id)
	o.pass(2 * time.Second)
	if end := o.given(id) - was; begin < 15 || begin > 30 || end < 180 {
		t.Errorf("%d permits in the first 2 s, %d two minutes later; want about 20 and 198", begin, end)
	}
}

func TestShadow(t *testing.T) {
	t.Parallel()
	l := perSecond("a", 10)
	l.Shadow = true
	o := newOne(t, l)
	id := o.want(1, 1, 30, of("a"))
	o.pass(100 * time.Millisecond)
	m, _ := o.a.Info(o.now, o.unix, "a")
	if o.given(id) != 30 || m.GetWouldWait() == 0 {
		t.Errorf("%d of 30 at once, %v", o.given(id), m)
	}
}

func TestKeys(t *testing.T) {
	t.Parallel()
	l := perSecond("web", 1)
	l.Keyed = true
	o := newOne(t, l, perSecond("all", 1))
	key := func(key string, spacing int64) uint64 {
		return o.want(1, 1, 1, &volleyv1.LimitUse{Name: "web", Key: key, SpacingMs: spacing})
	}
	a, b, again := key("a.example", 0), key("b.example", 5000), key("a.example", 0)
	begin := o.now
	o.pass(1500 * time.Millisecond)
	if o.given(a) != 1 || o.given(b) != 1 || o.first(again, begin) < time.Second {
		t.Errorf("a %d, b %d, a again after %v", o.given(a), o.given(b), o.first(again, begin))
	}
	slow := key("b.example", 5000)
	o.pass(5 * time.Second)
	if d := o.first(slow, begin); d < 5*time.Second {
		t.Errorf("b again after %s: it asked for 5 s", d)
	}
	if id := o.want(1, 1, 1, &volleyv1.LimitUse{Name: "all", Key: "a.example"}); !strings.Contains(o.refuse[id], `the limit all has no keys, and "a.example" is named`) {
		t.Errorf("a key of a limit that has none: %q", o.refuse[id])
	}
	if id := o.want(1, 1, 1, of("web")); !strings.Contains(o.refuse[id], "no key is given") {
		t.Errorf("without a key: %q", o.refuse[id])
	}
	o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "web", Key: "c.example", Refusals: 1, HoldMs: 3000}}})
	now := o.now
	refuses, other := key("c.example", 0), key("d.example", 0)
	o.pass(5 * time.Second)
	if o.first(refuses, now) < 3*time.Second || o.first(other, now) > time.Second {
		t.Errorf("the site that refuses after %s, another after %s", o.first(refuses, now), o.first(other, now))
	}
	o.pass(time.Minute)
	if m, _ := o.a.Info(o.now, o.unix, "web"); m.GetKeys() != 0 || m.GetRefusals() != 1 {
		t.Errorf("keys are kept: %v", m)
	}
}

// TestCalendar: a budget is of one day, whatever the wall clock does, and is not
// forgotten by the next leader.
func TestCalendar(t *testing.T) {
	t.Parallel()
	l := &volleyv1.Limit{Name: "a", Rates: []*volleyv1.Rate{{Amount: 100, Calendar: volleyv1.Calendar_CALENDAR_DAY}}}
	o := newOne(t, l)
	id := o.want(1, 1, 150, of("a"))
	o.pass(time.Second)
	if n := o.given(id); n != 100 {
		t.Fatalf("%d of 100", n)
	}
	o.unix += 13 * time.Hour.Milliseconds() // the clock is set to the next day
	o.pass(time.Second)
	if n := o.given(id); n != 100 {
		t.Errorf("%d of 100 after the clock was set", n)
	}
	o.unix -= 13 * time.Hour.Milliseconds()
	o.lead("another", l)
	id = o.want(1, 1, 50, of("a"))
	o.pass(3 * time.Second)
	if n := o.given(id); n != 0 {
		t.Errorf("%d more by the next leader", n)
	}
	o.now, o.unix = o.now.Add(13*time.Hour), o.unix+13*time.Hour.Milliseconds()
	o.pass(3 * time.Second)
	if n := o.given(id); n != 50 {
		t.Errorf("%d of 50 on the next day", n)
	}
}

// TestSettled: a coordinator that was idle, or has stopped in order, costs the next one
// nothing.
func TestSettled(t *testing.T) {
	t.Parallel()
	l := &volleyv1.Limit{Name: "a", Concurrency: 2, Rates: []*volleyv1.Rate{{Amount: 100, WindowMs: 1000}}}
	o := newOne(t, l)
	id := o.want(1, 1, 1, of("a"))
	o.pass(100 * time.Millisecond)
	if o.given(id) != 1 {
		t.Fatal("no permit")
	}
	o.say(1, &volleyv1.PermitRequest{Heard: int64(o.now)}) // it was given back
	o.pass(2 * time.Second)
	o.lead("another", l)
	now := o.now
	id = o.want(1, 1, 1, of("a"))
	if d := o.first(id, now); d < 0 || d > 20*time.Millisecond {
		t.Errorf("the next leader's first permit after %s", d)
	}
}

func TestDeleted(t *testing.T) {
	t.Parallel()
	o := newOne(t, perSecond("a", 1), perSecond("b", 1))
	o.want(1, 1, 1, of("a"))
	both := o.want(1, 1, 1, of("b"), of("a"))
	single := o.want(1, 1, 5, of("a"))
	o.a.Delete("a")
	o.step()
	for _, id := range []uint64{both, single} {
		if o.refuse[id] != "there is no limit a" {
			t.Errorf("%d: %q", id, o.refuse[id])
		}
	}
	if o.a.Busy() && o.a.limits["b"].waitingRequests != 0 {
		t.Errorf("%d wants are left", o.a.limits["b"].waitingRequests)
	}
}
