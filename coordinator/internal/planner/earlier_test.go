// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"fmt"
	"slices"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// TestWithOpened: the results of a job in place, whose client did not look for the data
// that its tasks open, stay with a client that does; later changes of the data count.
func TestWithOpened(t *testing.T) {
	t.Parallel()
	in := func(path string, digest byte) *volleyv1.Input {
		return &volleyv1.Input{Path: path, Digest: []byte{digest}, External: "/p/" + path}
	}
	now := &volleyv1.JobSpec{Run: "a", Workdir: "/p", Inputs: []*volleyv1.Input{in("a.py", 1), in("x.csv", 2)}, Opened: []string{"x.csv"}, FindsOpened: true}
	for name, c := range map[string]struct {
		spec *volleyv1.JobSpec
		same bool
	}{
		"released":           {&volleyv1.JobSpec{Run: "a", Workdir: "/p", Inputs: []*volleyv1.Input{in("a.py", 1)}}, true},
		"named, and changed": {&volleyv1.JobSpec{Run: "a", Workdir: "/p", Inputs: []*volleyv1.Input{in("a.py", 1), in("x.csv", 3)}}, false},
		"other program":      {&volleyv1.JobSpec{Run: "a", Workdir: "/p", Inputs: []*volleyv1.Input{in("a.py", 3)}}, false},
		"data is new":        {&volleyv1.JobSpec{Run: "a", Workdir: "/p", Inputs: []*volleyv1.Input{in("a.py", 1)}, FindsOpened: true}, false},
		"not in place":       {&volleyv1.JobSpec{Run: "a", Inputs: []*volleyv1.Input{in("a.py", 1)}}, false},
	} {
		inputs := len(c.spec.Inputs)
		got, _ := withOpened(c.spec, now)
		if same := sharding.JobIdentity(got) == sharding.JobIdentity(now); same != c.same {
			t.Errorf("%s: the same work is %v, want %v", name, same, c.same)
		}
		if len(c.spec.Inputs) != inputs {
			t.Errorf("%s: the stored spec was changed", name)
		}
	}
}

// TestWithWritten: a number in another spelling is another point, since tasks get the
// spelling. Clients that handed on none have their results found as before.
func TestWithWritten(t *testing.T) {
	t.Parallel()
	sweep := func(finds bool, v float64, text string) *volleyv1.JobSpec {
		values := []*volleyv1.Value{{Kind: &volleyv1.Value_DoubleValue{DoubleValue: v}, Text: text}}
		return &volleyv1.JobSpec{Run: "echo {x}", FindsOpened: finds, Space: &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{
			Sampler: volleyv1.Sampler_SAMPLER_GRID, Params: []*volleyv1.Param{{Name: "x", Axis: &volleyv1.Param_Choices{Choices: &volleyv1.Choices{Values: values}}}},
		}}}}
	}
	for name, c := range map[string]struct {
		was, is *volleyv1.JobSpec
		same    bool
	}{
		"a zero less":           {sweep(true, 0.1, "0.10"), sweep(true, 0.1, ""), false},
		"a zero more":           {sweep(true, 2, ""), sweep(true, 2, "2.0"), false},
		"the same":              {sweep(true, 0.1, "0.10"), sweep(true, 0.1, "0.10"), true},
		"released":              {sweep(false, 0.1, ""), sweep(true, 0.1, ""), true},
		"released, with a zero": {sweep(false, 0.1, ""), sweep(true, 0.1, "0.10"), true},
		"released, a version":   {sweep(false, 3.1, ""), sweep(true, 3.1, "3.10"), false},
	} {
		text := c.was.GetSpace().GetSweep().GetParams()[0].GetChoices().GetValues()[0].GetText()
		spec, _ := withWritten(c.was, writtenNumbers(c.is))
		was, err := points.New(spec)
		if err != nil {
			t.Fatal(err)
		}
		is, err := points.New(c.is)
		if err != nil {
			t.Fatal(err)
		}
		a, err := was.Identity(0)
		if err != nil {
			t.Fatal(err)
		}
		b, err := is.Identity(0)
		if err != nil {
			t.Fatal(err)
		}
		if same := a == b; same != c.same {
			t.Errorf("%s: the same point is %v, want %v", name, same, c.same)
		}
		if c.was.GetSpace().GetSweep().GetParams()[0].GetChoices().GetValues()[0].GetText() != text {
			t.Errorf("%s: the stored spec was changed", name)
		}
	}
}

