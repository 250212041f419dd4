// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// more says that a permit for a job has cost more than it was taken for.
func (o *one) more(job, amount uint64) {
	o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "llm", Job: job, More: []*volleyv1.Cost{{Dimension: "tokens", Amount: amount}}}}})
}

// guess asks for a permit whose cost is not known.
func (o *one) guess(tokens uint64) uint64 {
	o.id++
	o.say(1, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: o.id, Count: 1, Guessed: true, Limits: []*volleyv1.LimitUse{
		{Name: "llm", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: tokens}}},
	}}}})
	return o.id
}

// TestSpent: when nothing is left, who says no cost waits, too, until there is some again.
func TestSpent(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		rate  *volleyv1.Rate
		until time.Duration // it is noon
	}{
		"budget": {&volleyv1.Rate{Amount: 100, Calendar: volleyv1.Calendar_CALENDAR_DAY}, 12 * time.Hour},
		"window": {&volleyv1.Rate{Amount: 100, WindowMs: 3_600_000, Burst: 100}, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tt.rate.Dimension = "tokens"
			o := newOne(t, &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{tt.rate, {Amount: 600, WindowMs: 60_000, Burst: 600}}})
			for _, cost := range []uint64{99, 30} {
				if id := o.want(1, 1, 1, of("llm")); o.given(id) != 1 {
					t.Fatal("no permit, and something is left")
				}
				o.more(1, cost)
			}
			id, written := o.want(1, 1, 1, of("llm")), 0
			for cut := int64(0); o.now < 3_600_000_000_000+60_000_000_000; o.pass(250 * time.Millisecond) {
				if at := o.ledger["llm"].GetCut(); at != cut {
					cut, written = at, written+1
				}
			}
			if o.given(id) != 0 {
				t.Fatal("a permit, and nothing is left")
			}
			if written > 9 && tt.rate.Calendar != 0 {
				t.Errorf("%d ledgers in a minute in which nothing could be given", written)
			}
			m, _ := o.a.Info(o.now, o.unix, "llm")
			if d := time.Duration(m.GetNextMs())*time.Millisecond - tt.until + time.Minute; d.Abs() > 30*time.Second || m.GetUsed()[0] != 129 {
				t.Errorf("the next one is in %d ms, %d tokens are used", m.GetNextMs(), m.GetUsed()[0])
			}
			o.now, o.unix = o.now.Add(tt.until), o.unix+tt.until.Milliseconds()
			if o.pass(time.Second); o.given(id) != 1 {
				t.Error("no permit when there are tokens again")
			}
		})
	}
}

// TestGuess: the last of a budget can be used by who does not know what it will cost, and by
// one only.
func TestGuess(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{{Dimension: "tokens", Amount: 100, Calendar: volleyv1.Calendar_CALENDAR_DAY}}})
	first, second, third := o.guess(64), o.guess(64), o.guess(64)
	if o.given(first) != 1 || o.given(second) != 1 || o.given(third) != 0 {
		t.Fatalf("%d, %d, %d permits", o.given(first), o.given(second), o.given(third))
	}
	o.pass(time.Second)
	o.less(first, 54) // both have cost 10
	o.less(second, 54)
	if m, _ := o.a.Info(o.now, o.unix, "llm"); o.given(third) != 1 || m.GetUsed()[0] != 84 {
		t.Errorf("%d permits for the third, %d tokens used", o.given(third), m.GetUsed()[0])
	}
	if id := o.guess(101); !strings.Contains(o.refuse[id], "would never start") {
		t.Errorf("a guess above the limit: %q", o.refuse[id])
	}
}

// TestNames: who writes down a cost is told of a word that nobody counts.
func TestNames(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{{Amount: 9, WindowMs: 1000}, {Dimension: "bytes", Amount: 100, WindowMs: 1000}}})
	for dimension, want := range map[string]string{"bytes": "", "tokens": "", "byts": `limit llm counts requests, bytes, not "byts"`} {
		for _, named := range []bool{true, false} {
			o.id++
			o.say(1, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: o.id, Count: 1, Named: named, Limits: []*volleyv1.LimitUse{
				{Name: "llm", Costs: []*volleyv1.Cost{{Dimension: dimension, Amount: 5}}},
			}}}})
			if got := o.refuse[o.id]; named && got != want || !named && got != "" {
				t.Errorf("%s, named %t: %q, want %q", dimension, named, got, want)
			}
		}
	}
}

