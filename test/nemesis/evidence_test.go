// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/history"
	"github.com/volley-batch/volley/internal/testing/longtest"
)

const second = int64(time.Second)

// good is the evidence of a run that has held: a plain job of 3 tasks, one of 11
// that fail, one of 11 that are repeated, and one that was cancelled. Index 1 of
// the first was started twice, since w1 has crashed.
func good() *Evidence {
	e := &Evidence{Mode: Everything, Lease: 18 * time.Second, Reconnect: 4 * time.Second}
	at := second
	job := func(id, key, kind string, size uint64) *FinalJob {
		e.Events = append(e.Events,
			Event{What: "submit", Key: key, Size: size, Kind: kind},
			Event{What: "submit", Key: key, End: endOK, Job: id})
		e.Final.Jobs = append(e.Final.Jobs, FinalJob{ID: id, Key: key, Succeeded: true, View: history.View{Key: key, Job: id, Size: size, Succeeded: size, Ended: true}})
		return &e.Final.Jobs[len(e.Final.Jobs)-1]
	}
	run := func(job string, index, attempt uint64, node string, exit int) FinalAttempt {
		at += second / 10
		e.Executions = append(e.Executions, Execution{Node: node, Job: job, Index: index, Attempt: attempt, Lease: attempt, Begin: at, End: at + second/50, Exit: exit})
		return FinalAttempt{Number: uint32(attempt), Node: node, Exit: int32(exit)}
	}
	row := func(job string, index uint64, state string, attempts ...FinalAttempt) {
		e.Final.Rows = append(e.Final.Rows, FinalRow{Job: job, Index: index, State: state, Attempts: attempts})
	}
	job("1", "a", "plain", 3)
	for i := range uint64(3) {
		if i == 1 {
			continue
		}
		row("1", i, RowSucceeded, run("1", i, 1, "w1", 0))
	}
	cut := run("1", 1, 1, "w1", 0)
	e.Executions[len(e.Executions)-1].End = 0
	e.Harm = append(e.Harm, Disturbance{"w1", Crashed, at + 1, at + 3*second})
	cut.Exit = -1
	row("1", 1, RowSucceeded, cut, run("1", 1, 2, "w2", 0))
	failed := job("2", "b", "fail", 11)
	failed.Succeeded, failed.View.Succeeded, failed.View.Failed = false, 9, 2
	job("3", "c", "retry", 11)
	for i := range uint64(11) {
		if i%10 == 0 {
			row("2", i, RowFailed, run("2", i, 1, "w3", 9))
			row("3", i, RowSucceeded, run("3", i, 1, "w3", 9), run("3", i, 2, "w4", 0))
			continue
		}
		row("2", i, RowSucceeded, run("2", i, 1, "w3", 0))
		row("3", i, RowSucceeded, run("3", i, 1, "w3", 0))
	}
	stopped := job("4", "d", "plain", 2)
	stopped.Succeeded, stopped.View.Succeeded, stopped.View.Failed, stopped.View.Cancelled = false, 1, 1, true
	e.Events = append(e.Events, Event{What: "cancel", Key: "d"})
	row("4", 0, RowSucceeded, run("4", 0, 1, "w3", 0))
	row("4", 1, RowFailed)
	return e
}