func TestWithCellsAsWritten(t *testing.T) {
	t.Parallel()
	file := func(cells ...*volleyv1.Value) *volleyv1.JobSpec {
		sweep := &volleyv1.Sweep{Sampler: volleyv1.Sampler_SAMPLER_FILE, Table: &volleyv1.Table{Columns: []string{"x"}, Cells: cells}}
		return &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: sweep}}}
	}
	cell := func(v sharding.Value, text string, inText bool) *volleyv1.Value {
		p := v.Proto()
		p.Text, p.InTextColumn = text, inText
		return p
	}
	small, yes, phone := sharding.FloatValue(1e-4), sharding.BoolValue(true), sharding.IntValue(49)
	before := file(small.Proto(), yes.Proto(), phone.Proto(), sharding.IntValue(3).Proto(), yes.Proto())
	next := file(cell(small, "1e-4", false), cell(yes, "True", false), cell(phone, "+49", true), cell(sharding.FloatValue(2), "2.0", false), yes.Proto())
	spec, changed := withCellsAsWritten(before, next, writtenNumbers(next))
	var got []string
	for _, v := range spec.GetSpace().GetSweep().GetTable().GetCells() {
		got = append(got, sharding.ValueOf(v).String())
	}
	// 49 was a misreading of +49, and 3 has changed.
	if want := []string{"1e-4", "True", "49", "3", "true"}; !changed || !slices.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, changed, want)
	}
	if text := before.GetSpace().GetSweep().GetTable().GetCells()[0].GetText(); text != "" {
		t.Errorf("the stored spec has changed to %q", text)
	}
}

// jobHistory is a state with one worker, to which a test adds single jobs.
type jobHistory struct {
	*state.State
	tb      testing.TB
	reports uint64
}

func newJobHistory(tb testing.TB) *jobHistory {
	h := &jobHistory{State: state.New(), tb: tb}
	hello := &volleyv1.Hello{NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 1 << 30}}
	h.apply(&journalv1.Entry{TimeMs: 1, Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: hello}}})
	return h
}

func (h *jobHistory) apply(e *journalv1.Entry) state.Result {
	h.tb.Helper()
	r, _, err := h.Apply(e)
	if err != nil {
		h.tb.Fatal(err)
	}
	return r
}

func (h *jobHistory) submit(name string) uint64 {
	op := &journalv1.Submit{Size: 1, Tally: true, Spec: &volleyv1.JobSpec{Name: name, Queue: builtin.Queue}}
	return h.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}}).Job
}

func (h *jobHistory) succeed(job uint64) { h.succeedWithReads(job, nil) }

func (h *jobHistory) succeedWithReads(job uint64, record *volleyv1.Reads) {
	h.reports++
	grant := &journalv1.Grant{NodeId: "n", Job: job, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}
	lease := h.apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: grant}}).Lease
	done := &volleyv1.LeaseReport{LeaseId: lease, Finished: []uint64{0, 1}, StartMs: []int64{0}, DurationUs: []uint64{1000}, Reads: record}
	h.apply(&journalv1.Entry{TimeMs: h.Now() + 1, Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: "n", Epoch: 1, Session: 1, Report: &volleyv1.Report{Seq: h.reports, Leases: []*volleyv1.LeaseReport{done}},
	}}})
}

// TestComparableJobs: results are found behind any number of waiting jobs of the name.
func TestComparableJobs(t *testing.T) {
	t.Parallel()
	for _, others := range []int{0, 3 * recentJobs} { // either list may be the shorter one
		h := newJobHistory(t)
		for range others {
			h.succeed(h.submit("other"))
		}
		var want []uint64
		for n := range 2 * recentJobs {
			job := h.submit("a")
			if n%40 == 0 {
				h.succeed(job)
			}
			if n%40 == 0 || n >= recentJobs {
				want = append(want, job)
			}
		}
		slices.Reverse(want)
		if got := comparableJobs(h.State, request.Caller{}, "a"); !slices.Equal(got, want) {
			t.Errorf("after %d other jobs: got %v, want %v", others, got, want)
		}
	}
}

// BenchmarkComparableJobs shows that the jobs that wait under a name cost a plan nothing.
func BenchmarkComparableJobs(b *testing.B) {
	for _, jobs := range benchtest.Cases([]int{1000, 100_000}) {
		h := newJobHistory(b)
		for range 10 {
			h.succeed(h.submit("a"))
		}
		for range jobs {
			h.submit("a")
		}
		b.Run(fmt.Sprintf("jobs=%d", jobs), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				comparableJobs(h.State, request.Caller{}, "a")
			}
		})
	}
}
