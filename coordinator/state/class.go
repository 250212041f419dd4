// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"slices"
)

// ClassKey is what the scheduler looks at instead of tasks: jobs with the same
// key are interchangeable but for their age.
type ClassKey struct {
	Priority int32
	Queue    string
	Shape    Shape
	// Place is that of their jobs, as text.
	Place string
	// MultiNode is set for multi-node jobs, which are granted as a whole: the same for
	// those that are interchangeable but for their age.
	MultiNode string
}

// Class is the jobs of one key that have ready tasks and room under their
// own concurrency, oldest first.
type Class struct {
	Key ClassKey
	// jobs[head:] are the ids, ascending. Jobs mostly leave from the front, which only
	// moves head; deleting from a plain slice would move up to 10^5 ids each time.
	jobs []uint64
	head int
	// Place that Key.Place stands for. Not to be written to.
	Place *Place
}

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
	if i == 0 && c.head > 0 {
		c.head--
		c.jobs[c.head] = id
		return
	}
	c.jobs = slices.Insert(c.jobs, c.head+i, id)
}

func (c *Class) remove(id uint64) {
	i, found := slices.BinarySearch(c.Jobs(), id)
	if !found {
		return
	}
	if i > 0 {
		c.jobs = slices.Delete(c.jobs, c.head+i, c.head+i+1)
		return
	}
	c.head++
	if c.head > 64 && c.head > len(c.jobs)/2 {
		c.jobs = slices.Delete(c.jobs, 0, c.head)
		c.head = 0
	}
}

func (a ClassKey) compare(b ClassKey) int {
	return cmp.Or(
		cmp.Compare(b.Priority, a.Priority),
		cmp.Compare(a.Queue, b.Queue),
		a.Shape.compare(b.Shape),
		cmp.Compare(a.Place, b.Place),
		cmp.Compare(a.MultiNode, b.MultiNode),
	)
}

// Classes with work, by priority, descending.
func (s *State) Classes() []*Class { return s.classes }

// Class is the key of the class that the job is in when it has work.
func (j *Job) Class() ClassKey {
	k := ClassKey{Priority: j.Spec.GetPriority(), Queue: j.Spec.GetQueue(), Shape: j.Shape, Place: j.Place.key}
	if j.multiNode != nil {
		k.MultiNode = j.multiNode.key
	}
	return k
}

// mayBeGranted says that the job has work that may be leased now. The ranks of a
// multi-node job wait for room as one.
func (j *Job) mayBeGranted() bool { return !j.ready.Empty() && j.ConcurrencyLeft() > 0 }

// updateClass adds the job to its class if it has work that may be leased now, and else
// removes it. Call it after any change of ready or slots.
func (s *State) updateClass(j *Job) {
	if j.packing != nil {
		if shape := j.packedShape(); shape != j.Shape {
			s.removeFromClass(j)
			j.Shape = shape
		}
	}
	key := j.Class()
	i, found := slices.BinarySearchFunc(s.classes, key, func(c *Class, k ClassKey) int { return c.Key.compare(k) })
	if j.mayBeGranted() {
		if !found {
			place := j.Place // not a pointer into the job, which would keep all of it
			s.classes = slices.Insert(s.classes, i, &Class{Key: key, Place: &place})
		}
		s.classes[i].insert(j.ID)
		return
	}
	if found {
		s.removeFromClassAt(j, i)
	}
}

// removeFromClass removes the job from its class, if it is in it.
func (s *State) removeFromClass(j *Job) {
	key := j.Class()
	if i, found := slices.BinarySearchFunc(s.classes, key, func(c *Class, k ClassKey) int { return c.Key.compare(k) }); found {
		s.removeFromClassAt(j, i)
	}
}

func (s *State) removeFromClassAt(j *Job, i int) {
	s.classes[i].remove(j.ID)
	if len(s.classes[i].Jobs()) == 0 {
		s.classes = slices.Delete(s.classes, i, i+1)
	}
}
