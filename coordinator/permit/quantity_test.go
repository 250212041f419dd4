// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func slotsOf(name string, n uint32) *volleyv1.LimitUse {
	return &volleyv1.LimitUse{Name: name, Quantity: n}
}

// release tells the authority that a source holds nothing.
func (o *one) release(src Source, unused ...uint64) {
	m := &volleyv1.PermitRequest{Heard: int64(o.now)}
	for _, id := range unused {
		m.Unused = append(m.Unused, &volleyv1.UnusedPermit{Id: id, Tokens: o.blocks[id][0].GetTokens()})
	}
	o.say(src, m)
}

func (o *one) wantSlots(held uint32, usedUp, waiting uint64) {
	o.t.Helper()
	if m, _ := o.a.Info(o.now, o.unix, "a"); m.GetHeld() != held || m.GetUsedUp() != usedUp || m.GetWaiting() != waiting {
		o.t.Errorf("%d held, %d used up, %d waiting; want %d, %d, %d", m.GetHeld(), m.GetUsedUp(), m.GetWaiting(), held, usedUp, waiting)
	}
}

func TestPermitsOfSeveralSlots(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "a", ZeroConcurrency: true})
	huge := o.want(1, 1, 1, slotsOf("a", 9))
	o.want(2, 2, 1, slotsOf("a", 3))
	o.wantSlots(0, 0, 2)
	limit := &volleyv1.Limit{Name: "a", Concurrency: 5}
	o.a.Set(limit)
	o.step()
	o.wantSlots(3, 0, 1) // what can never fit holds up nobody
	large := o.want(3, 3, 1, slotsOf("a", 4))
	o.want(3, 3, 1, of("a"))
	o.pass(2 * time.Second)
	o.wantSlots(3, 0, 3) // what will fit is not passed
	ledger := o.ledger["a"]
	if o.pass(2 * time.Second); o.ledger["a"] != ledger {
		t.Error("ledgers are written although nothing can be granted")
	}
	o.release(2)
	if o.wantSlots(5, 0, 1); o.given(huge) != 0 || o.given(large) != 1 {
		t.Fatal("the wrong request was granted")
	}

	o.lead("clock", limit)
	o.say(3, &volleyv1.PermitRequest{Held: []*volleyv1.HeldSlot{{Limit: "a", Token: o.blocks[large][0].GetTokens()[0], Quantity: 4}}})
	o.want(4, 4, 1, slotsOf("a", 2))
	o.pass(3 * time.Second)
	o.wantSlots(4, 0, 1)
}

func TestSlotsAreUsedUp(t *testing.T) {
	t.Parallel()
	limit := &volleyv1.Limit{Name: "a", Concurrency: 10, NonReplenishable: true}
	o := newOne(t, limit)
	o.want(1, 1, 1, slotsOf("a", 4))
	o.release(1)
	o.wantSlots(0, 4, 0)
	unused := o.want(1, 1, 1, slotsOf("a", 4))
	o.release(2, unused) // it is not this source's
	o.wantSlots(4, 8, 0)
	o.release(1, unused, unused)
	o.wantSlots(0, 4, 0)

	// A crash right after a grant loses nothing, and invents nothing.
	o.pass(2 * time.Second)
	o.want(1, 1, 1, slotsOf("a", 7))
	o.want(2, 2, 1, slotsOf("a", 5))
	o.wantSlots(5, 9, 1)
	o.lead("other clock", limit)
	o.wantSlots(0, 9, 0)
	o.want(1, 1, 1, slotsOf("a", 2))
	o.want(2, 2, 1, of("a"))
	o.pass(2 * time.Second)
	o.wantSlots(1, 10, 1)
	o.a.Set(&volleyv1.Limit{Name: "a", Concurrency: 12, NonReplenishable: true})
	o.step()
	o.wantSlots(3, 12, 0)
}
