// SPDX-License-Identifier: Apache-2.0

package sharding

import "slices"

// TaskMover finds in another space with the same parameters the tasks that name a path, given those that name it in
// the first. It does not know how the path is made of the parameters, and errs towards more tasks.
type TaskMover struct {
	size uint64
	// params are sorted by their number of values, so that a parameter whose values all differ explains a set last.
	params []movedParameter
}

// movedParameter has the tasks of one parameter's values.
type movedParameter struct {
	// valueOf is by task of the first space, and before and after by value.
	valueOf       []Value
	before, after map[Value]*Set
	// unknown are the tasks of the second space with a value that the first lacks.
	unknown *Set
}

// NewTaskMover reads all points of both spaces.
func NewTaskMover(from, to *Space) *TaskMover {
	m := &TaskMover{size: to.Len()}
	add := func(tasks map[Value]*Set, v Value, task uint64) {
		if tasks[v] == nil {
			tasks[v] = new(Set)
		}
		tasks[v].Add(task)
	}
	for _, name := range from.names.list {
		p := movedParameter{before: map[Value]*Set{}, after: map[Value]*Set{}, unknown: new(Set)}
		for task, point := range from.Points(0) {
			v, _ := point.Get(name)
			p.valueOf = append(p.valueOf, v)
			add(p.before, v, task)
		}
		for task, point := range to.Points(0) {
			v, _ := point.Get(name)
			add(p.after, v, task)
			if p.before[v] == nil {
				p.unknown.Add(task)
			}
		}
		m.params = append(m.params, p)
	}
	slices.SortStableFunc(m.params, func(a, b movedParameter) int { return len(a.before) - len(b.before) })
	return m
}

// Move returns the tasks that have the values by which one parameter tells the given tasks from the others, or a value
// that is new. Without such a parameter it returns all tasks.
func (m *TaskMover) Move(tasks *Set) *Set {
	for _, p := range m.params {
		if moved, ok := p.move(tasks); ok {
			return moved
		}
	}
	return NewSet(Run{Count: m.size})
}

func (p movedParameter) move(tasks *Set) (moved *Set, isExplained bool) {
	moved = p.unknown.Clone()
	withValues := uint64(0)
	isSeen := map[Value]bool{}
	for task := range tasks.All() {
		if task >= uint64(len(p.valueOf)) {
			return nil, false
		}
		v := p.valueOf[task]
		if isSeen[v] {
			continue
		}
		isSeen[v] = true
		withValues += p.before[v].Len()
		if p.after[v] != nil {
			moved.Union(p.after[v])
		}
	}
	return moved, withValues == tasks.Len()
}
