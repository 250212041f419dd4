// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"fmt"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// bench is an authority whose ledgers are durable at once.
type bench struct {
	a   *Authority
	now clock.Moment
}

func newBench(limits int, amount uint64) *bench {
	var stored []Stored
	for i := range limits {
		stored = append(stored, Stored{Limit: &volleyv1.Limit{Name: fmt.Sprintf("limit-%02d", i), Rates: []*volleyv1.Rate{{Amount: amount, WindowMs: 1000}}}})
	}
	return &bench{New("clock", 1, stored), clock.Moment(time.Hour)}
}

// step lets time pass and returns how many permits were given.
func (b *bench) step(d time.Duration) (n uint64) {
	b.now = b.now.Add(d)
	answers, _ := b.a.Grant(b.now, 0)
	if b.a.Reserve(b.now) != nil {
		b.a.Reserved()
	}
	for _, r := range answers {
		for _, g := range r.GetBlocks() {
			n += uint64(g.GetCount())
		}
	}
	return n
}

// BenchmarkGrant: one limit of 10^9 permits a second, of which workers always want
// more. The metric is permits for each second of CPU.
func BenchmarkGrant(b *testing.B) {
	for _, workers := range []int{1, 64, 10_000} {
		b.Run(fmt.Sprintf("workers=%d", workers), func(b *testing.B) {
			s := newBench(1, 1_000_000_000)
			use := []*volleyv1.LimitUse{{Name: "limit-00"}}
			for w := range workers {
				s.a.Request(s.now, 0, Source(w), &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: 1, Limits: use, Count: 1 << 31}}})
			}
			var n uint64
			b.ReportAllocs()
			for b.Loop() {
				n += s.step(50 * time.Millisecond)
			}
			b.ReportMetric(float64(n)/b.Elapsed().Seconds(), "permits/s")
		})
	}
}

// BenchmarkAgents: a second of a cluster in which each worker asks each limit for one
// permit, and says that it lives. The metric is how much of a core that takes.
func BenchmarkAgents(b *testing.B) {
	for _, size := range []struct{ workers, limits int }{{100, 20}, {10_000, 20}} {
		b.Run(fmt.Sprintf("workers=%d/limits=%d", size.workers, size.limits), func(b *testing.B) {
			s := newBench(size.limits, uint64(size.workers))
			uses := make([][]*volleyv1.LimitUse, size.limits)
			for i := range uses {
				uses[i] = []*volleyv1.LimitUse{{Name: fmt.Sprintf("limit-%02d", i)}}
			}
			id := uint64(0)
			b.ReportAllocs()
			for b.Loop() {
				for w := range size.workers {
					m := &volleyv1.PermitRequest{Sent: 1}
					for i := range uses {
						id++
						m.Wants = append(m.Wants, &volleyv1.PermitWant{Id: id, Limits: uses[i], Count: 1, Job: uint64(w % 10)})
					}
					s.a.Request(s.now, 0, Source(w), m)
					s.step(time.Second / time.Duration(size.workers))
				}
			}
			b.ReportMetric(b.Elapsed().Seconds()/float64(b.N), "cores")
		})
	}
}
