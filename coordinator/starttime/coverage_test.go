// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/sim/sharesim"
)

var (
	days      = flag.Int("days", 1, "days that TestCoverage simulates")
	seeds     = flag.Uint64("seeds", 1, "runs of TestCoverage for each number of users")
	firstSeed = flag.Uint64("first-seed", 1, "seed of the first run")
	askEvery  = flag.Duration("ask-every", 40*time.Minute, "mean time between two questions")
)

// question is an estimate, and what came of it.
type question struct {
	kind sharesim.JobKind
	at   time.Duration
	Range
	ok bool
	// waited is the time until the job's next start, or until the end of the run.
	waited  time.Duration
	started bool
}

// askDuringRun asks about a random waiting job at random moments.
func askDuringRun(t *testing.T, o sharesim.Options) (all []*question) {
	t.Helper()
	rng := rand.New(rand.NewPCG(o.Seed, 99))
	unstarted, kinds, open := map[uint64]int{}, map[uint64]sharesim.JobKind{}, map[uint64][]*question{}
	var next time.Duration
	ask := func(e sharesim.Event, at time.Duration) {
		ids := slices.Sorted(maps.Keys(unstarted))
		id := ids[rng.IntN(len(ids))]
		q := &question{kind: kinds[id], at: at, waited: time.Duration(o.Days)*24*time.Hour - at}
		if m := Capture(e.State, e.State.Job(id), 0); m != nil {
			q.Range, q.ok, _ = m.Estimate()
		}
		all, open[id] = append(all, q), append(open[id], q)
	}
	o.Observe = func(e sharesim.Event) {
		switch e.Kind {
		case sharesim.JobSubmitted:
			unstarted[e.JobID], kinds[e.JobID] = len(e.Job.Tasks), e.Job.Kind
		case sharesim.TaskStarted:
			if unstarted[e.JobID]--; unstarted[e.JobID] == 0 {
				delete(unstarted, e.JobID)
			}
			for _, q := range open[e.JobID] {
				q.waited, q.started = e.At-q.at, true
			}
			delete(open, e.JobID)
		case sharesim.Planned:
			if e.At >= next && len(unstarted) > 0 {
				ask(e, e.At)
				next = e.At + time.Duration(rng.ExpFloat64()*float64(*askEvery))
			}
		default:
		}
	}
	if _, err := sharesim.Run(o); err != nil {
		t.Fatal(err)
	}
	return all
}

// coverage sums up questions.
type coverage struct {
	asked int
	// answered is the part that got a range. beforeMedian and beforeBound are parts of those whose range
	// ended within the run, so that the outcome is known.
	answered, beforeMedian, beforeBound float64
	// width is the median of bound / median.
	width float64
}

func coverageOf(questions []*question, end time.Duration) (c coverage) {
	var widths []float64
	for _, q := range questions {
		if c.asked++; !q.ok {
			continue
		}
		if c.answered++; q.at+q.P90 > end {
			continue
		}
		widths = append(widths, q.P90.Seconds()/max(q.Median.Seconds(), 1))
		if q.started && q.waited <= q.Median {
			c.beforeMedian++
		}
		if q.started && q.waited <= q.P90 {
			c.beforeBound++
		}
	}
	if n := float64(len(widths)); n > 0 {
		slices.Sort(widths)
		c.answered, c.beforeMedian, c.beforeBound, c.width = c.answered/float64(c.asked), c.beforeMedian/n, c.beforeBound/n, widths[len(widths)/2]
	}
	return c
}

func (c coverage) String() string {
	return fmt.Sprintf("%4d asked, %3.0f %% answered; %3.0f %% start before the median, %3.0f %% before the bound, which is %.1f times the median",
		c.asked, 100*c.answered, 100*c.beforeMedian, 100*c.beforeBound, c.width)
}

// TestCoverage compares ranges with the true starts under the real scheduler. The questions of one day are
// about few jobs, so they are judged together and with wide tolerances. `make test-long` asks enough to judge
// each number of users.
//
//test:system
func TestCoverage(t *testing.T) {
	t.Parallel()
	const enough = 200
	end := time.Duration(*days) * 24 * time.Hour
	judge := func(name string, questions []*question, minBeforeBound float64) {
		c := coverageOf(questions, end)
		t.Logf("%-11s %v", name, c)
		if minBeforeBound > 0 && (c.answered < 0.5 || c.beforeMedian < 0.3 || c.beforeMedian > 0.7 || c.beforeBound < minBeforeBound || c.width > 8) {
			t.Errorf("%s: want most answered, about half before the median, 9 in 10 before the bound, and a bound of at most 8 medians", name)
		}
	}
	var all []*question
	for _, users := range []int{2, 10, 100} {
		var questions []*question
		for seed := range *seeds {
			questions = append(questions, askDuringRun(t, sharesim.Options{Seed: *firstSeed + seed, Users: users, Days: *days})...)
		}
		if all = append(all, questions...); len(questions) >= enough {
			judge(fmt.Sprint(users, " users"), questions, 0.9)
		}
	}
	for kind, name := range []string{sharesim.Sweep: "sweeps", sharesim.Training: "trainings", sharesim.Small: "small jobs", sharesim.WholeNode: "whole nodes"} {
		judge(name, slices.DeleteFunc(slices.Clone(all), func(q *question) bool { return int(q.kind) != kind }), 0)
	}
	judge("all", all, 0.8)
}
