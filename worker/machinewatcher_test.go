// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/imdsfake"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/spot"
)

// TestMachineIsTold: the coordinator hears of an end before it grants anything, of what the
// cloud says when it does, and of notices as they come and go.
func TestMachineIsTold(t *testing.T) {
	t.Parallel()
	fake := imdsfake.New()
	fake.Silence(true)
	cloud := httptest.NewServer(fake)
	t.Cleanup(cloud.Close)
	c := newCoordinator(t)
	notice := make(dictated)
	c.start(Config{Executor: make(lingering), Machine: Machine{Price: 0.41}, Notices: &spot.Config{
		Cloud: "ec2", Endpoint: cloud.URL, Sources: []spot.Source{notice}, End: time.Now().Add(time.Hour),
	}})
	s := c.welcomed()
	// left says how long the machine is there: so much less than it would be, and little
	// less than that.
	left := func(m *volleyv1.Machine, from time.Duration) bool {
		most := from - runner.DefaultGrace - endMargin
		ms := time.Duration(m.GetLeftMs()-1) * time.Millisecond
		return ms <= most && ms > most-patience
	}
	if m := s.hello.GetMachine(); !left(m, time.Hour) || m.GetPricePerHour() != 0.41 || m.GetSpot() {
		t.Errorf("hello says %v", m)
	}
	said := func(what string, f func(*volleyv1.Machine) bool) {
		t.Helper()
		s.await(what, func(m *volleyv1.ConnectRequest) bool { return m.GetMachine() != nil && f(m.GetMachine()) })
	}
	fake.Set("instance-life-cycle", "spot")
	fake.Set("instance-type", "g5.xlarge")
	fake.Silence(false)
	said("what the cloud says", func(m *volleyv1.Machine) bool {
		return m.GetSpot() && m.GetInstanceType() == "g5.xlarge" && m.GetPricePerHour() == 0.41 && left(m, time.Hour) && !m.GetGoing()
	})
	in := func(d time.Duration, wanted bool) []spot.Notice {
		return []spot.Notice{{ID: "a", Kind: spot.Preempt, ByOwner: wanted, At: time.Now().Add(d)}}
	}
	notice <- in(30*time.Minute, false)
	said("that it is taken away", func(m *volleyv1.Machine) bool { return m.GetGoing() && left(m, 30*time.Minute) })
	notice <- in(20*time.Minute, true)
	said("that its operator wants it", func(m *volleyv1.Machine) bool { return !m.GetGoing() && left(m, 20*time.Minute) })
	notice <- nil
	said("that it stays", func(m *volleyv1.Machine) bool { return !m.GetGoing() && left(m, time.Hour) })
	s.send(&volleyv1.ConnectResponse{Preemption: &volleyv1.Preemption{InMs: (15 * time.Minute).Milliseconds()}})
	said("that an operator tries it out", func(m *volleyv1.Machine) bool { return !m.GetGoing() && left(m, 15*time.Minute) })
}

// TestNothingToTell: a worker that knows nothing of its machine says nothing.
func TestNothingToTell(t *testing.T) {
	t.Parallel()
	c := newCoordinator(t)
	r := c.start(Config{Executor: make(lingering), Notices: &spot.Config{Cloud: "none"}})
	s := c.welcomed()
	if m := s.hello.GetMachine(); m != nil {
		t.Errorf("hello says %v", m)
	}
	r.agent.mu.Lock()
	defer r.agent.mu.Unlock()
	if r.agent.machine.setEnd(time.Time{}, false); r.agent.machine.machine.unreported {
		t.Error("there is news of nothing")
	}
	r.agent.machine.setEnd(time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC), false)
	if left := r.agent.machine.describe().GetLeftMs(); left != maxTimeLeft.Milliseconds()+1 {
		t.Errorf("%d ms are left of a time that is none: the coordinator refuses that", left)
	}
}
