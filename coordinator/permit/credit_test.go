// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func tokens(n uint64) *volleyv1.LimitUse {
	return &volleyv1.LimitUse{Name: "llm", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: n}}}
}

// less says that the first permit of a want has cost less.
func (o *one) less(id, amount uint64) {
	o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{
		Limit: "llm", Less: []*volleyv1.Credit{{Dimension: "tokens", Amount: amount, At: o.blocks[id][0].GetAt()}},
	}}})
}

// TestCredit: what was not used can be, where the other side counts it so, and no more
// than that.
func TestCredit(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		rate *volleyv1.Rate
		// credit is the setting, works what comes of it.
		credit, works bool
	}{
		{"window", &volleyv1.Rate{Amount: 1000, WindowMs: 60_000, Burst: 1000}, true, true},
		{"spread", &volleyv1.Rate{Amount: 1000, WindowMs: 60_000}, true, true},
		{"not asked for", &volleyv1.Rate{Amount: 1000, WindowMs: 60_000, Burst: 1000}, false, false},
		{"budget", &volleyv1.Rate{Amount: 1000, Calendar: volleyv1.Calendar_CALENDAR_DAY}, false, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			tt.rate.Dimension = "tokens"
			o := newOne(t, &volleyv1.Limit{Name: "llm", Credit: tt.credit, Rates: []*volleyv1.Rate{tt.rate}})
			first := o.want(1, 1, 1, tokens(1000))
			o.pass(2 * time.Second)
			second, third := o.want(1, 1, 1, tokens(900)), o.want(1, 1, 1, tokens(200))
			o.pass(time.Second)
			if o.given(first) != 1 || o.given(second)+o.given(third) != 0 {
				t.Fatalf("%d, %d and %d permits before the credit", o.given(first), o.given(second), o.given(third))
			}
			o.less(first, 900)
			o.pass(5 * time.Second)
			if got := o.given(second) == 1; got != tt.works || o.given(third) != 0 {
				t.Errorf("%d and %d permits after 900 tokens were not used", o.given(second), o.given(third))
			}
		})
	}
}

// TestCreditTooLate: a credit of what does not count any more, or never did, frees
// nothing of what others use.
func TestCreditTooLate(t *testing.T) {
	t.Parallel()
	set := func(windowMs int64, shadow bool) *volleyv1.Limit {
		return &volleyv1.Limit{Name: "llm", Credit: true, Shadow: shadow, Rates: []*volleyv1.Rate{{Dimension: "tokens", Amount: 1000, WindowMs: windowMs, Burst: 1000}}}
	}
	for name, meanwhile := range map[string]func(o *one){
		"the window has passed":   func(o *one) { o.pass(11 * time.Second) },
		"it is of another window": func(o *one) { o.a.Set(set(20_000, false)) },
		"it was in the shadow": func(o *one) {
			o.a.Set(set(10_000, true))
			o.want(1, 1, 1, tokens(1000))
			o.pass(11 * time.Second)
			o.a.Set(set(10_000, false))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOne(t, set(10_000, false))
			first := o.want(1, 1, 1, tokens(1000))
			o.pass(time.Second)
			meanwhile(o)
			second := o.want(1, 1, 1, tokens(1000))
			for range 40 {
				if o.given(second) == 1 {
					break
				}
				o.pass(time.Second)
			}
			now := o.now
			o.less(first, 1000)
			third := o.want(1, 1, 1, tokens(1000))
			o.pass(25 * time.Second)
			if d := clock.Moment(o.blocks[third][0].GetAt()).Sub(clock.Moment(o.blocks[second][0].GetAt())); d < 10*time.Second {
				t.Errorf("1000 tokens, and again after %s; the credit came %s after the first", d, now.Sub(clock.Moment(o.blocks[second][0].GetAt())))
			}
		})
	}
}
