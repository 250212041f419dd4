// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestHeldSlots: slots that are held, and waited for, for long cost the journal next to
// nothing, and who leads next does not wait before it gives others.
func TestHeldSlots(t *testing.T) {
	t.Parallel()
	for name, waits := range map[string]bool{"nobody waits": false, "somebody waits": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := &volleyv1.Limit{Name: "a", Concurrency: 2}
			o := newOne(t, l)
			var held []*volleyv1.HeldSlot
			for range 2 {
				held = append(held, &volleyv1.HeldSlot{Limit: "a", Token: o.blocks[o.want(1, 1, 1, of("a"))][0].GetTokens()[0]})
			}
			if !waits {
				held = held[:1]
			}
			// renew is what the holder says every now and then.
			renew := func() { o.say(1, &volleyv1.PermitRequest{Held: held, Heard: int64(o.now)}) }
			renew()
			next := uint64(0)
			if waits {
				next = o.want(2, 2, 1, of("a"))
			}
			cut, written, silent := int64(0), 0, 0
			for begin := o.now; o.now.Sub(begin) < time.Minute; o.pass(250 * time.Millisecond) {
				renew()
				if at := o.ledger["a"].GetCut(); at != cut {
					cut, written = at, written+1
				}
				if !o.a.CoversHeldSlots(o.now) {
					silent++
				}
			}
			if written < 6 || written > 12 || silent > 0 {
				t.Errorf("%d ledgers in a minute, and holders were told nothing %d times", written, silent)
			}
			if waits && o.given(next) != 0 {
				t.Fatal("a third slot of two was given")
			}
			o.lead("another", l)
			renew()
			now := o.now
			if !waits {
				if d := o.first(o.want(2, 2, 1, of("a")), now); d < 0 || d > 200*time.Millisecond {
					t.Errorf("a free slot after %s", d)
				}
			}
			if third := o.want(3, 3, 1, of("a")); o.given(third) != 0 {
				t.Error("a third slot of two was given by the next leader")
			}
		})
	}
}

// TestRenewedUntil: when something is asked for again, the next ledger ends sooner than
// the one for renewals. The next leader may count from that already while this one has
// not heard that it is durable.
func TestRenewedUntil(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "a", Concurrency: 2})
	o.want(1, 1, 1, of("a"))
	m := o.a.Reserve(o.now)
	for ; m == nil; m = o.a.Reserve(o.now) {
		o.now = o.now.Add(50 * time.Millisecond)
	}
	if !m.GetLedgers()[0].GetRenewsOnly() {
		t.Fatalf("%v, while nothing waits", m)
	}
	// It is on its way, and says that one slot is held.
	o.a.Request(o.now, o.unix, 2, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: 8, Limits: []*volleyv1.LimitUse{of("a")}, Count: 1}}})
	if o.a.Grant(o.now, o.unix); len(o.a.limits["a"].slots) != 1 {
		t.Error("a slot was given that is in no ledger")
	}
	o.a.Leave(2)
	o.a.Reserved()
	if !o.a.CoversHeldSlots(o.now.Add(2 * ledgerTerm)) {
		t.Fatal("slots are not renewed")
	}
	o.a.Request(o.now, o.unix, 2, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: 9, Limits: []*volleyv1.LimitUse{of("a")}, Count: 1}}})
	o.a.Grant(o.now, o.unix)
	if m = o.a.Reserve(o.now); m == nil {
		t.Fatal("nothing is to be made durable")
	}
	if end := clock.Moment(m.GetLedgers()[0].GetUntil()); o.a.CoversHeldSlots(end) {
		t.Error("slots are renewed after the end of the last ledger")
	}
}
