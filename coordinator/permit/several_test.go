// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestOrderAcrossLimits: naming another limit first changes neither the part of a scarce limit that a user gets,
// nor the order of tiers. Queues are served by name, so the other limit is tried before and after the scarce one.
func TestOrderAcrossLimits(t *testing.T) {
	t.Parallel()
	const both, onlyScarce = 100, 200 // jobs of two users
	for _, tt := range []struct {
		name      string
		otherRate uint64
		urgent    uint64
		// want is the part of the scarce limit that the job with both limits gets.
		want float64
	}{
		{"equals", 10_000, 0, 0.5},
		{"the higher tier names both", 10_000, both, 1},
		{"the higher tier names one", 10_000, onlyScarce, 0},
		{"the higher tier names one, and both are scarce", 50, onlyScarce, 0},
	} {
		for _, other := range []string{"a", "z"} {
			t.Run(tt.name+"/"+other, func(t *testing.T) {
				t.Parallel()
				o := newOne(t, perSecond(other, tt.otherRate), perSecond("scarce", 100))
				o.a.Requester = func(src Source, job uint64) Requester {
					r := owned(src, job)
					if job == tt.urgent {
						r.Queue = "urgent"
					}
					return r
				}
				o.a.SetSharing(Sharing{Tiers: map[string]int32{"urgent": 1}})
				if tt.otherRate < 100 {
					o.want(3, 300, 100_000, of(other))
				}
				first, second := o.want(1, both, 100_000, of(other), of("scarce")), o.want(2, onlyScarce, 100_000, of("scarce"))
				o.pass(2 * time.Second)
				before := [2]int{o.given(first), o.given(second)}
				o.pass(10 * time.Second)
				got, all := o.given(first)-before[0], o.given(first)+o.given(second)-before[0]-before[1]
				if part := float64(got) / float64(all); all < 900 || part < tt.want-0.02 || part > tt.want+0.02 {
					t.Errorf("%d of %d permits, want a part of %g of about 1000", got, all, tt.want)
				}
			})
		}
	}
}

// TestFullLimitHoldsUpOnlyItsOwn: a request that has moved to the queue of a scarce rate, and then finds its
// other limit full, does not block that queue.
func TestFullLimitHoldsUpOnlyItsOwn(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "one", Concurrency: 1}, perSecond("scarce", 100))
	o.a.Requester = owned
	plain := o.want(1, 100, 100_000, of("scarce"))
	slots := o.want(2, 200, 5, of("one"), of("scarce"))
	o.pass(3 * time.Second)
	if o.given(slots) != 1 || o.given(plain) < 270 {
		t.Errorf("%d slots, and %d permits for the other user", o.given(slots), o.given(plain))
	}
}
