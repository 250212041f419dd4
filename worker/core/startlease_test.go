// SPDX-License-Identifier: Apache-2.0

package core

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

const ttl, loss = 40 * time.Second, 4 * time.Second // tasks start within 3 s

func at(d time.Duration) clock.Moment { return clock.Moment(time.Hour + d) }

func TestStartLease(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		do   func(s *startDeadline)
		want time.Duration // until when it holds; 0: it does not
	}{
		"no session yet":             {func(*startDeadline) {}, 0},
		"a Hello proves its sending": {func(s *startDeadline) { s.beginSession(at(0), ttl, loss) }, 3 * time.Second},
		"an answer proves the question": {func(s *startDeadline) {
			s.beginSession(at(0), ttl, loss)
			s.noteHeartbeat(at(10 * time.Second))
			s.heartbeatAnswered(at(11 * time.Second))
		}, 13 * time.Second},
		"of two questions the first": {func(s *startDeadline) {
			s.beginSession(at(0), ttl, loss)
			s.noteHeartbeat(at(10 * time.Second))
			s.noteHeartbeat(at(11 * time.Second))
			s.heartbeatAnswered(at(11 * time.Second))
			s.heartbeatAnswered(at(11 * time.Second)) // proves nothing more
		}, 13 * time.Second},
		"an answer of an earlier session": {func(s *startDeadline) {
			s.beginSession(at(0), ttl, loss)
			s.noteHeartbeat(at(0))
			s.beginSession(at(time.Second), ttl, loss)
			s.heartbeatAnswered(at(2 * time.Second))
		}, 4 * time.Second},
		"an acknowledged report": {func(s *startDeadline) {
			s.beginSession(at(0), ttl, loss)
			s.renew(at(time.Second))
			s.renew(at(500 * time.Millisecond))
		}, 4 * time.Second},
		"an answer that has waited for a suspended process": {func(s *startDeadline) {
			s.beginSession(at(0), ttl, loss)
			s.noteHeartbeat(at(0))
			s.heartbeatAnswered(at(5 * time.Second))
		}, 3 * time.Second},
		"answers that are always late": {func(s *startDeadline) {
			s.beginSession(at(0), ttl, loss)
			for n := range time.Duration(10) {
				s.noteHeartbeat(at(n * 20 * time.Second))
				s.heartbeatAnswered(at(n*20*time.Second + 19*time.Second))
			}
		}, 180*time.Second + 30*time.Second}, // three quarters of the lease
		"a coordinator that says nothing of it": {func(s *startDeadline) { s.beginSession(at(0), ttl, 0) }, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var s startDeadline
			tt.do(&s)
			if s.valid(at(tt.want)) {
				t.Errorf("a task starts at %s", tt.want)
			}
			if tt.want > 0 && !s.valid(at(tt.want-time.Nanosecond)) {
				t.Errorf("no task starts right before %s", tt.want)
			}
		})
	}
}

// TestSupervisorLease follows one agent from its start through a suspension to the end of its session.
func TestSupervisorLease(t *testing.T) {
	t.Parallel()
	var s startDeadline
	var v supervisorLease
	expect := func(when string, connected bool, now time.Duration, send bool, loss time.Duration) {
		t.Helper()
		if got := v.renew(&s, connected, at(now)); got.Send != send || got.EarliestLoss != loss || got.Next <= 0 {
			t.Errorf("%s: %+v, want to send %v with %s", when, got, send, loss)
		}
	}
	expect("before the first session", false, 0, false, 0)
	s.beginSession(at(0), ttl, loss)
	expect("in a session", true, time.Second, true, loss)
	expect("after a suspension", true, 10*time.Second, false, 0)
	if !s.heartbeatWanted {
		t.Error("the coordinator is not asked after a suspension")
	}
	s.noteHeartbeat(at(10 * time.Second))
	s.heartbeatAnswered(at(11 * time.Second))
	expect("after its answer", true, 11*time.Second, true, loss)
	expect("without a session", false, 12*time.Second, true, 0)
}