func TestEvidence(t *testing.T) {
	t.Parallel()
	first := func(e *Evidence, job string, index uint64) int {
		for i, x := range e.Executions {
			if x.Job == job && x.Index == index {
				return i
			}
		}
		panic("no such execution")
	}
	for _, tt := range []struct {
		name  string
		plant func(e *Evidence)
		want  string // empty: it holds
	}{
		{"it holds", func(*Evidence) {}, ""},
		{"an acknowledged job is lost", func(e *Evidence) { e.Final.Jobs = e.Final.Jobs[1:] }, "is not there"},
		{"a job that was not acknowledged is not there", func(e *Evidence) {
			e.Events = append(e.Events, Event{What: "submit", Key: "e", Size: 1, Kind: "plain"})
		}, ""},
		{"two jobs of one key", func(e *Evidence) {
			e.Final.Jobs = append(e.Final.Jobs, e.Final.Jobs[0])
			e.Final.Jobs[4].ID = "5"
		}, "key a has the jobs 1 and 5"},
		{"two acknowledged jobs of one key", func(e *Evidence) {
			e.Events = append(e.Events, Event{What: "submit", Key: "a", End: endOK, Job: "7"})
		}, "key a has the jobs 1 and 7"},
		{"a job of nobody", func(e *Evidence) { e.Final.Jobs[0].Key = "z" }, "nobody has submitted it"},
		{"a job has not ended", func(e *Evidence) { e.Final.Jobs[0].View.Ended = false }, "job 1 of 3 tasks is"},
		{"counts do not add up", func(e *Evidence) { e.Final.Jobs[0].View.Succeeded-- }, "job 1 of 3 tasks is"},
		{"cancelled by nobody", func(e *Evidence) { e.Final.Jobs[0].View.Cancelled = true }, "nobody has asked for that"},
		{"an index is not recorded", func(e *Evidence) { e.Final.Rows = e.Final.Rows[1:] }, "index 0 of job 1 is not recorded"},
		{"an index is recorded twice", func(e *Evidence) { e.Final.Rows = append(e.Final.Rows, e.Final.Rows[0]) }, "is recorded twice"},
		{"an index too many", func(e *Evidence) {
			e.Final.Rows = append(e.Final.Rows, FinalRow{Job: "1", Index: 3, State: RowFailed})
		}, "index 3 of job 1, which has 3"},
		{"recorded and never executed", func(e *Evidence) { e.Final.Rows[0].Attempts[0].Node = "w4" }, "with an execution that was not"},
		{"recorded before its end", func(e *Evidence) { e.Executions[0].End = 0 }, "with an execution that was not"},
		{"succeeded where it fails", func(e *Evidence) {
			e.Final.Rows[3].State = RowSucceeded
		}, "has ended otherwise than it must"},
		{"failed without a reason", func(e *Evidence) { e.Final.Rows[0].State = RowFailed }, "has ended otherwise than it must"},
		{"not executed", func(e *Evidence) { e.Final.Rows[0].Attempts = nil }, "was not executed"},
		{"cancelled and executed", func(e *Evidence) {
			x := e.Executions[0]
			x.Job, x.Index = "4", 1
			e.Executions = append(e.Executions, x)
		}, "was executed after all"},
		{"a task of no job", func(e *Evidence) { e.Executions[0].Job = "9" }, "which nobody has submitted"},
		{"a task vanishes", func(e *Evidence) { e.Executions[first(e, "3", 1)].End = 0 }, "has not come to its end on w3"},
		{"started twice", func(e *Evidence) {
			x := e.Executions[first(e, "3", 1)]
			x.Begin, x.Lease, x.Node = x.Begin+second/10, 8, "w2"
			e.Executions = append(e.Executions, x)
		}, "index 1 of job 3 was started twice, and w3 was not lost between"},
		{"repeated after an end without a failure", func(e *Evidence) { e.Executions[first(e, "3", 0)].Exit = 0 }, "index 0 of job 3 was started twice"},
		{"started twice, the crash was before", func(e *Evidence) {
			e.Harm[0].From, e.Harm[0].To = 1, 2
		}, "index 1 of job 1 was started twice, and w1 was not lost between"},
		{"started twice, another crashed", func(e *Evidence) { e.Harm[0].Node = "w2" }, "w1 was not lost between"},
		{"a short restart is no loss", func(e *Evidence) { e.Harm[0].Kind = Restarted }, "w1 was not lost between"},
		{"a long restart is one", func(e *Evidence) {
			e.Harm[0].Kind, e.Harm[0].To = Restarted, e.Harm[0].From+5*second
		}, ""},
		{"a short stop is no loss", func(e *Evidence) {
			e.Harm[0].Kind, e.Harm[0].To = Stopped, e.Harm[0].From+5*second
		}, "w1 was not lost between"},
		{"a long stop is one", func(e *Evidence) {
			e.Harm[0].Kind, e.Harm[0].To = Stopped, e.Harm[0].From+7*second
		}, ""},
		{"a short cut is no loss", func(e *Evidence) {
			e.Harm[0].Kind, e.Harm[0].To = Cut, e.Harm[0].From+5*second/2
		}, "w1 was not lost between"},
		{"a long cut is one", func(e *Evidence) {
			e.Harm[0].Kind, e.Harm[0].To = Cut, e.Harm[0].From+4*second
		}, ""},
		{"stops add up", func(e *Evidence) {
			h := e.Harm[0]
			e.Harm = []Disturbance{{"w1", Stopped, h.From, h.From + 3*second}, {"w1", Stopped, h.From + 5*second, h.From + 7*second}}
		}, ""},
		{"stops far apart do not", func(e *Evidence) {
			h := e.Harm[0]
			e.Harm = []Disturbance{{"w1", Stopped, h.From, h.From + 5*second}, {"w1", Stopped, h.From + 10*second, h.From + 15*second}}
		}, "w1 was not lost between"},
		{"any repetition where only coordinators fail", func(e *Evidence) { e.Mode = CoordinatorsOnly }, "no worker was harmed, but 1 starts were repeated"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			e := good()
			tt.plant(e)
			n, bad := e.Check()
			all := strings.Join(bad, "\n")
			if tt.want == "" && all != "" || tt.want != "" && !strings.Contains(all, tt.want) {
				t.Errorf("found %q, want %q; %+v", all, tt.want, n)
			}
		})
	}
	n, _ := good().Check()
	want := Counts{Jobs: 4, Tasks: 27, Cancelled: 1, Executions: 29, Repeated: 1, Interrupted: 1, Losses: 1}
	if d := cmp.Diff(want, n); d != "" {
		t.Errorf("counts (-want +got):\n%s", d)
	}
}

