// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// smallArrays is a cluster whose node "a" has one CPU.
type smallArrays struct{ *shortJobs }

const smallArrayTasks = 20

// newSmallArrays runs so many arrays of "python fit.py" whose tasks take d, while another waits behind each.
func newSmallArrays(t *testing.T, arrays int, d time.Duration) smallArrays {
	t.Helper()
	c := smallArrays{&shortJobs{cluster: newCluster(t, Options{}), t: t, now: 1}}
	c.connect("a", 1, 1)
	for range arrays {
		c.submitArray(fitSpec())
	}
	last := c.submitArray(fitSpec())
	for c.plan(false); c.lease().Job != last; c.plan(false) {
		first, _ := c.lease().First()
		c.finish("a", c.lease().ID, first, c.lease().Remaining(), d)
	}
	// It has waited alone, and so was not watched.
	c.finish("a", c.lease().ID, 0, 1, d)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: last}}})
	return c
}

func fitSpec() *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Name: "fit", Command: []string{"python", "fit.py", "{index}"}}
}

func (c smallArrays) submitArray(spec *volleyv1.JobSpec) uint64 {
	c.t.Helper()
	return c.must(&journalv1.Entry{TimeMs: c.now, Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: smallArrayTasks, Array: true, Spec: spec}}}).Job
}

func (c smallArrays) lease() *state.Lease { return c.leases("a", false)[0] }

// startNext submits so many arrays, and returns the lease of the first.
func (c smallArrays) startNext(spec *volleyv1.JobSpec, arrays int) *state.Lease {
	c.t.Helper()
	for range arrays {
		c.submitArray(spec)
	}
	c.plan(false)
	return c.lease()
}

func TestFirstLeaseOfKnownProgram(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		before, waiting int
		took            time.Duration
		change          func(*volleyv1.JobSpec)
		want            uint64
	}{
		"short":           {minShortJobs, 2, time.Millisecond, nil, smallArrayTasks},
		"other arguments": {minShortJobs, 2, time.Millisecond, func(s *volleyv1.JobSpec) { s.Command[2] = "x" }, smallArrayTasks},
		"too few before":  {minShortJobs - 1, 2, time.Millisecond, nil, 1},
		"not short":       {minShortJobs, 2, minReportInterval, nil, 1},
		"alone":           {minShortJobs, 1, time.Millisecond, nil, 1},
		"other script":    {minShortJobs, 2, time.Millisecond, func(s *volleyv1.JobSpec) { s.Command[1] = "train.py" }, 1},
		"long estimate":   {minShortJobs, 2, time.Millisecond, func(s *volleyv1.JobSpec) { s.EstimateMs = 1000 }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			spec := fitSpec()
			if tt.change != nil {
				tt.change(spec)
			}
			if got := newSmallArrays(t, tt.before, tt.took).startNext(spec, tt.waiting).Remaining(); got != tt.want {
				t.Errorf("the first lease has %d tasks, want %d", got, tt.want)
			}
		})
	}
}

// TestEachWorkerGetsABacklog: the guess holds for all first leases of the job.
func TestEachWorkerGetsABacklog(t *testing.T) {
	t.Parallel()
	c := newSmallArrays(t, minShortJobs, 10*time.Millisecond)
	c.connect("b", 1, 1)
	a := c.startNext(fitSpec(), 2)
	if b := c.leases("b", false)[0]; a.Job != b.Job || a.Remaining() != 10 || b.Remaining() != 7 {
		t.Errorf("leases have %d tasks of job %d and %d of job %d, want a quarter of the ready tasks of both jobs in each", a.Remaining(), a.Job, b.Remaining(), b.Job)
	}
}

func TestWrongGuessIsTakenBack(t *testing.T) {
	t.Parallel()
	for name, proveWrong := range map[string]func(smallArrays, *state.Lease){
		"by a result": func(c smallArrays, l *state.Lease) { c.finish("a", l.ID, 0, 1, 100*time.Millisecond) },
		"by waiting":  func(c smallArrays, _ *state.Lease) { c.plan(true) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newSmallArrays(t, minShortJobs, time.Millisecond)
			l := c.startNext(fitSpec(), 3)
			if c.plan(true); l.AskedBack() > 0 {
				t.Fatal("the backlog was taken back before the first task was late")
			}
			proveWrong(c, l)
			if c.plan(true); l.AskedBack() != l.Remaining()-1 {
				t.Fatalf("%d of %d tasks were asked back, want all but one", l.AskedBack(), l.Remaining())
			}
			first, _ := l.First()
			c.report("a", &volleyv1.LeaseReport{LeaseId: l.ID, Returned: []uint64{first + 1, l.AskedBack()}})
			c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: l.Job}}})
			c.finish("a", l.ID, first, 1, time.Minute)
			if c.plan(false); c.lease().Remaining() != 1 {
				t.Errorf("the next job's first lease has %d tasks, want no more guesses", c.lease().Remaining())
			}
		})
	}
}

// TestGuessWaitsForRareReports: where workers report rarely, a first result is not late after half a second.
func TestGuessWaitsForRareReports(t *testing.T) {
	t.Parallel()
	c := newSmallArrays(t, minShortJobs, time.Millisecond)
	c.startNext(fitSpec(), 2)
	watched := &c.p.firstLeases
	for range 9 {
		watched.correctGuesses(c.st, true, time.Second, 4*time.Second, func(e *journalv1.Entry) { t.Fatalf("too early: %v", e) })
	}
	asked := 0
	if watched.correctGuesses(c.st, true, time.Second, 4*time.Second, func(*journalv1.Entry) { asked++ }); asked != 1 {
		t.Errorf("%d backlogs were taken back after 2.5 s, want 1", asked)
	}
}
