// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// generous answers what the client says with more than it wants, at once and for long.
func generous(tb testing.TB) *Client {
	nudges := make(chan struct{}, 1)
	c := New(func() {
		select {
		case nudges <- struct{}{}:
		default:
		}
	})
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-nudges:
			case <-done:
				return
			}
			m := c.NextRequest()
			if m == nil {
				continue
			}
			now := int64(clock.Now())
			r := &volleyv1.PermitResponse{Sent: m.GetSent(), Now: now, Epoch: 1}
			for _, w := range m.GetWants() {
				r.Blocks = append(r.Blocks, &volleyv1.PermitBlock{
					Id: w.GetId(), At: now, Count: w.GetCount() + 1<<20, Good: int64(time.Hour), Error: int64(time.Second),
				})
			}
			c.Handle(r)
		}
	})
	tb.Cleanup(func() {
		c.Close()
		close(done)
		wg.Wait()
	})
	return c
}

// BenchmarkTake is the way of a permit in hand: taken, used, released.
func BenchmarkTake(b *testing.B) {
	for _, takers := range []int{1, 8} {
		b.Run(fmt.Sprintf("takers=%d", takers), func(b *testing.B) {
			c := generous(b)
			r := Request{Job: 1, Limits: []*volleyv1.LimitUse{{Name: "api", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: 900}}}, {Name: "all"}}}
			one := func() {
				p, err := c.Take(context.Background(), r)
				if err == nil {
					err = p.Use()
				}
				if err != nil {
					b.Error(err)
					return
				}
				p.Release()
			}
			one()
			b.ReportAllocs()
			b.ResetTimer()
			all := make([][]time.Duration, takers)
			var wg sync.WaitGroup
			for i := range takers {
				wg.Go(func() {
					took := make([]time.Duration, 0, b.N/takers+1)
					for range b.N/takers + 1 {
						began := time.Now()
						one()
						took = append(took, time.Since(began))
					}
					all[i] = took
				})
			}
			wg.Wait()
			b.StopTimer()
			took := slices.Concat(all...)
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Nanoseconds()), "p50-ns")
			b.ReportMetric(float64(took[len(took)*99/100].Nanoseconds()), "p99-ns")
		})
	}
}

// BenchmarkWake is how late who waits for the time of a permit has it.
func BenchmarkWake(b *testing.B) {
	var c *Client
	nudged := make(chan struct{}, 1)
	c = New(func() {
		select {
		case nudged <- struct{}{}:
		default:
		}
	})
	defer c.Close()
	r := Request{Limits: []*volleyv1.LimitUse{{Name: "api"}}}
	late := make([]time.Duration, 0, b.N)
	for b.Loop() {
		r.Job++ // or it would be foreseen
		got := make(chan time.Duration, 1)
		go func() {
			p, err := c.Take(context.Background(), r)
			if err != nil {
				b.Error(err)
				close(got)
				return
			}
			x := p.(*Reservation)
			got <- time.Duration(c.now() - c.clock.toLocal(x.block.at))
		}()
		var m *volleyv1.PermitRequest
		for m == nil || len(m.GetWants()) == 0 {
			<-nudged
			m = c.NextRequest()
		}
		now := int64(clock.Now())
		c.Handle(&volleyv1.PermitResponse{Sent: m.GetSent(), Now: now, Epoch: 1, Blocks: []*volleyv1.PermitBlock{
			{Id: m.GetWants()[0].GetId(), At: now + int64(3300*time.Microsecond), Count: 1, Good: int64(time.Second), Error: int64(time.Second)},
		}})
		late = append(late, <-got)
	}
	slices.Sort(late)
	b.ReportMetric(float64(late[len(late)/2].Microseconds()), "late-p50-us")
	b.ReportMetric(float64(late[len(late)*99/100].Microseconds()), "late-p99-us")
}

func TestNextCostsNothing(t *testing.T) {
	c := New(func() {})
	defer c.Close()
	if n := testing.AllocsPerRun(100, func() {
		if m := c.NextRequest(); m != nil {
			t.Errorf("%v of an idle client", m)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
