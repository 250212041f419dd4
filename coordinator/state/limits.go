// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/startrate"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Requests is the dimension of which every permit costs 1.
const Requests = "requests"

// maxLimitName is the longest name, in bytes.
const maxLimitName = 63

// Limits has the cluster-wide limits: their settings, and what was used under them.
type Limits struct {
	// byName has the limits as a snapshot writes them. They are replaced, never written to.
	byName map[string]*journalv1.SnapshotLimit
	// jobs counts the jobs that have not ended, by the limits that they name. A limit may
	// have been deleted since.
	jobs map[string]int
}

// Limit is a cluster-wide rate or concurrency limit. What it points to must not be written to; a
// change replaces it.
type Limit struct {
	Limit *volleyv1.Limit
	// Ledger is the latest reservation; nil: nothing was used yet.
	Ledger *journalv1.LimitLedger
	// Tally is the use by user and job on the last day with any use; nil: there was none.
	Tally *journalv1.LimitTally
	// Jobs is the number of jobs that name the limit and have not ended.
	Jobs int
}

func newLimits() Limits {
	return Limits{byName: map[string]*journalv1.SnapshotLimit{}, jobs: map[string]int{}}
}

// Get returns a limit by name; nil if there is none.
func (l *Limits) Get(name string) *Limit {
	m := l.byName[name]
	if m == nil {
		return nil
	}
	return &Limit{Limit: m.GetLimit(), Ledger: m.GetLedger(), Tally: m.GetTally(), Jobs: l.jobs[name]}
}

// All limits that users have made, by name.
func (l *Limits) All() []*Limit {
	return l.listWhere(func(name string) bool { return !startrate.IsLimitName(name) })
}

// ListEnforced adds to All the own limits of the jobs that have not ended.
func (l *Limits) ListEnforced() []*Limit {
	return l.listWhere(func(name string) bool { return !startrate.IsLimitName(name) || l.jobs[name] > 0 })
}

func (l *Limits) listWhere(isWanted func(name string) bool) (list []*Limit) {
	for name := range l.byName {
		if isWanted(name) {
			list = append(list, l.Get(name))
		}
	}
	slices.SortFunc(list, func(a, b *Limit) int { return strings.Compare(a.Limit.GetName(), b.Limit.GetName()) })
	return list
}

// put creates a limit or changes its settings. What was used before a change still counts.
func (l *Limits) put(op *journalv1.LimitPut, emit func(Effect)) (Result, error) {
	limit := op.GetLimit()
	if err := checkLimit(limit); err != nil {
		return Result{}, err
	}
	name := limit.GetName()
	old := l.byName[name]
	switch {
	case op.GetCreate() && old != nil:
		return Result{}, fmt.Errorf("limit %q: %w: change it with 'volley limit set %s'", name, ErrExists, name)
	case op.GetChange() && old == nil:
		return Result{}, fmt.Errorf("limit %q: %w", name, ErrNotFound)
	case old != nil && proto.Equal(old.GetLimit(), limit):
		return Result{Existed: true}, nil
	case old != nil && old.GetLimit().GetKeyed() != limit.GetKeyed():
		// What was used is known either for each key or for all together.
		return Result{}, fmt.Errorf("limit %q: %w: whether its rates are per key cannot be changed: delete it and create it again", name, ErrConflict)
	case old != nil && old.GetLimit().GetNonReplenishable() != limit.GetNonReplenishable():
		return Result{}, fmt.Errorf("limit %q: %w: whether its slots are used up cannot be changed: delete it and create it again", name, ErrConflict)
	}
	limit = proto.CloneOf(limit)
	l.byName[name] = &journalv1.SnapshotLimit{Limit: limit, Ledger: old.GetLedger(), Tally: old.GetTally()}
	emit(LimitEffect{Name: name, Limit: limit})
	return Result{}, nil
}

// delete removes a limit. jobs are all that the state has, oldest first.
func (l *Limits) delete(op *journalv1.LimitDelete, jobs iter.Seq[*Job], emit func(Effect)) error {
	name := op.GetName()
	if l.byName[name] == nil {
		return fmt.Errorf("limit %q: %w", name, ErrNotFound)
	}
	if l.jobs[name] > 0 && !op.GetForce() {
		return fmt.Errorf("limit %q: %w: it is used by unfinished jobs (%s): wait for them, cancel them, or force the deletion, which fails the tasks that wait for it",
			name, ErrConflict, l.jobsText(name, jobs))
	}
	delete(l.byName, name)
	emit(LimitEffect{Name: name})
	return nil
}

