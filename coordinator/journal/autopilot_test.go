// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"testing"
	"time"
)

func TestAutopilot(t *testing.T) {
	t.Parallel()
	begin := time.Unix(1000, 0)
	const stable, dead = 5 * time.Second, time.Minute
	voter := func(id string, silent time.Duration) Member {
		return Member{ID: id, Voter: true, Healthy: silent < time.Second, LastContact: begin.Add(time.Hour - silent)}
	}
	self := Member{ID: "self", Voter: true, Healthy: true, Self: true, Leader: true}
	joiner := Member{ID: "new", Healthy: true}
	slow := Member{ID: "slow"}
	for name, tt := range map[string]struct {
		members []Member
		since   time.Duration // how long the leadership lasts
		healthy time.Duration // how long all that are healthy were
		off     bool
		after   time.Duration
		want    step
	}{
		"nothing to do":                  {members: []Member{self, voter("b", 0), voter("c", 0)}},
		"a member gets its vote":         {members: []Member{self, joiner}, healthy: stable, want: step{"new", true}},
		"not before it is stable":        {members: []Member{self, joiner}, healthy: stable - 1},
		"nor when it lags":               {members: []Member{self, slow}, healthy: stable},
		"nor when people want to":        {members: []Member{self, joiner}, healthy: stable, off: true},
		"a dead one of three stays":      {members: []Member{self, voter("b", 0), voter("c", time.Hour)}},
		"of two as well":                 {members: []Member{self, voter("b", time.Hour)}},
		"of four it goes":                {members: []Member{self, voter("b", 0), voter("c", 0), voter("d", time.Hour)}, want: step{"d", false}},
		"of five it stays":               {members: []Member{self, voter("b", 0), voter("c", 0), voter("d", 0), voter("e", time.Hour)}},
		"of six the longest silent goes": {members: []Member{self, voter("b", 0), voter("c", 0), voter("d", 2*dead), voter("e", 3*dead), voter("f", 0)}, want: step{"e", false}},
		"not too soon":                   {members: []Member{self, voter("b", 0), voter("c", 0), voter("d", dead-1)}},
		"a new leader has no memory":     {members: []Member{self, voter("b", 0), voter("c", 0), voter("d", time.Hour)}, since: dead - 1},
		"nor has it when never heard":    {members: []Member{self, voter("b", 0), voter("c", 0), {ID: "d", Voter: true}}, since: dead - 1},
		"never heard, long enough":       {members: []Member{self, voter("b", 0), voter("c", 0), {ID: "d", Voter: true}}, want: step{"d", false}},
		"never takes out any":            {members: []Member{self, voter("b", 0), voter("c", 0), voter("d", time.Hour)}, after: -1},
		"two of four: one, not both":     {members: []Member{self, voter("b", 0), voter("c", time.Hour), voter("d", time.Hour)}, want: step{"c", false}},
		"a vote goes before":             {members: []Member{self, voter("b", 0), voter("c", 0), voter("d", time.Hour), joiner}, healthy: stable, want: step{"new", true}},
		"one that only lags stays":       {members: []Member{self, voter("b", 0), voter("c", 0), {ID: "d", Voter: true, LastContact: begin.Add(time.Hour)}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := Autopilot{Stable: stable, DeadAfter: dead, Off: tt.off}
			if tt.after != 0 {
				a.DeadAfter = tt.after
			}
			if tt.since == 0 {
				tt.since = time.Hour
			}
			now := begin.Add(time.Hour)
			p := newAutopilot(a, now.Add(-tt.since))
			if _, ok := p.nextStep(now.Add(-tt.healthy), nil); ok {
				t.Fatal("something to do for nobody")
			}
			p.nextStep(now.Add(-tt.healthy), tt.members)
			got, ok := p.nextStep(now, tt.members)
			if got != tt.want || ok != (tt.want != step{}) {
				t.Errorf("%+v, %v; want %+v", got, ok, tt.want)
			}
		})
	}
}

// TestAutopilotForgets: a member that falters begins anew.
func TestAutopilotForgets(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	p := newAutopilot(Autopilot{Stable: 5 * time.Second, DeadAfter: -1}, now)
	look := func(after time.Duration, healthy, want bool) {
		t.Helper()
		now = now.Add(after)
		if _, ok := p.nextStep(now, []Member{{ID: "new", Healthy: healthy}}); ok != want {
			t.Errorf("at %v: promote %v", now, ok)
		}
	}
	look(0, true, false)
	look(4*time.Second, true, false)
	look(time.Second, false, false)
	look(time.Second, true, false)
	look(4*time.Second, true, false)
	look(time.Second, true, true)
}

func TestMayRemove(t *testing.T) {
	t.Parallel()
	v := func(id string, healthy bool) Member { return Member{ID: id, Voter: true, Healthy: healthy} }
	for name, tt := range map[string]struct {
		members []Member
		want    bool
	}{
		"the last one":             {[]Member{v("x", true)}, false},
		"one of two":               {[]Member{v("x", true), v("b", true)}, true},
		"the well one of two":      {[]Member{v("x", true), v("b", false)}, false},
		"one of three":             {[]Member{v("x", false), v("b", true), v("c", true)}, true},
		"a well one of two in all": {[]Member{v("x", true), v("b", true), v("c", false)}, false},
		"no voter":                 {[]Member{{ID: "x"}, v("b", true)}, true},
		"members do not count":     {[]Member{v("x", true), v("b", true), {ID: "c"}}, true},
	} {
		if got := mayRemove(tt.members, "x") == nil; got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
