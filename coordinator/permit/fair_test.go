// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// claim is what a user, one of its jobs or one of its workers wants: the sum of its
// parts, or so many permits.
type claim struct {
	parts []*claim
	want  float64
	fair  float64
	ids   []uint64 // of a worker's wants
}

// randomClaim has parts down to the workers.
func randomClaim(r *rand.Rand, depth int) *claim {
	if depth == 0 {
		return &claim{want: float64(1 + r.IntN(4)*r.IntN(400))}
	}
	c := &claim{}
	for range 1 + r.IntN(5) {
		p := randomClaim(r, depth-1)
		c.parts = append(c.parts, p)
		c.want += p.want
	}
	return c
}

// split is the max-min solution: who wants less than an even part has what it wants, and
// the others have the rest evenly.
func (c *claim) split(of float64) {
	c.fair = min(of, c.want)
	left, parts := c.fair, slices.Clone(c.parts)
	slices.SortFunc(parts, func(a, b *claim) int { return cmp.Compare(a.want, b.want) })
	for i, p := range parts {
		p.split(left / float64(len(parts)-i))
		left -= p.fair
	}
}

func (c *claim) given(o *one) (n float64) {
	for _, id := range c.ids {
		n += float64(o.given(id))
	}
	for _, p := range c.parts {
		n += p.given(o)
	}
	return n
}

// owned says whose the jobs are: 100 to 199 are of user 1, and so on.
func owned(_ Source, job uint64) Requester { return Requester{User: fmt.Sprint("user ", job/100)} }

// TestMaxMin: whatever users, jobs and workers want, each has at any time what an even
// division would have given it, but for a turn at each level.
func TestMaxMin(t *testing.T) {
	t.Parallel()
	const rate = 500
	for seed := range uint64(longtest.Size(60, 200)) {
		r := rand.New(rand.NewPCG(seed, 2))
		o := newOne(t, perSecond("a", rate))
		o.a.Requester = owned
		all := randomClaim(r, 3)
		wants := map[Source][]*volleyv1.PermitWant{}
		for u, user := range all.parts {
			for j, job := range user.parts {
				for w, worker := range job.parts {
					for left := uint32(worker.want); left > 0; { // who asks more often has no more
						o.id++
						n := 1 + r.Uint32N(left)
						left -= n
						worker.ids = append(worker.ids, o.id)
						wants[Source(w)] = append(wants[Source(w)], &volleyv1.PermitWant{
							Id: o.id, Limits: []*volleyv1.LimitUse{of("a")}, Count: n, Job: uint64(100*(u+1) + j),
						})
					}
				}
			}
		}
		for _, w := range r.Perm(len(wants)) { // all at once, before any is given
			o.a.Request(o.now, o.unix, Source(w), &volleyv1.PermitRequest{Wants: wants[Source(w)]})
		}
		for all.given(o) < all.want {
			o.pass(time.Duration(1+r.IntN(2000)) * time.Millisecond)
			all.split(all.given(o))
			if all.compare(t, o, fmt.Sprintf("seed %d after %.0f of %.0f", seed, all.fair, all.want), 1); t.Failed() {
				return
			}
		}
	}
}

func (c *claim) compare(t *testing.T, o *one, name string, turns float64) {
	t.Helper()
	const perTurn = 5 // 10 ms of the limit
	for i, p := range c.parts {
		if n := p.given(o); n < p.fair-turns*perTurn || n > p.fair+turns*perTurn {
			t.Errorf("%s: part %d has %.0f, its share is %.1f", name, i, n, p.fair)
		}
		p.compare(t, o, fmt.Sprint(name, ", in part ", i), turns+1)
	}
}

// TestFairWithinSecond: a second after somebody else wants permits as well, users have
// the same, whatever was before, however many jobs and workers each has.
func TestFairWithinSecond(t *testing.T) {
	t.Parallel()
	o := newOne(t, perSecond("a", 200))
	o.a.Requester = owned
	ids := map[int][]uint64{}
	begin := func(user, jobs, workers int) {
		for j := range jobs {
			for w := range workers {
				ids[user] = append(ids[user], o.want(Source(100*user+w), uint64(100*user+j), 100_000, of("a")))
			}
		}
	}
	given := func(user int) (n float64) {
		for _, id := range ids[user] {
			n += float64(o.given(id))
		}
		return n
	}
	begin(1, 5, 10)
	o.pass(10 * time.Minute)
	for user := 2; user <= 5; user++ {
		begin(user, user%2+1, user)
		o.pass(time.Second)
		var was [6]float64
		for u := 1; u <= user; u++ {
			was[u] = given(u)
		}
		o.pass(time.Second)
		var sum, squares float64
		for u := 1; u <= user; u++ {
			n := given(u) - was[u]
			sum, squares = sum+n, squares+n*n
		}
		if jain := sum * sum / (float64(user) * squares); jain < 0.99 || sum < 190 {
			t.Errorf("%d users: Jain's index %.4f of %.0f permits", user, jain, sum)
		}
	}
}

