// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// ClassKey is what the scheduler looks at instead of tasks: jobs with the same
// key are interchangeable but for their age.
type ClassKey struct {
	Owner    Owner
	Priority int32
	Queue    string
	Shape    Shape
	// Place is the key of the jobs' Place.
	Place string
	// MultiNode is multiNodeKey for multi-node jobs, which are granted as a whole; empty for
	// others.
	MultiNode string
}

// SameDemand reports whether two classes differ at most in owner and priority.
func (a ClassKey) SameDemand(b ClassKey) bool {
	a.Owner, a.Priority = b.Owner, b.Priority
	return a == b
}

// InAnyQueue returns the key without its queue and place, which is what jobs in one SlotQueue have in common.
func (a ClassKey) InAnyQueue() ClassKey {
	a.Queue, a.Place = "", ""
	return a
}

func (a ClassKey) compare(b ClassKey) int {
	if a.Priority != b.Priority || a.Owner != b.Owner { // most comparisons end here
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), a.Owner.Compare(b.Owner))
	}
	return cmp.Or(
		cmp.Compare(a.Queue, b.Queue),
		a.Shape.compare(b.Shape),
		cmp.Compare(a.Place, b.Place),
		cmp.Compare(a.MultiNode, b.MultiNode),
	)
}

// Class is the jobs of one key that have ready tasks and room under their
// own concurrency, oldest first.
type Class struct {
	Key ClassKey
	// jobs[head:] are the ids, ascending. Jobs mostly leave and come back near the front, which
	// moves head and the few before them; a plain slice would move up to 10^6 ids each time.
	jobs []uint64
	head int
	// Place that Key.Place stands for. Not to be written to.
	Place *Place

	contender *Contender
	demand    *Demand
	// usedUp is the cache of QuotaTable.NoteUsedUp.
	usedUp usedUpQuota
}

// Contender is the place of its owner in the line that it is in.
func (c *Class) Contender() *Contender { return c.contender }

// Demand is what it has in common with classes of other owners.
func (c *Class) Demand() *Demand { return c.demand }

// Tier of its queue.
func (c *Class) Tier() int32 { return c.contender.Line().Tier }

// Jobs of the class, oldest first.
func (c *Class) Jobs() []uint64 { return c.jobs[c.head:] }

func (c *Class) insert(id uint64) {
	if n := len(c.jobs); n == c.head || c.jobs[n-1] < id {
		c.jobs = append(c.jobs, id)
		return
	}
	i, found := slices.BinarySearch(c.Jobs(), id)
	if found {
		return
	}
	if c.head > 0 && i <= len(c.Jobs())/2 {
		c.head--
		copy(c.Jobs(), c.Jobs()[1:i+1])
		c.Jobs()[i] = id
		return
	}
	c.jobs = slices.Insert(c.jobs, c.head+i, id)
}

func (c *Class) remove(id uint64) {
	i, found := slices.BinarySearch(c.Jobs(), id)
	if !found {
		return
	}
	if i > len(c.Jobs())/2 {
		c.jobs = slices.Delete(c.jobs, c.head+i, c.head+i+1)
		return
	}
	copy(c.Jobs()[1:], c.Jobs()[:i])
	c.head++
	if c.head > 64 && c.head > len(c.jobs)/2 {
		c.jobs = slices.Delete(c.jobs, 0, c.head)
		c.head = 0
	}
}

// classList has the classes with work. It is derived from the jobs, and not part of a snapshot.
type classList struct {
	sorted []*Class // by ClassKey.compare
	lines  *lineTable
}

func (cl *classList) find(key ClassKey) (i int, found bool) {
	return slices.BinarySearchFunc(cl.sorted, key, func(c *Class, k ClassKey) int { return c.Key.compare(k) })
}

// update adds the job to its class if it has work that may be leased now, and else
// removes it. Call it after any change of ready or slots.
func (cl *classList) update(j *Job) {
	if j.packing != nil {
		if shape := j.packedShape(); shape != j.Shape {
			cl.remove(j)
			j.Shape = shape
		}
	}
	cl.lines.accounts.countWaiting(j)
	if !j.mayBeGranted() {
		cl.remove(j)
	} else if j.class == nil {
		cl.add(j)
	}
}

// add adds the job to its class, which it makes if there is none.
func (cl *classList) add(j *Job) {
	key := j.Class()
	i, found := cl.find(key)
	if !found {
		place := j.Place // not a pointer into the job, which would keep all of it
		cl.sorted = slices.Insert(cl.sorted, i, &Class{Key: key, Place: &place})
		cl.lines.add(cl.sorted[i])
	} else if j.ID < cl.sorted[i].Jobs()[0] {
		cl.lines.oldestJobChanged(cl.sorted[i])
	}
	j.class = cl.sorted[i]
	j.class.insert(j.ID)
}

// remove removes the job from its class, if it is in it.
func (cl *classList) remove(j *Job) {
	c := j.class
	if c == nil {
		return
	}
	if j.class = nil; c.Jobs()[0] == j.ID {
		cl.lines.oldestJobChanged(c)
	}
	if c.remove(j.ID); len(c.Jobs()) == 0 {
		cl.lines.remove(c)
		i, _ := cl.find(c.Key)
		cl.sorted = slices.Delete(cl.sorted, i, i+1)
	}
}

func (cl *classList) check(jobs map[uint64]*Job) error {
	filed := map[uint64]*Class{}
	for n, c := range cl.sorted {
		if n > 0 && cl.sorted[n-1].Key.compare(c.Key) >= 0 {
			return fmt.Errorf("classes are out of order at %d", n)
		}
		if !slices.IsSorted(c.Jobs()) || len(c.Jobs()) == 0 {
			return fmt.Errorf("class %d: jobs %v", n, c.Jobs())
		}
		if c.Place.key != c.Key.Place {
			return fmt.Errorf("class %d: place %q, its key says %q", n, c.Place.key, c.Key.Place)
		}
		for _, id := range c.Jobs() {
			filed[id] = c
		}
	}
	for id, j := range jobs {
		if want := j.mayBeGranted(); (filed[id] != nil) != want {
			return fmt.Errorf("job %d: filed is %v, should be %v", id, !want, want)
		}
		if j.class != filed[id] || j.class != nil && j.class.Key != j.Class() {
			return fmt.Errorf("job %d does not know its class, or is in a wrong one", id)
		}
		if j.packing != nil && j.Shape != j.packedShape() {
			return fmt.Errorf("job %d: filed as %+v, its tasks need %+v", id, j.Shape, j.packedShape())
		}
		delete(filed, id)
	}
	if len(filed) > 0 {
		return fmt.Errorf("classes list jobs that do not exist: %v", slices.Sorted(maps.Keys(filed)))
	}
	return cl.lines.check(cl.sorted)
}
