// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// refund gives back a permit of tokens(cost) that job 1 has got.
func (o *one) refund(at int64, cost uint64) {
	o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "llm", Job: 1, Less: []*volleyv1.Credit{
		{Dimension: requests, Amount: 1, At: at, Guessed: true}, {Dimension: "tokens", Amount: cost, At: at, Guessed: true},
	}}}})
}

func TestRefundFreesThePermit(t *testing.T) {
	t.Parallel()
	for name, rate := range map[string]*volleyv1.Rate{
		"budget": {Amount: 1, Calendar: volleyv1.Calendar_CALENDAR_DAY},
		"spread": {Amount: 5, WindowMs: 3_600_000},
		"tokens": {Dimension: "tokens", Amount: 10, WindowMs: 3_600_000},
	} {
		o := newOne(t, &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{rate}})
		id := o.want(1, 1, 3, tokens(10))
		o.pass(2 * time.Second)
		o.refund(o.blocks[id][0].GetAt(), 10)
		o.pass(2 * time.Second)
		if info, _ := o.a.Info(o.now, o.unix, "llm"); o.given(id) != 2 || info.GetGranted() != 1 || info.GetToday()[0].GetPermits() != 1 {
			t.Errorf("%s: %d permits, want 2 of which 1 counts: %v", name, o.given(id), info)
		}
		if _, clients := o.a.Info(o.now, o.unix, "llm"); clients[0].Granted != 1 {
			t.Errorf("%s: the client was given %d permits, want 1", name, clients[0].Granted)
		}
	}
}

// TestRefundsNeverExceedARate gives random permits back, before and after their time. All others count as used.
func TestRefundsNeverExceedARate(t *testing.T) {
	t.Parallel()
	const amount = 20
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		rate := &volleyv1.Rate{Dimension: []string{requests, "tokens"}[seed%2], Amount: amount, WindowMs: 1000, Burst: []uint64{1, 5, amount}[seed%3]}
		o := newOne(t, &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{rate}}, &volleyv1.Limit{Name: "other", Rates: []*volleyv1.Rate{{Amount: 7, WindowMs: 1000}}})
		var used []int64
		for range 300 {
			o.want(1, 1, 1+random.Uint32N(2), []*volleyv1.LimitUse{tokens(1), {Name: "other"}}[:1+random.IntN(8)/7]...)
			o.pass(time.Duration(random.IntN(80)) * time.Millisecond)
			for _, blocks := range o.blocks {
				for _, b := range blocks {
					for i := range int64(b.GetCount()) {
						used = append(used, b.GetAt()+i*b.GetEvery())
					}
				}
			}
			clear(o.blocks)
			slices.Sort(used)
			for i := amount; i < len(used); i++ {
				if span := time.Duration(used[i] - used[i-amount]); span < time.Second {
					t.Fatalf("seed %d: %d uses within %s under %v", seed, amount+1, span, rate)
				}
			}
			if i := len(used) - 1 - random.IntN(1+random.IntN(amount)); i >= 0 && random.IntN(3) == 0 {
				o.refund(used[i], 1)
				used = slices.Delete(used, i, i+1)
			}
		}
	}
}
