// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// manyJobs is a state with one worker, which tests fill with jobs of one task.
type manyJobs struct {
	*state.State
	tb  testing.TB
	seq uint64
}

func newManyJobs(tb testing.TB) *manyJobs {
	m := &manyJobs{State: state.New(), tb: tb}
	m.apply(&journalv1.Entry{TimeMs: 1, Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 1 << 30},
	}}}})
	return m
}

func (m *manyJobs) apply(e *journalv1.Entry) state.Result {
	m.tb.Helper()
	r, _, err := m.Apply(e)
	if err != nil {
		m.tb.Fatal(err)
	}
	return r
}

// submit adds a job. Every third one comes a millisecond later.
func (m *manyJobs) submit(name, user string) uint64 {
	op := &journalv1.Submit{Size: 1, User: user, Tally: true, Spec: &volleyv1.JobSpec{Name: name, Queue: builtin.Queue}}
	return m.apply(&journalv1.Entry{TimeMs: m.Now() + int64(m.LastJob()%3/2), Op: &journalv1.Entry_Submit{Submit: op}}).Job
}

func (m *manyJobs) grant(job uint64) (lease uint64) {
	return m.apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "n", Job: job, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}}}).Lease
}

func (m *manyJobs) succeed(job uint64) {
	m.seq++
	done := &volleyv1.LeaseReport{LeaseId: m.grant(job), Finished: []uint64{0, 1}, StartMs: []int64{0}, DurationUs: []uint64{1000}}
	m.apply(&journalv1.Entry{TimeMs: m.Now() + 1, Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: m.seq, Leases: []*volleyv1.LeaseReport{done}},
	}}})
}

// TestAWSOrderOfLateReports: after an outage, ends are reported in any order.
func TestAWSOrderOfLateReports(t *testing.T) {
	t.Parallel()
	m := newManyJobs(t)
	var reports []*volleyv1.LeaseReport
	for _, seconds := range []uint64{3, 1, 2} {
		reports = append(reports, &volleyv1.LeaseReport{LeaseId: m.grant(m.submit("j", "ada")), Finished: []uint64{0, 1}, StartMs: []int64{100}, DurationUs: []uint64{seconds * 1e6}})
	}
	m.apply(&journalv1.Entry{TimeMs: 2500, Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: m.submit("never ran", "ada")}}})
	m.apply(&journalv1.Entry{TimeMs: 9000, Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: 1, Leases: reports},
	}}})
	for aws, want := range map[bool]string{true: "[1@3100 4@2500 3@2100 2@1100]", false: "[3@9000 2@9000 1@9000 4@2500]"} {
		var got []string
		search := &jobSearch{req: &volleyv1.ListJobsRequest{Sort: volleyv1.JobSort_JOB_SORT_STOPPED, AwsStates: aws}, limit: 1}
		for search.searchMore(m.State, jobsPerSearchStep) && len(search.found) == 1 {
			last := search.found[0]
			got, search = append(got, fmt.Sprint(last.id, "@", last.at)), &jobSearch{req: search.req, limit: 1, after: &last}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("with aws_states %t the pages are %v, want %s", aws, got, want)
		}
	}
}

func TestPagesOfEndedJobsReadFewJobs(t *testing.T) {
	t.Parallel()
	const jobs, pageSize = 1000, 10
	m := newManyJobs(t)
	for range jobs {
		m.apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: m.submit("j", "ada")}}})
	}
	for ascending, last := range map[bool]uint64{false: 1, true: jobs} {
		req := &volleyv1.ListJobsRequest{Sort: volleyv1.JobSort_JOB_SORT_STOPPED, Ascending: ascending, AwsStates: true, States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}}
		var after *cursor
		for range jobs / pageSize {
			search := &jobSearch{req: req, limit: pageSize, after: after}
			if complete := search.searchMore(m.State, 3*state.JobsPerBlock); !complete || len(search.found) != pageSize {
				t.Fatalf("the page after %v has %d jobs; complete: %t", after, len(search.found), complete)
			}
			after = &search.found[pageSize-1]
		}
		if after.id != last {
			t.Errorf("the last job is %d, want %d", after.id, last)
		}
	}
}