// TestResume ends a pause that the other side has asked for, also when it was heard of by the
// leader before, and what was used counts on.
func TestResume(t *testing.T) {
	t.Parallel()
	l := &volleyv1.Limit{Name: "a", Rates: []*volleyv1.Rate{{Amount: 10, WindowMs: 60_000, Burst: 10}}}
	refuse := &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "a", Refusals: 1, HoldMs: 3_600_000}}}
	for _, leaders := range []string{"one", "another", "another machine"} {
		t.Run(leaders, func(t *testing.T) {
			t.Parallel()
			o := newOne(t, l)
			before := o.want(1, 1, 4, of("a"))
			o.say(1, refuse)
			o.pass(3 * time.Second)
			if leaders != "one" {
				o.lead(leaders, l)
			}
			id := o.want(1, 1, 20, of("a"))
			o.pass(3 * time.Second)
			if m, _ := o.a.Info(o.now, o.unix, "a"); o.given(before) != 4 || o.given(id) != 0 || m.GetHoldMs() < 3_500_000 {
				t.Fatalf("%d permits before the pause, %d in it: %v", o.given(before), o.given(id), m)
			}
			o.say(1, refuse)
			o.say(1, refuse)
			o.a.Resume("a")
			o.step()
			m, _ := o.a.Info(o.now, o.unix, "a")
			if o.pass(time.Second); o.given(id) < 5 || o.given(id) > 6 || m.GetPaceMilli() != fullPace {
				t.Errorf("%d permits a second after the pause, want the 6 that are left of 10: %v", o.given(id), m)
			}
			o.a.Leave(1)
			o.pass(2 * time.Second)
			if o.lead("a third", l); o.ledger["a"].GetHold() != 0 {
				t.Error("the next leader knows of a pause")
			}
		})
	}
}

// TestTally: what users and jobs have used is known after they and their leader have gone, and
// until the day is over.
func TestTally(t *testing.T) {
	t.Parallel()
	l := &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{{Amount: 100, WindowMs: 1000, Burst: 100}, {Dimension: "tokens", Amount: 1000, WindowMs: 1000, Burst: 1000}, {Dimension: "tokens", Amount: 9000, Calendar: volleyv1.Calendar_CALENDAR_DAY}}}
	o := newOne(t, l)
	user := func(_ Source, job uint64) Requester {
		return Requester{User: map[uint64]string{1: "ann", 2: "bob"}[job]}
	}
	o.a.Requester = user
	first := o.want(1, 1, 3, tokens(50))
	o.want(2, 2, 1, tokens(20))
	o.pass(time.Second)
	o.more(2, 7)
	o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "llm", Job: 1, Less: []*volleyv1.Credit{{Dimension: "tokens", Amount: 40, At: o.blocks[first][0].GetAt()}}}}})
	o.pass(2 * time.Second)
	cost := func(n uint64) []*volleyv1.Cost { return []*volleyv1.Cost{{Dimension: "tokens", Amount: n}} }
	want := []*volleyv1.LimitUsage{{User: "ann", Job: 1, Permits: 3, Costs: cost(110)}, {User: "bob", Job: 2, Permits: 1, Costs: cost(27)}}
	for _, leader := range []string{"clock", "another"} {
		if m, _ := o.a.Info(o.now, o.unix, "llm"); !cmp.Equal(want, m.GetToday(), protocmp.Transform()) {
			t.Errorf("%s knows of %v, want %v", leader, m.GetToday(), want)
		}
		o.lead("another", l)
		o.a.Requester = user
	}
	o.now, o.unix = o.now.Add(12*time.Hour), o.unix+12*time.Hour.Milliseconds()
	if m, _ := o.a.Info(o.now, o.unix, "llm"); len(m.GetToday()) != 0 {
		t.Errorf("on the next day it knows of %v", m.GetToday())
	}
}

func TestTotalsOutliveTheLeaderAndTheDay(t *testing.T) {
	t.Parallel()
	l := &volleyv1.Limit{Name: "a", Rates: []*volleyv1.Rate{{Amount: 100, WindowMs: 1000}}}
	o := newOne(t, l)
	o.want(1, 1, 3, of("a"))
	o.pass(5 * time.Second) // the last ledger for the permits is written
	o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "a", Job: 1, Refusals: 2, Late: 1, Reason: "no credit"}}})
	o.pass(time.Second)
	o.lead("another", l)
	m, _ := o.a.Info(o.now, o.unix+24*time.Hour.Milliseconds(), "a")
	want := &volleyv1.UpstreamRefusal{Reason: "no credit", Job: 1, Backoff: true}
	if m.GetGranted() != 3 || m.GetRefusals() != 2 || m.GetLate() != 1 || !cmp.Equal(want, m.GetLastRefusal(), protocmp.Transform()) {
		t.Errorf("the next leader knows %v", m)
	}
}

