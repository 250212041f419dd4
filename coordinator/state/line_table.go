// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// lineTable keeps the classes with work in the fair order of their owners. It is derived, and not part of
// a snapshot. Within an entry it only collects changes; finishEntry sorts them in.
type lineTable struct {
	// sorted has the lines that are not empty: by tier, descending, then by kind.
	sorted  []*Line
	demands map[demandID]*Demand
	// resorts counts the times that a whole line was sorted anew.
	resorts uint64

	queues   queueTable
	accounts *accountTable
}

// add puts a new class in line.
func (t *lineTable) add(c *Class) {
	owner, line := t.accounts.of(c.Key.Owner), t.lineFor(&c.Key)
	t.accounts.countClass(owner, line.Kind, 1)
	c.contender = contenderIn(line, owner)
	c.contender.classes = append(c.contender.classes, c)

	id := t.demandIDOf(c)
	if c.demand = t.demands[id]; c.demand == nil {
		c.demand = &Demand{Key: id.key, Place: c.Place, id: id, at: len(line.demands)}
		c.demand.Key.Queue = c.Key.Queue
		t.demands[id], line.demands = c.demand, append(line.demands, c.demand)
	}
	c.demand.classes++
}

// demandID is the same for the classes of one Demand. Of their queues only the tier and the pools count.
type demandID struct {
	key   ClassKey
	tier  int32
	pools string
}

func (t *lineTable) demandIDOf(c *Class) demandID {
	queue := t.queues[c.Key.Queue]
	return demandID{ClassKey{Shape: c.Key.Shape, Place: c.Key.Place, MultiNode: c.Key.MultiNode}, queue.GetTier(), strings.Join(queue.GetPools(), " ")}
}

// remove takes a class out of line.
func (t *lineTable) remove(c *Class) {
	line, at := c.contender.Line(), slices.Index(c.contender.classes, c)
	t.accounts.countClass(c.contender.account, line.Kind, -1)
	c.contender.classes = slices.Delete(c.contender.classes, at, at+1)

	if c.demand.classes--; c.demand.classes == 0 {
		last := len(line.demands) - 1
		line.demands[c.demand.at], line.demands[last].at = line.demands[last], c.demand.at
		line.demands = slices.Delete(line.demands, last, last+1)
		delete(t.demands, c.demand.id)
	}
}

// oldestJobChanged notes that another job is the first of the class.
func (t *lineTable) oldestJobChanged(c *Class) { t.accounts.markChanged(c.contender.account) }

// queueChanged files anew the classes of a queue whose settings have changed, and those whose demand goes by that queue.
func (t *lineTable) queueChanged(name string, classes []*Class) {
	moved := slices.DeleteFunc(slices.Clone(classes), func(c *Class) bool { return c.Key.Queue != name && c.demand.Key.Queue != name })
	for _, c := range moved {
		t.remove(c)
	}
	for _, c := range moved { // only now: their demands must leave the old line first
		t.add(c)
	}
}

func (t *lineTable) lineFor(key *ClassKey) *Line {
	tier, kind := t.queues[key.Queue].GetTier(), key.Shape.UseKind()
	at, found := slices.BinarySearchFunc(t.sorted, tier, func(l *Line, tier int32) int {
		return cmp.Or(cmp.Compare(tier, l.Tier), cmp.Compare(l.Kind, kind))
	})
	if !found {
		t.sorted = slices.Insert(t.sorted, at, &Line{Tier: tier, Kind: kind})
	}
	return t.sorted[at]
}

// contenderIn returns the place of an owner in a line. A new one is not sorted in yet.
func contenderIn(line *Line, owner *Account) *Contender {
	if at := slices.IndexFunc(owner.contenders, func(c *Contender) bool { return c.Line() == line }); at >= 0 {
		return owner.contenders[at]
	}
	c := &Contender{group: line.GroupOf(owner), account: owner}
	if c.group == nil {
		c.group = &LineGroup{line: line, account: owner.group}
		owner.group.lineGroups = append(owner.group.lineGroups, c.group)
	}
	owner.contenders = append(owner.contenders, c)
	return c
}

// finishEntry is the last step of every entry. It brings the accounts to the entry's time, and the lines
// into their order.
func (t *lineTable) finishEntry() {
	allChanged := t.accounts.finishEntry()
	if len(t.accounts.changed) > 0 {
		t.sortIn(t.accounts.changed)
		t.accounts.clearChanged()
	}
	for _, line := range t.sorted {
		if !allChanged[line.Kind] {
			continue
		}
		t.resorts++
		for _, g := range line.Groups() {
			g.contenders.resort()
		}
		line.groups.resort()
	}
}

// sortIn moves the accounts to their places, and removes those that have no work left.
func (t *lineTable) sortIn(changed []*Account) {
	for _, a := range changed {
		a.contenders = slices.DeleteFunc(a.contenders, func(c *Contender) bool {
			if c.group.contenders.remove(c); len(c.classes) == 0 {
				return true
			}
			c.group.contenders.insert(c)
			return false
		})
	}
	for _, a := range changed {
		a.lineGroups = slices.DeleteFunc(a.lineGroups, func(g *LineGroup) bool {
			if g.line.groups.remove(g); len(g.Contenders()) == 0 {
				return true
			}
			g.line.groups.insert(g)
			return false
		})
	}
	t.sorted = slices.DeleteFunc(t.sorted, func(l *Line) bool { return len(l.Groups()) == 0 })
}

// check is the part of CheckInvariants about the order of classes.
func (t *lineTable) check(classes []*Class) error {
	inLine, demands := map[*Class]bool{}, 0
	for _, line := range t.sorted {
		demanded := map[*Demand]int{}
		for _, g := range line.Groups() {
			if !g.contenders.isCurrent() {
				return fmt.Errorf("line of tier %d: the users of %+v are out of order", line.Tier, g.account.owner)
			}
			for _, c := range g.Contenders() {
				for _, class := range c.classes {
					key := &class.Key
					if class.contender != c || key.Owner != c.account.owner || key.Shape.UseKind() != line.Kind || class.demand.id != t.demandIDOf(class) || class.demand.id.tier != line.Tier {
						return fmt.Errorf("class %+v is with %+v in the line of tier %d", *key, c.account.owner, line.Tier)
					}
					inLine[class] = true
					demanded[class.demand]++
				}
			}
		}
		if !line.groups.isCurrent() {
			return fmt.Errorf("line of tier %d: its groups are out of order", line.Tier)
		}
		for at, d := range line.demands {
			if d.at != at || d.classes != demanded[d] || t.demands[d.id] != d || len(demanded) != len(line.demands) {
				return fmt.Errorf("line of tier %d: demand %+v is counted wrongly", line.Tier, d.Key)
			}
		}
		demands += len(line.demands)
	}
	if len(inLine) != len(classes) || demands != len(t.demands) || slices.ContainsFunc(classes, func(c *Class) bool { return !inLine[c] }) {
		return fmt.Errorf("%d of %d classes and %d of %d demands are in line", len(inLine), len(classes), demands, len(t.demands))
	}
	return nil
}
