// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"cmp"
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// contender is an account in a run: an owner, a group, or an owner without a group.
type contender struct {
	account
	position int
	// key is as of the last sort; the smaller goes first.
	key float64
	// members are those of a group that have waiting work, in the fair order. An owner without a group is
	// its own member.
	members []*contender
	// work is that of an owner, in its order.
	work []*work
}

func compareContenders(a, b *contender) int {
	if a.key != b.key {
		return cmp.Compare(a.key, b.key)
	}
	return a.position - b.position
}

func (c *contender) updateKey(lookAhead float64) { c.key = (c.used + c.held*lookAhead) / c.weight }

// line is the fair order of a run.
type line struct {
	contenders []contender
	// groups have waiting work, and are in the fair order.
	groups []*contender
	// decayedAt is the time up to which use is counted, in seconds.
	decayedAt, halfLife float64
	// lookAhead is state.LookAhead in seconds.
	lookAhead float64
}

// reset empties the line, and sets the accounts to those of the model.
func (l *line) reset(m *Model) {
	if l.contenders == nil {
		l.contenders = make([]contender, len(m.accounts))
	}
	l.groups, l.decayedAt, l.halfLife = l.groups[:0], 0, m.halfLife
	l.lookAhead = float64(state.LookAhead(int64(m.halfLife*1e3))) / 1e3
	for i, a := range m.accounts {
		c := &l.contenders[i]
		*c = contender{account: a, position: i, members: c.members[:0], work: c.work[:0]}
		c.updateKey(l.lookAhead)
	}
}

func insertContender(list []*contender, c *contender) []*contender {
	at, _ := slices.BinarySearchFunc(list, c, compareContenders)
	return slices.Insert(list, at, c)
}

func removeContender(list []*contender, c *contender) []*contender {
	at, _ := slices.BinarySearchFunc(list, c, compareContenders)
	return slices.Delete(list, at, at+1)
}

// update takes an owner out of the line, has it changed, and puts it where it then belongs.
func (l *line) update(owner int, change func(user, group *contender)) {
	user := &l.contenders[owner]
	group := &l.contenders[user.group]
	if len(group.members) > 0 {
		l.groups = removeContender(l.groups, group)
	}
	if len(user.work) > 0 {
		group.members = removeContender(group.members, user)
	}
	change(user, group)
	user.updateKey(l.lookAhead)
	group.updateKey(l.lookAhead)
	if len(user.work) > 0 {
		group.members = insertContender(group.members, user)
	}
	if len(group.members) > 0 {
		l.groups = insertContender(l.groups, group)
	}
}

// add puts work in line.
func (l *line) add(w *work) {
	l.update(w.owner, func(user, _ *contender) {
		at, _ := slices.BinarySearchFunc(user.work, w, func(a, b *work) int {
			return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(a.job, b.job))
		})
		user.work = slices.Insert(user.work, at, w)
	})
}

// hold adds to what the owner of the work holds. Work with no task left leaves the line.
func (l *line) hold(w *work, amount float64) {
	l.update(w.owner, func(user, group *contender) {
		if user.held += amount; group != user {
			group.held += amount
		}
		if at := slices.Index(user.work, w); at >= 0 && w.waiting <= 0 {
			user.work = slices.Delete(user.work, at, at+1)
		}
	})
}

// decay counts use up to now, if enough time has passed to change the order. It returns its steps.
func (l *line) decay(now float64) (steps int) {
	if now-l.decayedAt < max(l.halfLife/64, now/16) {
		return 0
	}
	kept := math.Exp2((l.decayedAt - now) / l.halfLife)
	for i := range l.contenders {
		c := &l.contenders[i]
		c.used = c.used*kept + c.held*(1-kept)*l.halfLife/math.Ln2
		c.updateKey(l.lookAhead)
	}
	for _, g := range l.groups {
		slices.SortFunc(g.members, compareContenders)
	}
	slices.SortFunc(l.groups, compareContenders)
	l.decayedAt = now
	return len(l.contenders)
}

// inOrder yields the work of a tier in the order in which it is offered room.
func (l *line) inOrder(tier int32, yield func(*work) bool) bool {
	for _, g := range l.groups {
		for _, user := range g.members {
			for _, w := range user.work {
				if w.tier == tier && !yield(w) {
					return false
				}
			}
		}
	}
	return true
}