func TestParseExecutions(t *testing.T) {
	t.Parallel()
	text := "S 7 3 1 12 100\nS 7 4 1 12 105\nE 7 3 1 12 130 0\nS 7 3 2 14 150\nE 7 3 2 14 160 9\n"
	got, err := ParseExecutions("w1", text)
	if err != nil {
		t.Fatal(err)
	}
	want := []Execution{
		{"w1", "7", 3, 1, 12, 100, 130, 0},
		{"w1", "7", 4, 1, 12, 105, 0, 0},
		{"w1", "7", 3, 2, 14, 150, 160, 9},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	for _, bad := range []string{
		"S 7 3 1 12\n", "S 7 3 1 12 100", "E 7 3 1 12 130 0\n", "X 7 3 1 12 100\n", "\n", "S 7 x 1 12 100\n",
		"S 7 3 1 12 1S 7 3 1 12 100\n", "S 7 3 1 12 100\nE 7 3 1 12 100\n",
	} {
		if got, err := ParseExecutions("w1", bad); err == nil {
			t.Errorf("%q was read as %v", bad, got)
		}
	}
}

// TestRecord: the notes of two processes become one history, in the order of
// time, that a cluster may or may not show.
func TestRecord(t *testing.T) {
	t.Parallel()
	shows := func(done uint64) []history.View {
		return []history.View{{Key: "a", Job: "1", Size: 2, Succeeded: done, Ended: done == 2}}
	}
	begin := func(at int64, process, call int, what string) Event {
		return Event{At: at, Call: call, What: what, Key: "a", Size: 2, process: process}
	}
	ends := func(at int64, process, call int, what, end string, views []history.View) Event {
		return Event{At: at, Call: call, What: what, Key: "a", End: end, Job: "1", Views: views, All: true, process: process}
	}
	for _, tt := range []struct {
		name   string
		events []Event
		bad    bool
	}{
		{"in order", []Event{
			begin(1, 0, 1, "submit"), ends(2, 0, 1, "submit", endOK, nil), begin(3, 1, 1, "get"), ends(4, 1, 1, "get", endOK, shows(1)),
			begin(5, 0, 2, "cancel"), ends(6, 0, 2, "cancel", endOK, nil), begin(7, 0, 3, "list"), ends(8, 0, 3, "list", endOK, shows(2)),
		}, false},
		{"an acknowledged submit is not seen by the other process", []Event{
			begin(1, 0, 1, "submit"), ends(2, 0, 1, "submit", endOK, nil), begin(3, 1, 1, "get"), ends(4, 1, 1, "get", endMissing, nil),
		}, true},
		{"nor in its list", []Event{
			begin(1, 0, 1, "submit"), ends(2, 0, 1, "submit", endOK, nil), begin(3, 1, 1, "list"), ends(4, 1, 1, "list", endOK, nil),
		}, true},
		{"one that nobody has answered may be late", []Event{
			begin(1, 0, 1, "submit"), ends(2, 0, 1, "submit", endUnknown, nil), begin(3, 1, 1, "get"), ends(4, 1, 1, "get", endMissing, nil),
			begin(5, 1, 2, "get"), ends(6, 1, 2, "get", endOK, shows(0)),
		}, false},
		{"a refused one makes nothing", []Event{
			begin(1, 0, 1, "submit"), ends(2, 0, 1, "submit", endRefused, nil), begin(5, 1, 2, "get"), ends(6, 1, 2, "get", endOK, shows(0)),
		}, true},
		{"counts go back", []Event{
			begin(1, 0, 1, "submit"), ends(2, 0, 1, "submit", endOK, nil), begin(3, 1, 1, "get"), ends(4, 1, 1, "get", endOK, shows(2)),
			begin(5, 0, 2, "get"), ends(6, 0, 2, "get", endOK, shows(1)),
		}, true},
		{"hundreds of them", func() (list []Event) {
			for i := range 300 {
				list = append(list, begin(int64(i), 0, i, "submit"))
			}
			return append(list, begin(400, 1, 1, "get"), ends(401, 1, 1, "get", endMissing, nil),
				begin(402, 1, 2, "get"), ends(403, 1, 2, "get", endOK, shows(1)))
		}(), false},
		{"hundreds of them, and it vanishes", func() (list []Event) {
			for i := range 300 {
				list = append(list, begin(int64(i), 0, i, "submit"))
			}
			return append(list, begin(400, 1, 1, "get"), ends(401, 1, 1, "get", endOK, shows(1)),
				begin(402, 1, 2, "get"), ends(403, 1, 2, "get", endMissing, nil))
		}(), true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if err := Record(tt.events).Check(history.Options{Timeout: time.Minute}); (err != nil) != tt.bad {
				t.Errorf("found %v", err)
			}
		})
	}
}