// jobsText lists the first jobs that have not ended and name the limit, and says how many more there are.
func (l *Limits) jobsText(name string, jobs iter.Seq[*Job]) string {
	const most = 5
	var ids []string
	for j := range jobs {
		if !j.terminal && slices.ContainsFunc(j.Spec.GetLimits(), func(u *volleyv1.LimitUse) bool { return u.GetName() == name }) {
			if ids = append(ids, j.IDString()); len(ids) == most {
				break
			}
		}
	}
	text := strings.Join(ids, ", ")
	if more := l.jobs[name] - len(ids); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// reserve replaces ledgers and adds to tallies. Those of limits that were deleted meanwhile
// are skipped, so that they do not hold up the others of the entry.
func (l *Limits) reserve(op *journalv1.LimitReserve) (Result, error) {
	for _, ledger := range op.GetLedgers() {
		if err := checkLedger(ledger); err != nil {
			return Result{}, err
		}
	}
	changed := false
	for _, ledger := range op.GetLedgers() {
		if old := l.byName[ledger.GetLimit()]; old != nil {
			l.byName[ledger.GetLimit()] = &journalv1.SnapshotLimit{Limit: old.GetLimit(), Ledger: proto.CloneOf(ledger), Tally: old.GetTally()}
			changed = true
		}
	}
	for _, t := range op.GetTallies() {
		if old := l.byName[t.GetLimit()]; old != nil && !startrate.IsLimitName(t.GetLimit()) {
			l.byName[t.GetLimit()] = &journalv1.SnapshotLimit{Limit: old.GetLimit(), Ledger: old.GetLedger(), Tally: mergeTally(old.GetTally(), t)}
			changed = true
		}
	}
	return Result{Existed: !changed}, nil
}

// mergeTally merges two tallies of one day, or returns that of the later day. A user's newer count
// replaces the older one. Neither argument is written to.
func mergeTally(old, t *journalv1.LimitTally) *journalv1.LimitTally {
	if old == nil || old.GetDay() < t.GetDay() {
		return proto.CloneOf(t)
	}
	if old.GetDay() > t.GetDay() {
		return old
	}
	type party struct {
		user string
		job  uint64
	}
	usage := make([]*volleyv1.LimitUsage, 0, len(old.GetUsage())+len(t.GetUsage()))
	at := make(map[party]int, cap(usage))
	for _, u := range slices.Concat(old.GetUsage(), t.GetUsage()) {
		k := party{u.GetUser(), u.GetJob()}
		if i, there := at[k]; there {
			usage[i] = u
			continue
		}
		at[k] = len(usage)
		usage = append(usage, u)
	}
	return &journalv1.LimitTally{Limit: t.GetLimit(), Day: t.GetDay(), Usage: usage, Totals: t.GetTotals()}
}

// countJob adds n to the number of jobs that have not ended, for each limit that the job
// uses. That begins or ends the enforcement of its own limit.
func (l *Limits) countJob(j *Job, n int, emit func(Effect)) {
	for _, u := range startrate.ListUses(j.ID, j.Spec) {
		if l.jobs[u.GetName()] += n; l.jobs[u.GetName()] == 0 {
			delete(l.jobs, u.GetName())
		}
	}
	rate := j.Spec.GetStartRate()
	if rate == nil {
		return
	}
	effect := LimitEffect{Name: startrate.LimitName(j.ID)}
	if n > 0 {
		effect.Limit = &volleyv1.Limit{Name: effect.Name, Rates: []*volleyv1.Rate{startrate.ToRate(rate)}}
		l.byName[effect.Name] = &journalv1.SnapshotLimit{Limit: effect.Limit, Ledger: l.byName[effect.Name].GetLedger()}
	}
	emit(effect)
}

// forgetJob removes the own limit of a purged job, if it has one.
func (l *Limits) forgetJob(id uint64) { delete(l.byName, startrate.LimitName(id)) }

// checkUses refuses a job that could never get a permit.
func (l *Limits) checkUses(uses []*volleyv1.LimitUse) error {
	for i, u := range uses {
		limit := l.byName[u.GetName()].GetLimit()
		if limit == nil {
			return fmt.Errorf("limits[%d]: %w: %w", i, ErrInvalid, UnknownLimitError(u.GetName()))
		}
		switch {
		case limit.GetKeyed() && u.GetKey() == "":
			return fmt.Errorf("limits[%d]: %w: limit %q is per key, and the job names no key: write {name: %s, key: example.com}", i, ErrInvalid, u.GetName(), u.GetName())
		case !limit.GetKeyed() && u.GetKey() != "":
			return fmt.Errorf("limits[%d]: %w: limit %q has no keys: leave %q out, or make a limit with --per-key", i, ErrInvalid, u.GetName(), u.GetKey())
		case u.GetQuantity() > 1 && limit.GetConcurrency() == 0 && !limit.GetZeroConcurrency():
			return fmt.Errorf("limits[%d]: %w: each task holds %d slots, and limit %q has none: give it a concurrency, or leave the number out", i, ErrInvalid, u.GetQuantity(), u.GetName())
		}
		for _, c := range u.GetCosts() {
			if err := checkCost(limit, c); err != nil {
				return fmt.Errorf("limits[%d]: %w", i, err)
			}
		}
	}
	return nil
}

func checkCost(l *volleyv1.Limit, c *volleyv1.Cost) error {
	counted := false
	for _, r := range l.GetRates() {
		if r.GetDimension() != c.GetDimension() {
			continue
		}
		if counted = true; c.GetAmount() > r.GetAmount() {
			return fmt.Errorf("%w: each task costs %d %s, and limit %q allows %d in %s: it would never start",
				ErrInvalid, c.GetAmount(), c.GetDimension(), l.GetName(), r.GetAmount(), windowText(r))
		}
	}
	if !counted {
		return fmt.Errorf("%w: limit %q does not count %s: give it a rate of them, or leave the cost out", ErrInvalid, l.GetName(), c.GetDimension())
	}
	return nil
}

// checkStartRate refuses a rate from which no permit could be computed. nil is no rate.
func checkStartRate(r *volleyv1.StartRate) error {
	if r != nil && (r.GetStarts() == 0 || r.GetWindowMs() <= 0) {
		return fmt.Errorf("rate: %w: %d starts in %d ms", ErrInvalid, r.GetStarts(), r.GetWindowMs())
	}
	return nil
}

// checkLimit refuses settings from which no permit could be computed. The API has stricter rules
// for users.
func checkLimit(l *volleyv1.Limit) error {
	if n := len(l.GetName()); n == 0 || n > maxLimitName {
		return fmt.Errorf("limit: %w: a name of %d characters, it must have 1 to %d", ErrInvalid, n, maxLimitName)
	}
	for i, r := range l.GetRates() {
		calendar := r.GetCalendar() != volleyv1.Calendar_CALENDAR_UNSPECIFIED
		if ms := r.GetWindowMs(); r.GetAmount() == 0 || !calendar && ms <= 0 || calendar && ms != 0 {
			return fmt.Errorf("limit %q: %w: rates[%d] is %d in %s", l.GetName(), ErrInvalid, i, r.GetAmount(), windowText(r))
		}
	}
	return nil
}

func checkLedger(l *journalv1.LimitLedger) error {
	for i, r := range l.GetRates() {
		if len(r.GetAt()) != len(r.GetAmount()) {
			return fmt.Errorf("ledger of limit %q: %w: rates[%d] has %d times and %d amounts", l.GetLimit(), ErrInvalid, i, len(r.GetAt()), len(r.GetAmount()))
		}
	}
	return nil
}

func windowText(r *volleyv1.Rate) string {
	ms := r.GetWindowMs()
	switch {
	case ms == 0 && r.GetCalendar() == volleyv1.Calendar_CALENDAR_DAY:
		return "a day"
	case ms == 0 && r.GetCalendar() == volleyv1.Calendar_CALENDAR_MONTH:
		return "a month"
	case ms%1000 == 0:
		return fmt.Sprintf("%d s", ms/1000)
	}
	return fmt.Sprintf("%d ms", ms)
}

// snapshot lists the limits by name.
func (l *Limits) snapshot() []*journalv1.SnapshotLimit {
	list := make([]*journalv1.SnapshotLimit, 0, len(l.byName))
	for _, name := range slices.Sorted(maps.Keys(l.byName)) {
		list = append(list, l.byName[name])
	}
	return list
}

// restore adds a limit of a snapshot.
func (l *Limits) restore(m *journalv1.SnapshotLimit) error {
	name := m.GetLimit().GetName()
	if l.byName[name] != nil && !startrate.IsLimitName(name) { // a restored job has made its own, without the ledger
		return fmt.Errorf("limit %q is there twice", name)
	}
	if err := checkLimit(m.GetLimit()); err != nil {
		return err
	}
	l.byName[name] = m
	return nil
}

// check is the part of CheckInvariants about limits.
func (l *Limits) check(jobs map[uint64]*Job) error {
	named := map[string]int{}
	for _, j := range jobs {
		if !j.terminal {
			for _, u := range startrate.ListUses(j.ID, j.Spec) {
				named[u.GetName()]++
			}
		}
	}
	if !maps.Equal(named, l.jobs) {
		return fmt.Errorf("limits are named by %v, counted as %v", named, l.jobs)
	}
	for name, m := range l.byName {
		if m.GetLimit().GetName() != name || m.GetLedger() != nil && m.GetLedger().GetLimit() != name {
			return fmt.Errorf("limit %q is %q with a ledger of %q", name, m.GetLimit().GetName(), m.GetLedger().GetLimit())
		}
		if err := checkLedger(m.GetLedger()); err != nil {
			return err
		}
	}
	return nil
}

// UnknownLimitError is the name of a limit that a job uses, and that does not exist.
type UnknownLimitError string

func (name UnknownLimitError) Error() string {
	return fmt.Sprintf("there is no limit %q: make it with 'volley limit create %[1]s', or correct the name", string(name))
}