// skip lets time pass in one step.
func (o *one) skip(d time.Duration) {
	o.now = o.now.Add(d)
	o.unix += d.Milliseconds()
	o.pass(time.Second)
}

func (o *one) infoOf(name string) *volleyv1.LimitInfo {
	m, _ := o.a.Info(o.now, o.unix, name)
	return m
}

func TestWhatCountsAsSpent(t *testing.T) {
	t.Parallel()
	const (
		month = volleyv1.Calendar_CALENDAR_MONTH
		dayMs = 86_400_000
	)
	for name, tt := range map[string]struct {
		rate       *volleyv1.Rate
		used, next uint64
		spent      bool
		hours      int64 // of the wait; it is noon of the month's last day
	}{
		"too little of a month":          {&volleyv1.Rate{Calendar: month}, 220, 110, true, 12},
		"too little of a window":         {&volleyv1.Rate{WindowMs: dayMs, Burst: 250}, 220, 110, true, 24},
		"enough":                         {&volleyv1.Rate{Calendar: month}, 220, 29, false, 0},
		"nothing left, and nobody waits": {&volleyv1.Rate{Calendar: month}, 220, 30, true, 0},
		"even spacing":                   {&volleyv1.Rate{WindowMs: dayMs}, 125, 110, false, 12},
		"a short window":                 {&volleyv1.Rate{WindowMs: 60_000, Burst: 250}, 250, 110, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tt.rate.Dimension = "tokens"
			tt.rate.Amount = 250
			o := newOne(t, perSecond("other", 100), &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{tt.rate}})
			o.want(1, 7, 1, tokens(tt.used))
			o.want(1, 7, 1, of("other"), tokens(tt.next))
			m := o.infoOf("llm")
			if spent := m.GetRateStates()[0].GetSpentUntil() > 0; spent != tt.spent {
				t.Errorf("spent is %t: %v", spent, m)
			}
			var want []*volleyv1.Pause
			if tt.hours > 0 {
				want = append(want, &volleyv1.Pause{Limit: "llm", Job: 7, Spent: tt.spent, Until: o.unix + m.GetNextMs()})
				if m.GetNextMs()/3_600_000 != tt.hours {
					t.Errorf("the next permit is in %d ms", m.GetNextMs())
				}
			}
			if diff := cmp.Diff(want, o.a.Pauses(o.now, o.unix), protocmp.Transform(), protocmp.IgnoreFields(&volleyv1.Pause{}, "rate")); diff != "" {
				t.Error(diff)
			}
			if o.given(o.want(1, 7, 1, of("other"))) != 1 {
				t.Error("a request under another limit waits too")
			}
		})
	}
}

func TestCheapRequestsUseTheRest(t *testing.T) {
	t.Parallel()
	o := newOne(t, dailyTokens(250, ""))
	dear := o.want(1, 1, 3, tokens(110))
	o.pass(3 * time.Second)
	cut := o.ledger["llm"].GetCut()
	o.pass(3 * time.Second)
	if o.ledger["llm"].GetCut() != cut {
		t.Error("ledgers are written although nothing can be granted")
	}
	cheap := o.want(1, 2, 4, tokens(10))
	if o.given(dear) != 2 || o.given(cheap) != 3 {
		t.Errorf("%d dear and %d cheap permits, want 2 and 3", o.given(dear), o.given(cheap))
	}
	o.a.Set(dailyTokens(999, ""))
	o.pass(time.Second)
	if o.given(dear)+o.given(cheap) != 7 || len(o.a.Pauses(o.now, o.unix)) > 0 {
		t.Errorf("after the budget was raised: %v", o.infoOf("llm"))
	}
}

func TestCheapRequestsDoNotDelayADearOne(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{{Dimension: "tokens", Amount: 250, Burst: 250, WindowMs: 36_000_000}}})
	for range 4 { // 50 come free after 10, 11, 12 and 13 hours
		o.want(1, 1, 1, tokens(50))
		o.skip(time.Hour)
	}
	dear := o.want(1, 2, 1, tokens(130))
	cheap := o.want(1, 3, 100, tokens(10))
	o.skip(6*time.Hour + 30*time.Minute)
	if o.given(cheap) != 2 || len(o.a.Pauses(o.now, o.unix)) != 2 {
		t.Errorf("%d cheap permits, want the 2 that the dear one leaves: %v", o.given(cheap), o.infoOf("llm"))
	}
	o.skip(29 * time.Minute)
	o.pass(time.Minute)
	if o.given(dear) != 1 {
		t.Error("the dear request still waits after 11 hours")
	}
}