// TestJobSearchEqualsWalk compares the pages of random listings with a walk over all jobs.
func TestJobSearchEqualsWalk(t *testing.T) {
	t.Parallel()
	m, random := newManyJobs(t), rand.New(rand.NewPCG(1, 2))
	names, users := []string{"a", "a", "a", "a", "ab", "b"}, []string{"ada", "ada", "ada", "bob"}
	for range 200 {
		m.submit(names[random.IntN(len(names))], users[random.IntN(len(users))])
	}
	for _, n := range random.Perm(200)[:120] {
		switch job := uint64(n + 1); n % 4 {
		case 0:
			m.grant(job)
		case 1:
			m.apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: job}}})
		default:
			if m.succeed(job); n%3 == 0 {
				m.apply(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: []uint64{job}}}})
			}
		}
	}
	for range 500 {
		req := &volleyv1.ListJobsRequest{
			Name: []string{"", "", "a", "b", "a*", "c"}[random.IntN(6)], User: []string{"", "", "ada", "bob", "eve"}[random.IntN(5)],
			Sort: volleyv1.JobSort(random.IntN(len(volleyv1.JobSort_name))), Ascending: random.IntN(2) == 0,
		}
		for range random.IntN(4) {
			req.States = append(req.States, volleyv1.JobState(1+random.IntN(len(volleyv1.JobState_name)-1)))
		}
		search := &jobSearch{req: req, limit: 1 + random.IntN(20)}
		var got, want []cursor
		for _, id := range m.JobIDs() {
			if at := search.sortTime(m.Job(id)); matchesList(req, m.Job(id), at) {
				want = append(want, cursor{at: at, id: id})
			}
		}
		slices.SortFunc(want, search.compare)
		for perStep := 1 + random.IntN(120); len(got) <= len(want); {
			if !search.searchMore(m.State, perStep) {
				continue
			}
			if len(search.found) == 0 {
				break
			}
			got = append(got, search.found...)
			search = &jobSearch{req: req, limit: search.limit, after: &got[len(got)-1]}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%v in pages of %d:\ngot  %v\nwant %v", req, search.limit, got, want)
		}
	}
}

// TestLongListingTakesSeveralViews: a filter without an index does not hold the engine for all jobs at once.
func TestLongListingTakesSeveralViews(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.submit(single("wanted"))
	others := make([]engine.Command, jobsPerSearchStep)
	for i := range others {
		others[i].Entry = &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: single("other")}}}
	}
	c.Engine.DoAll(c.Ctx, others)
	before := c.engine.views.Load()
	r, err := c.ListJobs(c.Ctx, &volleyv1.ListJobsRequest{Name: "w*"})
	isWhole := err == nil && len(r.GetJobs()) == 1 && r.GetNextPageToken() == ""
	if views := c.engine.views.Load() - before; !isWhole || views < 2 { // a background loop may take one too
		t.Errorf("in %d views: %v, %v", views, r, err)
	}
}

// TestSubmitNeedsNoView: each view would wait for the disk once more.
func TestSubmitNeedsNoView(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	for _, existed := range []bool{false, true} {
		r, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: array("a", 3), IdempotencyKey: "k"})
		if err != nil || r.GetExisted() != existed || r.GetJob().GetCounts().GetRunnable() != 3 {
			t.Fatalf("%v, %v", r, err)
		}
	}
	if n := c.engine.views.Load(); n != 0 {
		t.Errorf("%d views", n)
	}
}

// BenchmarkManyJobs measures how long one view of frequent calls holds the engine, by the number of
// waiting jobs. All have one name; ten more jobs have succeeded.
func BenchmarkManyJobs(b *testing.B) {
	for _, jobs := range benchtest.Cases([]int{1000, 100_000}) {
		m := newManyJobs(b)
		for range 10 {
			m.succeed(m.submit("a", "bob"))
		}
		for range jobs {
			m.submit("a", "ada")
		}
		list := func(req *volleyv1.ListJobsRequest) func() {
			return func() { (&jobSearch{req: req, limit: defaultPage + 1}).searchMore(m.State, jobsPerSearchStep) }
		}
		for _, bb := range []struct {
			op string
			f  func()
		}{
			{"list", list(&volleyv1.ListJobsRequest{})},
			{"list-user", list(&volleyv1.ListJobsRequest{User: "bob"})},
			{"list-succeeded", list(&volleyv1.ListJobsRequest{States: []volleyv1.JobState{succeeded}})},
			{"list-prefix", list(&volleyv1.ListJobsRequest{Name: "b*"})},
			{"queues", func() { m.JobIndex().Queues() }},
			{"limits", func() { countJobsPerLimit(m.State) }},
			{"freeze", func() { m.Freeze() }},
		} {
			b.Run(fmt.Sprintf("op=%s/jobs=%d", bb.op, jobs), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					bb.f()
				}
			})
		}
	}
}
