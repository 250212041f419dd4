// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// server answers so many requests at a time, each in `work`, or with r in that on average;
// others wait their turn, and so their answers take longer the more there are.
type server struct {
	r    *rand.Rand
	work time.Duration
	free []clock.Moment // when each of those that answer is
	done []clock.Moment // when answers are there, of requests that came at begun
	from []clock.Moment
}

func (s *server) request(at clock.Moment) {
	i := slices.Index(s.free, slices.Min(s.free))
	work := s.work
	if s.r != nil {
		work = time.Duration(s.r.ExpFloat64() * float64(work))
	}
	s.free[i] = max(s.free[i], at).Add(work)
	s.done, s.from = append(s.done, s.free[i]), append(s.from, at)
}

// answers are those up to now, and how many requests are under way.
func (s *server) answers(now clock.Moment) (a *volleyv1.Answers, under int) {
	a = &volleyv1.Answers{}
	for i := 0; i < len(s.done); {
		if s.done[i] > now {
			i++
			continue
		}
		a.Count++
		a.TookUs += s.done[i].Sub(s.from[i]).Microseconds()
		s.done, s.from = slices.Delete(s.done, i, i+1), slices.Delete(s.from, i, i+1)
	}
	for _, t := range s.from {
		if t <= now {
			under++
		}
	}
	return a, under
}

// TestPaceFollowsLatency: an adaptive limit sends as much as a server can do and little
// more, finds that anew when the server is slow for a while, and keeps to it.
func TestPaceFollowsLatency(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name     string
		limit    *volleyv1.Limit
		parallel int
		work     time.Duration
		random   bool
	}{
		{"a site", &volleyv1.Limit{Keyed: true}, 1, 300 * time.Millisecond, false},
		{"a fast site", &volleyv1.Limit{Keyed: true}, 1, 40 * time.Millisecond, false},
		{"an API", &volleyv1.Limit{Target: 8}, 8, 400 * time.Millisecond, false},
		{"an API that is not always as fast", &volleyv1.Limit{Target: 8}, 8, 400 * time.Millisecond, true},
		{"a busy API", &volleyv1.Limit{Target: 50}, 50, 2 * time.Second, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			l := tt.limit
			l.Name, l.Adaptive, l.Rates = "a", true, []*volleyv1.Rate{{Amount: 100, WindowMs: 1000}}
			key := map[bool]string{true: "k"}[l.GetKeyed()]
			o := newOne(t, l)
			s := &server{work: tt.work, free: make([]clock.Moment, tt.parallel)}
			least, under := 0.75, 2*tt.parallel+2
			if tt.random {
				s.r = rand.New(rand.NewPCG(1, 2))
				least, under = 0.6, 3*tt.parallel+2
			}
			id := o.want(1, 1, 1_000_000, &volleyv1.LimitUse{Name: "a", Key: key})
			seen := 0
			// run returns how many answers came in the time of ten, several times, as a part of
			// what the server could give, and how many requests were under way at most.
			run := func(times int) (shares []float64, most int) {
				for range times {
					n := uint32(0)
					for range 40 {
						o.pass(s.work / 4)
						for _, b := range o.blocks[id][seen:] {
							if !b.GetTimed() {
								t.Fatal("nobody is asked how long answers take")
							}
							for i := range b.GetCount() {
								s.request(clock.Moment(b.GetAt() + int64(i)*b.GetEvery()))
							}
						}
						seen = len(o.blocks[id])
						a, under := s.answers(o.now)
						n, most = n+a.GetCount(), max(most, under)
						o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "a", Key: key, Answers: a}}})
					}
					shares = append(shares, float64(n)/float64(10*tt.parallel))
				}
				return shares, most
			}
			steady := func(when string) {
				shares, most := run(10)
				if slices.Min(shares) < least || slices.Max(shares) > 1.25 || most > under {
					t.Errorf("%s: %.2f of what the server can do, with %d under way", when, shares, most)
				}
			}
			run(int(2 * time.Minute / (10 * s.work))) // an adaptive limit begins slowly
			steady("at first")
			s.work *= 5
			run(5)
			steady("while the server is slow")
			s.work /= 5
			run(5)
			steady("when it is well again")
		})
	}
}

// TestErrorsDoNotHasten: a server that fails at once is not asked more often for it.
func TestErrorsDoNotHasten(t *testing.T) {
	t.Parallel()
	o := newOne(t, &volleyv1.Limit{Name: "a", Adaptive: true, Target: 1, Rates: []*volleyv1.Rate{{Amount: 100, WindowMs: 1000}}})
	for _, tt := range []struct {
		answers, errors int64 // milliseconds
		want            int64
	}{{1000, 0, 1000}, {0, 10, 1000}, {0, 3000, 2000}, {1000, 0, 1500}, {0, 1_000_000, 30_750}} {
		m := &volleyv1.LimitSignal{Limit: "a"}
		if tt.answers > 0 {
			m.Answers = &volleyv1.Answers{Count: 1, TookUs: tt.answers * 1000}
		}
		if tt.errors > 0 {
			m.Errors = &volleyv1.Answers{Count: 1, TookUs: tt.errors * 1000}
		}
		o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{m}})
		if info, _ := o.a.Info(o.now, o.unix, "a"); info.GetSpacingUs() != tt.want*1000 {
			t.Errorf("%+v: a permit each %d µs", tt, info.GetSpacingUs())
		}
	}
}
