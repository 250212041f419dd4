// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxUsers is how many pairs of user and job are counted separately per day.
	// Further jobs of a user are counted together.
	maxUsers = 1000
	// maxReasonBytes bounds the reason of a refusal, which any program may send.
	maxReasonBytes = 300
	// tallyWriteInterval is how often the tally is journaled while a limit is in
	// use.
	tallyWriteInterval = 10 * time.Second
)

// tally is today's use of a limit by user and job. It is only shown to users
// and decides nothing.
type tally struct {
	day     int64 // its beginning in UTC, in Unix milliseconds
	byKey   map[usageKey]*usage
	totals  *journalv1.LimitTotals // of all days
	changed bool
	written clock.Moment
}

type usageKey struct {
	user string
	job  uint64
}

// usage is what one job of a user has used today.
type usage struct {
	permits uint64
	costs   []*volleyv1.Cost // by dimension, except requests
	changed bool             // since it was written
}

// dayOf is the beginning of the day in UTC.
func dayOf(unix int64) int64 {
	const day = int64(24 * time.Hour / time.Millisecond)
	return unix - (unix%day+day)%day
}

// rollOver starts a new tally when the day has changed.
func (t *tally) rollOver(unix int64) {
	if d := dayOf(unix); d > t.day || t.byKey == nil { // a clock that was set back changes nothing
		*t = tally{day: d, byKey: map[usageKey]*usage{}, totals: t.totals, changed: t.changed, written: t.written}
	}
}

func (t *tally) usageOf(p usageKey) *usage {
	u := t.byKey[p]
	if u == nil && len(t.byKey) >= maxUsers {
		p.job = 0
		u = t.byKey[p]
	}
	if u == nil {
		u = &usage{}
		t.byKey[p] = u
	}
	return u
}

func (t *tally) markChanged(u *usage) { u.changed, t.changed = true, true }

// countSignal counts refusals and late uses.
func (t *tally) countSignal(unix int64, s *volleyv1.LimitSignal) {
	t.changed = true
	t.totals.Late += uint64(s.GetLate())
	if s.GetRefusals() > 0 {
		t.totals.Refusals += uint64(s.GetRefusals())
		t.totals.RefusedAtMs = unix
		t.totals.LastRefusal = &volleyv1.UpstreamRefusal{Reason: text.Clip(s.GetReason(), maxReasonBytes), Job: s.GetJob(), Backoff: s.GetHoldMs() <= 0}
	}
}

// add adds an amount. A negative one corrects an earlier estimate.
func (u *usage) add(dimension string, amount int64) {
	i := slices.IndexFunc(u.costs, func(c *volleyv1.Cost) bool { return c.GetDimension() == dimension })
	if i < 0 {
		u.costs = append(u.costs, &volleyv1.Cost{Dimension: dimension})
		i = len(u.costs) - 1
	}
	if c := u.costs[i]; amount < 0 {
		c.Amount -= min(c.Amount, uint64(-amount))
	} else {
		c.Amount += uint64(amount)
	}
}

// toProto returns a copy that the caller owns.
func (u *usage) toProto(p usageKey) *volleyv1.LimitUsage {
	m := &volleyv1.LimitUsage{User: p.user, Job: p.job, Permits: u.permits}
	for _, c := range u.costs {
		m.Costs = append(m.Costs, &volleyv1.Cost{Dimension: c.GetDimension(), Amount: c.GetAmount()})
	}
	return m
}

// list returns the usage, largest first by the first dimension other than
// requests.
func (t *tally) list(changedOnly bool) []*volleyv1.LimitUsage {
	var list []*volleyv1.LimitUsage
	for p, u := range t.byKey {
		if u.changed || !changedOnly {
			list = append(list, u.toProto(p))
		}
	}
	first := func(u *volleyv1.LimitUsage) uint64 {
		if len(u.GetCosts()) == 0 {
			return 0
		}
		return u.GetCosts()[0].GetAmount()
	}
	slices.SortFunc(list, func(x, y *volleyv1.LimitUsage) int {
		return cmp.Or(cmp.Compare(first(y), first(x)), cmp.Compare(y.GetPermits(), x.GetPermits()), cmp.Compare(x.GetUser(), y.GetUser()), cmp.Compare(x.GetJob(), y.GetJob()))
	})
	return list
}

// takeChanges returns what has changed since the last call, for the journal; nil if nothing
// has.
func (t *tally) takeChanges(limit string, now clock.Moment) *journalv1.LimitTally {
	if !t.changed {
		return nil
	}
	m := &journalv1.LimitTally{Limit: limit, Day: t.day, Usage: t.list(true), Totals: proto.CloneOf(t.totals)}
	for _, u := range t.byKey {
		u.changed = false
	}
	t.changed, t.written = false, now
	return m
}

// markUnwritten marks the result of takeChanges as changed again, after writing it has
// failed.
func (t *tally) markUnwritten(m *journalv1.LimitTally) {
	t.changed = true
	if t.day != m.GetDay() {
		return
	}
	for _, u := range m.GetUsage() {
		t.markChanged(t.usageOf(usageKey{u.GetUser(), u.GetJob()}))
	}
}

func (t *tally) restore(m *journalv1.LimitTally) {
	if m == nil {
		return
	}
	*t = tally{day: m.GetDay(), byKey: make(map[usageKey]*usage, len(m.GetUsage())), totals: cmp.Or(proto.CloneOf(m.GetTotals()), t.totals)}
	for _, u := range m.GetUsage() {
		n := &usage{permits: u.GetPermits()}
		for _, c := range u.GetCosts() {
			n.add(c.GetDimension(), int64(min(c.GetAmount(), 1<<62)))
		}
		t.byKey[usageKey{u.GetUser(), u.GetJob()}] = n
	}
}
