// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// submitFor submits an array for "user" or "user@group".
func submitFor(c *cluster, owner string, size uint64, spec *volleyv1.JobSpec) uint64 {
	user, group, _ := strings.Cut(owner, "@")
	spec.Name, spec.Group = "j", group
	return c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: size, Array: true, Spec: spec, User: user}}}).Job
}

func putUrgentQueue(c *cluster, timeMS int64) {
	c.must(&journalv1.Entry{TimeMs: timeMS, Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "urgent", Tier: 10}}}})
}

// TestExplainTurn runs scripts of "node NAME CPUS", "job OWNER TASKS CPUS [priority] [urgent] [pool]",
// "plan", "minutes N", "reserve PERCENT" and "why JOB".
func TestExplainTurn(t *testing.T) {
	t.Parallel()
	datadriven.RunTest(t, "testdata/explain_turn", func(t *testing.T, d *datadriven.TestData) string {
		c := newCluster(t, Options{})
		putUrgentQueue(c, 0)
		var out strings.Builder
		for line := range strings.Lines(d.Input) {
			var name string
			var n, cpus int64
			scan := func(format string, into ...any) bool {
				_, err := fmt.Sscanf(line, format, into...)
				return err == nil
			}
			switch {
			case scan("node %s %d", &name, &cpus):
				c.node(name, cpus)
			case scan("job %s %d %d", &name, &n, &cpus):
				spec := cpus2(cpus)
				if strings.Contains(line, "priority") {
					spec.Priority = 9999
				}
				if strings.Contains(line, "urgent") {
					spec.Queue = "urgent"
				}
				if strings.Contains(line, "pool") {
					spec.Placement = &volleyv1.Placement{Pool: "p"}
				}
				submitFor(c, name, uint64(n), spec)
			case scan("minutes %d", &n):
				policy := &volleyv1.SharePolicy{Open: !c.st.ShareSettings().Policy().GetOpen()} // any change carries a time
				c.must(&journalv1.Entry{TimeMs: c.st.Now() + n*60_000, Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: policy}})
			case scan("reserve %d", &n):
				c.must(&journalv1.Entry{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: &volleyv1.SharePolicy{ComputeReservation: uint32(n)}}})
			case scan("plan"):
				c.plan(false)
			case scan("why %d", &n):
				r := Explain(c.st, c.st.Job(uint64(n)), nil)
				turn := r.GetTurn()
				fmt.Fprintf(&out, "%s: %s\n  remedy: %s\n  %d ahead %v; user %q %.1f, group %q %.1f\n",
					strings.TrimPrefix(r.GetTier().String(), "WAIT_TIER_"), r.GetReason(), r.GetRemedy(), turn.GetUsersAhead(), turn.GetNextUsers(),
					turn.GetUser().GetUser(), turn.GetUser().GetCpu().GetRatio(), turn.GetGroup().GetGroup(), turn.GetGroup().GetCpu().GetRatio())
			default:
				d.Fatalf(t, "cannot read %q", line)
			}
		}
		return out.String()
	})
}

// TestExplainAgreesWithPlan: the job with nothing ahead of it gets the next slot, and the explanations of all
// others name its user first, or blame a job of their own.
func TestExplainAgreesWithPlan(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t, Options{})
		putUrgentQueue(c, 0)
		c.node("a", 1)
		submitFor(c, "filler", 1, cpus2(1))
		c.plan(false)
		for round := range rapid.IntRange(1, 8).Draw(t, "rounds") {
			for range rapid.IntRange(1, 3).Draw(t, "jobs") {
				owner := rapid.SampledFrom([]string{"ann", "bob", "cy@vision", "dee@vision", "eve@ops"}).Draw(t, "owner")
				spec := &volleyv1.JobSpec{
					Priority: rapid.Int32Range(0, 2).Draw(t, "priority"), Queue: rapid.SampledFrom([]string{"", "", "", "night", "urgent"}).Draw(t, "queue"),
				}
				submitFor(c, owner, rapid.Uint64Range(1, 3).Draw(t, "size"), spec)
			}
			c.plan(false)
			said, ready := map[uint64]*volleyv1.ExplainJobResponse{}, map[uint64]uint64{}
			for _, id := range c.st.JobIDs() {
				if j := c.st.Job(id); j.Ready() > 0 {
					var r volleyv1.ExplainJobResponse
					explainRunnable(c.st, j, "it", "waits", Hints{}, &r)
					said[id], ready[id] = &r, j.Ready()
				}
			}
			c.node(fmt.Sprint("a", round), 1)
			c.plan(false)
			ids := c.st.JobIDs()
			next := c.st.Job(ids[slices.IndexFunc(ids, func(id uint64) bool { return c.st.Job(id).Ready() < ready[id] })])
			for id, r := range said {
				switch first := r.GetTier() == volleyv1.WaitTier_WAIT_TIER_CAPACITY; {
				case first != (id == next.ID):
					t.Fatalf("job %d got the slot; of job %d it was said: %s", next.ID, id, r.GetReason())
				case c.st.Job(id).User != next.User && (r.GetTurn().GetUsersAhead() == 0 || r.GetTurn().GetNextUsers()[0] != next.User):
					t.Fatalf("%s got the slot; job %d was told of %v", next.User, id, r.GetTurn().GetNextUsers())
				}
			}
		}
	})
}

// crowd returns a full cluster at which users have so many jobs each, and the last job.
func crowd(tb testing.TB, users, jobsEach int) (*cluster, uint64) {
	tb.Helper()
	c, last := newCluster(tb, Options{}), uint64(0)
	for n := range 100 {
		c.node(fmt.Sprint("a", n), 1)
	}
	submitFor(c, "filler", 100, cpus2(1))
	c.p.Plan(c.st, true, func(e *journalv1.Entry) { c.must(e) })
	for n := range users * jobsEach {
		last = submitFor(c, fmt.Sprint("user", n%users), 2, cpus2(1))
	}
	return c, last
}

func TestExplainDoesNotCountAllJobs(t *testing.T) {
	t.Parallel()
	c, last := crowd(t, 1, 1501)
	const want = "behind 1500 older or higher-priority jobs of the same user with at least 2500 tasks"
	if got := Explain(c.st, c.st.Job(last), nil).GetReason(); !strings.Contains(got, want) {
		t.Errorf("%q, want %q in it", got, want)
	}
}

func BenchmarkExplain(b *testing.B) {
	for _, size := range benchtest.Cases([][2]int{{1000, 1}, {1000, 100}, {1, 100_000}}) {
		b.Run(fmt.Sprintf("users=%d/jobs=%d", size[0], size[0]*size[1]), func(b *testing.B) {
			c, last := crowd(b, size[0], size[1])
			b.ReportAllocs()
			for b.Loop() {
				Explain(c.st, c.st.Job(last), nil)
			}
		})
	}
}
