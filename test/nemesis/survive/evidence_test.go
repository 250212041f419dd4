// SPDX-License-Identifier: Apache-2.0

package survive

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// attempt is what a task has noted of one execution.
type attempt struct {
	lease               uint64
	began, told, ended  *note
	steps, saves, fails []note
}

// tasks are the attempts of each task, by lease.
func tasks(notes []note) map[string][]*attempt {
	all := map[string]map[uint64]*attempt{}
	for _, n := range notes {
		name := fmt.Sprintf("%s:%d", n.job, n.index)
		if all[name] == nil {
			all[name] = map[uint64]*attempt{}
		}
		a := all[name][n.lease]
		if a == nil {
			a = &attempt{lease: n.lease}
			all[name][n.lease] = a
		}
		switch n.what {
		case began:
			a.began = &n
		case told:
			a.told = &n
		case ended:
			a.ended = &n
		case stepped:
			a.steps = append(a.steps, n)
		case saved:
			a.saves = append(a.saves, n)
		case refused:
			a.fails = append(a.fails, n)
		}
	}
	out := map[string][]*attempt{}
	for name, leases := range all {
		for _, a := range leases {
			out[name] = append(out[name], a)
		}
		slices.SortFunc(out[name], func(a, b *attempt) int { return cmp.Compare(a.lease, b.lease) })
	}
	return out
}

// judge finds what must not be: a state that never was, a checkpoint that was acknowledged
// and is not gone on from, and one of an earlier attempt after one of a later.
func judge(notes []note) (bad []string) {
	for _, n := range notes {
		if n.what == torn {
			bad = append(bad, fmt.Sprintf("task %s:%d, lease %d on %s, has found a torn state", n.job, n.index, n.lease, n.node))
		}
	}
	for name, attempts := range tasks(notes) {
		var step, number, by uint64
		for _, a := range attempts {
			if a.began != nil && a.began.step < step {
				bad = append(bad, fmt.Sprintf("task %s: lease %d begins at step %d, and step %d was acknowledged to lease %d", name, a.lease, a.began.step, step, by))
			}
			before := number
			for _, s := range a.saves {
				if s.number <= before {
					bad = append(bad, fmt.Sprintf("task %s: checkpoint %d of lease %d comes before number %d of lease %d, which is earlier", name, s.number, a.lease, before, by))
				}
				step, number = max(step, s.step), max(number, s.number)
			}
			if len(a.saves) > 0 {
				by = a.lease
			}
		}
	}
	slices.Sort(bad)
	return bad
}

// lost is the work that each attempt which was told to end has done in vain, as the next one
// has not found it.
func lost(notes []note) (list []time.Duration) {
	for _, attempts := range tasks(notes) {
		for i, a := range attempts[:len(attempts)-1] {
			next := attempts[i+1].began
			if a.told == nil || a.began == nil || next == nil {
				continue
			}
			list = append(list, a.vain(next.step))
		}
	}
	return list
}

// vain is from the time of a step, or the beginning if it was not reached here, to the last. A
// task that waits for its checkpoint does no work.
func (a *attempt) vain(step uint64) time.Duration {
	from, to := a.began.at, a.began.at
	for _, s := range a.steps {
		if s.step <= step {
			from = s.at
		}
		to = max(to, s.at)
	}
	for _, s := range append(a.saves, a.fails...) {
		if s.step <= step {
			from = max(from, s.at)
		}
	}
	return max(to.Sub(from), 0)
}

func count(notes []note, what string) (n int) {
	for _, x := range notes {
		if x.what == what {
			n++
		}
	}
	return n
}

// spread are percentiles.
func spread(list []time.Duration) string {
	if len(list) == 0 {
		return "none"
	}
	slices.Sort(list)
	at := func(p float64) time.Duration { return list[int(p*float64(len(list)-1))].Round(time.Millisecond) }
	return fmt.Sprintf("%d, p50 %v, p90 %v, p99 %v, most %v", len(list), at(.5), at(.9), at(.99), at(1))
}

func percentile(list []time.Duration, p float64) time.Duration {
	if len(list) == 0 {
		return 0
	}
	slices.Sort(list)
	return list[int(p*float64(len(list)-1))]
}

// TestEvidence plants what must not be.
func TestEvidence(t *testing.T) {
	t.Parallel()
	n := func(what string, lease uint64, at time.Duration, step, number uint64) note {
		return note{what: what, job: "1", node: "w1", index: 2, lease: lease, at: clock.Moment(at), step: step, number: number}
	}
	good := []note{
		n(began, 3, 0, 0, 0), n(stepped, 3, 10, 1, 0), n(saved, 3, 11, 1, 1), n(stepped, 3, 20, 2, 0), n(told, 3, 21, 0, 0), n(stepped, 3, 30, 3, 0),
		n(began, 7, 40, 2, 0), n(stepped, 7, 50, 3, 0), n(saved, 7, 51, 3, 3), n(ended, 7, 60, 3, 0),
	}
	for _, tt := range []struct {
		name string
		more note
		want string
	}{
		{"all is well", n(saved, 7, 70, 4, 4), ""},
		{"torn", n(torn, 9, 70, 0, 0), "torn state"},
		{"an acknowledged step is lost", n(began, 9, 70, 2, 0), "begins at step 2, and step 3 was acknowledged"},
		{"a zombie commits", n(saved, 3, 70, 2, 4), "comes before number 4 of lease 3"},
	} {
		bad := strings.Join(judge(append(slices.Clone(good), tt.more)), "\n")
		if (bad == "") != (tt.want == "") || !strings.Contains(bad, tt.want) {
			t.Errorf("%s: found %q, want %q", tt.name, bad, tt.want)
		}
	}
	if got := lost(good); !slices.Equal(got, []time.Duration{10}) {
		t.Errorf("lost %v, want one step of 10ns", got)
	}
}
