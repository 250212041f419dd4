// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"log/slog"
	"maps"
	"runtime"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/permit"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// durable is an engine that writes everything at once.
type durable struct{ Engine }

func (durable) Do(context.Context, *journalv1.Entry) (state.Result, error) {
	return state.Result{}, nil
}

// asked is an engine that counts how often its state is looked at.
type asked struct {
	durable
	state *state.State
	n     int
}

// Leading is false, so that the announcer of pauses does not ask too.
func (*asked) Leading() bool { return false }

func (a *asked) View(_ context.Context, f func(*state.State)) error {
	a.n++
	f(a.state)
	return nil
}

// TestUsersOfJobs: the state is asked once for each job, and a program has the permits of
// who runs it, also when it names the job of somebody else.
func TestUsersOfJobs(t *testing.T) {
	t.Parallel()
	e := &asked{state: state.New()}
	for _, op := range []*journalv1.Entry{
		{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Limit: &volleyv1.Limit{Name: "hub", Concurrency: 9}}}},
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, User: "ann", Spec: &volleyv1.JobSpec{Name: "a"}}}},
		{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{Name: "old"}}}},
	} {
		if _, _, err := e.state.Apply(op); err != nil {
			t.Fatal(err)
		}
	}
	d := New(slog.New(slog.DiscardHandler))
	d.Bind(e)
	defer d.permits.reset()
	worker := &permitPeer{name: "w", send: func(*volleyv1.PermitResponse) {}}
	program := &permitPeer{owner: state.Owner{User: "bob"}, send: func(*volleyv1.PermitResponse) {}}
	id := uint64(0)
	ask := func(src permit.Source, peer *permitPeer, jobs ...uint64) {
		m := &volleyv1.PermitRequest{}
		for _, job := range jobs {
			id++
			m.Wants = append(m.Wants, &volleyv1.PermitWant{Id: id, Job: job, Limits: []*volleyv1.LimitUse{{Name: "hub"}}})
		}
		if err := d.permits.request(t.Context(), src, peer, m); err != nil {
			t.Fatal(err)
		}
	}
	ask(1, worker, 1)
	first := e.n
	ask(1, worker, 1, 1)
	if e.n != first {
		t.Error("the state was asked again for a job that is known")
	}
	ask(1, worker, 1, 2, 3)
	ask(firstProgram+1, program, 0, 1)
	if e.n > first+1 {
		t.Errorf("the state was asked %d times for three jobs", e.n)
	}
	got := map[string]string{}
	for _, c := range d.LimitInfo(t.Context(), "hub").GetClients() {
		got[c.GetNode()+"/"+c.GetJobId()] = c.GetUser()
	}
	if want := (map[string]string{"w/1": "ann", "w/2": "", "w/3": "", "/": "bob", "/1": "bob"}); !maps.Equal(got, want) {
		t.Errorf("users %v, want %v", got, want)
	}
}

// logLines has what is logged.
type logLines chan string

func (l logLines) Write(b []byte) (int, error) {
	l <- string(b)
	return len(b), nil
}

// TestNearLimitIsLogged: whoever looks after the cluster reads of a limit before it is
// used up.
func TestNearLimitIsLogged(t *testing.T) {
	t.Parallel()
	log := make(logLines, 9)
	p := newPermitService(slog.New(slog.NewTextHandler(log, nil)))
	defer p.reset()
	p.engine = durable{}
	p.authority = permit.New(p.clock, p.now(), []permit.Stored{{Limit: &volleyv1.Limit{
		Name: "hub", Rates: []*volleyv1.Rate{{Dimension: "requests", Amount: 10, WindowMs: 3_600_000, Burst: 10}},
	}}})
	peer := &permitPeer{send: func(*volleyv1.PermitResponse) {}}
	want := &volleyv1.PermitWant{Id: 1, Count: 8, Limits: []*volleyv1.LimitUse{{Name: "hub"}}}
	if err := p.request(t.Context(), 1, peer, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{want}}); err != nil {
		t.Fatal(err)
	}
	const text = `level=WARN msg="a limit is nearly used up" limit=hub counts=requests used=8 amount=10 window=1h0m0s`
	if line := <-log; !strings.Contains(line, text) {
		t.Errorf("logged %q, want %q", line, text)
	}
}

// TestCreditOfEarlierLeader: a time by another clock says nothing.
func TestCreditOfEarlierLeader(t *testing.T) {
	t.Parallel()
	p := newPermitService(slog.New(slog.DiscardHandler))
	defer p.reset()
	p.engine = durable{}
	p.authority, p.epoch = permit.New(p.clock, p.now(), []permit.Stored{{Limit: &volleyv1.Limit{
		Name: "llm", Rates: []*volleyv1.Rate{{Dimension: "tokens", Amount: 1000, Calendar: volleyv1.Calendar_CALENDAR_DAY}},
	}}}), 7
	given := make(chan *volleyv1.PermitBlock, 1)
	peer := &permitPeer{send: func(r *volleyv1.PermitResponse) {
		for _, b := range r.GetBlocks() {
			given <- b
		}
	}}
	say := func(m *volleyv1.PermitRequest) {
		if err := p.request(t.Context(), 1, peer, m); err != nil {
			t.Fatal(err)
		}
	}
	say(&volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: 1, Count: 1, Limits: []*volleyv1.LimitUse{{Name: "llm", Costs: []*volleyv1.Cost{{Dimension: "tokens", Amount: 800}}}}}}})
	at := (<-given).GetAt()
	for p.now() < clock.Moment(at) { // a millisecond or two
		runtime.Gosched()
	}
	for _, tt := range []struct{ epoch, used uint64 }{{5, 800}, {7, 300}} {
		say(&volleyv1.PermitRequest{Epoch: tt.epoch, Signals: []*volleyv1.LimitSignal{{Limit: "llm", Less: []*volleyv1.Credit{{Dimension: "tokens", Amount: 500, At: at}}}}})
		if m, _ := p.authority.Info(p.now(), 1, "llm"); m.GetUsed()[0] != tt.used {
			t.Errorf("%d tokens count as used after a credit by clock %d, want %d", m.GetUsed()[0], tt.epoch, tt.used)
		}
	}
}

// TestLimitsHaveTheWeightsOfTheFairOrder: those for a prefix too, and as they were when they were copied.
func TestLimitsHaveTheWeightsOfTheFairOrder(t *testing.T) {
	t.Parallel()
	st := state.New()
	setWeight := func(group string, micro uint64) {
		share := &volleyv1.Share{Subject: state.GroupSubject(group).Proto(), WeightMicro: micro}
		if _, _, err := st.Apply(&journalv1.Entry{Op: &journalv1.Entry_SharePut{SharePut: share}}); err != nil {
			t.Fatal(err)
		}
	}
	setWeight("*", 2000)
	setWeight("lab*", 3000)
	setWeight("lab7", 4000)
	sharing := sharingOf(st)
	setWeight("lab1", 5000)
	for group, want := range map[string]uint64{"vision": 2000, "lab1": 3000, "lab7": 4000} {
		if got := sharing.GroupWeight(group); got != want {
			t.Errorf("group %s has the weight %d, want %d", group, got, want)
		}
	}
}