// TestUnknownUser: permits of which nobody knows whose they are share as one user, so
// that nobody has more for not being known.
func TestUnknownUser(t *testing.T) {
	t.Parallel()
	o := newOne(t, perSecond("a", 100))
	o.a.Requester = func(_ Source, job uint64) Requester { return Requester{User: map[uint64]string{1: "ann"}[job]} }
	known := o.want(1, 1, 10_000, of("a"))
	var unknown int
	ids := []uint64{o.want(2, 2, 10_000, of("a")), o.want(3, 3, 10_000, of("a")), o.want(4, 0, 10_000, of("a"))}
	o.pass(10 * time.Second)
	for _, id := range ids {
		unknown += o.given(id)
	}
	if n := o.given(known); n < 450 || unknown < 450 {
		t.Errorf("ann has %d, those of nobody %d", n, unknown)
	}
}

// TestManyPriorities: a limit does not keep what is known of priorities that are over.
func TestManyPriorities(t *testing.T) {
	t.Parallel()
	o := newOne(t, perSecond("a", 1000))
	o.want(2, 0, 1<<20, of("a")) // keeps the user's share from being dropped as a whole
	for i := range int32(200) {
		o.id++
		o.say(1, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: o.id, Limits: []*volleyv1.LimitUse{of("a")}, Priority: i + 1}}})
		o.pass(refillBelow + 10*time.Millisecond)
		if o.given(o.id) != 1 {
			t.Fatalf("priority %d has no permit", i)
		}
	}
	var p sharePath
	o.a.limits["a"].queue.next(&p)
	if n := len(p[userLevel].children); n > maxUnindexedChildren {
		t.Errorf("%d priorities are kept", n)
	}
}

// TestSharing: tiers go first, then weights divide the limit; priorities, jobs and workers only divide a
// user's own part.
func TestSharing(t *testing.T) {
	t.Parallel()
	type asks struct {
		Requester
		priority      int32
		jobs, workers int
		percent       int
	}
	ann, bob, cy := Requester{User: "ann"}, Requester{User: "bob"}, Requester{User: "cy"}
	in := func(r Requester, group, queue string) Requester {
		return Requester{User: r.User, Group: group, Queue: queue}
	}
	weight := func(name string) uint64 {
		return cmp.Or(map[string]uint64{"cy": 3 * unitWeight, "large": 4 * unitWeight}[name], unitWeight)
	}
	for name, all := range map[string][]asks{
		"priority and numbers gain nothing": {{ann, 9999, 5, 4, 50}, {bob, 0, 1, 1, 50}},
		"priority orders a user's own jobs": {{ann, 2, 1, 1, 50}, {ann, 1, 1, 1, 0}, {ann, -3, 1, 1, 0}, {bob, 0, 1, 1, 50}},
		"so do queues of one tier":          {{in(ann, "", "x"), 0, 1, 1, 25}, {in(ann, "", "y"), 0, 1, 1, 25}, {bob, 0, 1, 1, 50}},
		"weight of a user":                  {{ann, 9, 2, 2, 25}, {cy, 0, 1, 1, 75}},
		"a group shares one part":           {{in(ann, "g", ""), 0, 1, 1, 25}, {in(bob, "g", ""), 5, 1, 1, 25}, {Requester{User: "g"}, 0, 1, 1, 50}},
		"weights at both levels":            {{in(ann, "large", ""), 0, 1, 1, 20}, {in(cy, "large", ""), 0, 1, 1, 60}, {bob, 0, 1, 1, 20}},
		"a higher tier goes first":          {{cy, 9999, 3, 3, 0}, {in(bob, "", "urgent"), 0, 1, 1, 100}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOne(t, perSecond("a", 100))
			o.a.Requester = func(_ Source, job uint64) Requester { return all[job/100].Requester }
			ids := make([][]uint64, len(all))
			for i, a := range all {
				for n := range a.jobs * a.workers {
					o.id++
					ids[i] = append(ids[i], o.id)
					o.a.Request(o.now, o.unix, Source(n/a.jobs), &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{
						{Id: o.id, Limits: []*volleyv1.LimitUse{of("a")}, Count: 10_000, Job: uint64(100*i + n%a.jobs), Priority: a.priority},
					}})
				}
			}
			// Last: it applies to requests that wait.
			o.a.SetSharing(Sharing{Tiers: map[string]int32{"urgent": 10}, UserWeight: weight, GroupWeight: weight})
			o.pass(10 * time.Second)
			for i, a := range all {
				got := (&claim{ids: ids[i]}).given(o) / 10
				if math.Abs(got-float64(a.percent)) > 2 {
					t.Errorf("%+v has %.1f %%", a, got)
				}
			}
		})
	}
}

// TestAccountsDoNotOverflow: the least weight multiplies charges by a thousand, and slots cost next to nothing.
func TestAccountsDoNotOverflow(t *testing.T) {
	t.Parallel()
	for _, took := range []int64{0, int64(24 * time.Hour)} {
		var q queue
		served := map[*request]int{}
		small, large := &request{remaining: 1}, &request{remaining: 1}
		small.account = &account{number: 1, groupNumber: 1, weight: 1000, groupWeight: 1000}
		large.account = &account{number: 2, groupNumber: 2, weight: 3000, groupWeight: 3000}
		q.add(small, 0)
		q.add(large, 0)
		for range 4000 {
			var p sharePath
			served[q.next(&p)]++
			q.markServed(&p, took)
		}
		if n := served[small]; n < 998 || n > 1002 {
			t.Errorf("permits of %d ns: a quarter of the weight has %d of 4000", took, n)
		}
	}
}