func TestPlan(t *testing.T) {
	t.Parallel()
	all := map[Fault]bool{}
	for seed := range uint64(longtest.Size(20, 50)) {
		p := NewPlan(seed, Everything, 5*time.Minute)
		if d := cmp.Diff(p, NewPlan(seed, Everything, 5*time.Minute)); d != "" {
			t.Fatalf("two plans of one seed differ:\n%s", d)
		}
		for name, lane := range map[string][]Step{"coordinators": p.Coordinators, "workers": p.Workers} {
			var sum time.Duration
			for _, s := range lane {
				all[s.Fault] = true
				sum += s.Hold + s.Rest
			}
			if sum < 5*time.Minute {
				t.Errorf("the lane of %s ends after %v", name, sum)
			}
		}
		only := NewPlan(seed, CoordinatorsOnly, time.Minute)
		if len(only.Workers) > 0 {
			t.Errorf("workers are harmed: %v", only.Workers)
		}
		for _, s := range only.Coordinators {
			if s.Fault == HideLeader || s.Fault == IsolateLeader {
				t.Errorf("workers are cut off: %v", s)
			}
		}
	}
	if want := len(coordinatorChoices) + len(workerChoices); len(all) != want {
		t.Errorf("50 seeds do %d of %d faults", len(all), want)
	}
}

func TestSpread(t *testing.T) {
	t.Parallel()
	var list []time.Duration
	for i := range 200 {
		list = append(list, time.Duration(200-i)*time.Millisecond)
	}
	want := Spread{200, Milliseconds(100 * time.Millisecond), Milliseconds(198 * time.Millisecond), Milliseconds(200 * time.Millisecond)}
	if got := spread(list); got != want {
		t.Errorf("spread is %+v, want %+v", got, want)
	}
	if got := fmt.Sprint(spread(nil), spread(list[:1])); got != "{0 0 0 0} {1 1000000 1000000 1000000}" {
		t.Errorf("spreads are %s", got)
	}
}
