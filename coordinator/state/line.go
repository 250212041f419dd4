// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"slices"
)

// Line has the owners that have work of one kind in the queues of one tier, in the fair order. Lines
// and their parts are derived, and must not be written to. Each entry may reorder them.
type Line struct {
	Tier int32
	Kind UseKind

	groups  rankedList[*LineGroup]
	demands []*Demand
}

// Groups in the order in which they go next.
func (l *Line) Groups() []*LineGroup { return l.groups.sorted }

// GroupOf returns the group of an owner; nil: nobody of it is in the line.
func (l *Line) GroupOf(owner *Account) *LineGroup {
	for _, g := range owner.group.lineGroups {
		if g.line == l {
			return g
		}
	}
	return nil
}

// Demands are the different things that its classes ask for, in no particular order.
func (l *Line) Demands() []*Demand { return l.demands }

// LineGroup is a group in a Line, or a user without a group.
type LineGroup struct {
	rank
	line       *Line
	account    *Account
	contenders rankedList[*Contender]
}

// Contenders are its users, in the order in which they go next. There is at least one.
func (g *LineGroup) Contenders() []*Contender { return g.contenders.sorted }

func (g *LineGroup) currentRank() rank {
	kind := g.line.Kind
	return rank{g.account.key(kind, g.account.held[kind]), g.contenders.sorted[0].oldestJob}
}

// Contender is an owner in a Line.
type Contender struct {
	rank
	group   *LineGroup
	account *Account
	classes []*Class
}

// Account of the owner.
func (c *Contender) Account() *Account { return c.account }

// Line that it is in.
func (c *Contender) Line() *Line { return c.group.line }

// Standing is its place in the fair order.
func (c *Contender) Standing() Standing {
	return Standing{account: c.account, kind: c.group.line.Kind, group: c.group.key, user: c.key}
}

// Classes are those of the owner in the line, in no particular order.
func (c *Contender) Classes() []*Class { return c.classes }

// PartOf returns the part of n that its weight entitles it to among all in its line, rounded down.
func (c *Contender) PartOf(n uint64) uint64 {
	g := c.group
	return mulDiv(mulDiv(n, g.key.weight, g.line.groups.weight), c.key.weight, g.contenders.weight)
}

func (c *Contender) currentRank() rank {
	kind, oldest := c.group.line.Kind, c.classes[0].Jobs()[0]
	for _, class := range c.classes[1:] {
		oldest = min(oldest, class.Jobs()[0])
	}
	return rank{c.account.key(kind, c.account.held[kind]), oldest}
}

// Demand is what classes of different owners, priorities and queues have in common: if there is no room for one of
// them, there is none for the others.
type Demand struct {
	// Key has no owner and no priority. Its queue, and that of Place, stands for all with the same tier and pools.
	Key   ClassKey
	Place *Place

	id demandID
	// classes counts those that have it. at is its position in Line.demands.
	classes, at int
}

// rank is what an element of a rankedList was sorted in by. The zero value: it is in no list.
type rank struct {
	key useKey
	// oldestJob decides between equal keys. A priority must not: everybody could ask for the highest.
	oldestJob uint64
}

func (r *rank) listedRank() *rank { return r }

func (r *rank) compare(other *rank) int {
	if c := r.key.compare(other.key); c != 0 {
		return c
	}
	return cmp.Compare(r.oldestJob, other.oldestJob)
}

type ranked interface {
	listedRank() *rank
	currentRank() rank
}

// rankedList is sorted by rank. A slice, not a heap: the scheduler reads it in order far more often than
// an element moves, and moving one among 1,000 copies 8 KB.
type rankedList[T ranked] struct {
	sorted []T
	// weight is the sum over its elements.
	weight uint64
}

func (l *rankedList[T]) find(r *rank) int {
	at, _ := slices.BinarySearchFunc(l.sorted, r, func(e T, r *rank) int { return e.listedRank().compare(r) })
	return at
}

func (l *rankedList[T]) insert(e T) {
	r := e.listedRank()
	*r = e.currentRank()
	l.sorted = slices.Insert(l.sorted, l.find(r), e)
	l.weight += r.key.weight
}

// remove removes the element if it is in the list.
func (l *rankedList[T]) remove(e T) {
	r := e.listedRank()
	if r.oldestJob == 0 {
		return
	}
	at := l.find(r)
	l.sorted = slices.Delete(l.sorted, at, at+1)
	l.weight -= r.key.weight
	*r = rank{}
}

// resort updates the ranks of all elements.
func (l *rankedList[T]) resort() {
	l.weight = 0
	for _, e := range l.sorted {
		*e.listedRank() = e.currentRank()
		l.weight += e.listedRank().key.weight
	}
	slices.SortFunc(l.sorted, func(a, b T) int { return a.listedRank().compare(b.listedRank()) })
}

// isCurrent reports whether the list is not empty, and sorted by the current ranks of its elements.
func (l *rankedList[T]) isCurrent() bool {
	weight := uint64(0)
	for n, e := range l.sorted {
		if *e.listedRank() != e.currentRank() || n > 0 && l.sorted[n-1].listedRank().compare(e.listedRank()) >= 0 {
			return false
		}
		weight += e.listedRank().key.weight
	}
	return len(l.sorted) > 0 && weight == l.weight
}
