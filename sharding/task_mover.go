// SPDX-License-Identifier: Apache-2.0

package sharding

// TaskMover finds the tasks of one space in another with the same parameters.
type TaskMover struct {
	// after has by task of the first space those of the second with its point.
	after [][]uint64
	added *Set
}

// NewTaskMover reads all points of both spaces.
func NewTaskMover(from, to *Space) *TaskMover {
	m := &TaskMover{added: NewSet(Run{Count: to.Len()})}
	tasksByPoint := map[ID][]uint64{}
	for task, point := range to.Points(0) {
		id := ParamsIdentity(point)
		tasksByPoint[id] = append(tasksByPoint[id], task)
	}
	for _, point := range from.Points(0) {
		tasks := tasksByPoint[ParamsIdentity(point)]
		m.after = append(m.after, tasks)
		for _, task := range tasks {
			m.added.Remove(task)
		}
	}
	return m
}

// Move returns the tasks of the second space that have the points of the given ones. With withAdded it includes those
// whose points the first space lacks.
func (m *TaskMover) Move(tasks *Set, withAdded bool) *Set {
	moved := new(Set)
	if withAdded {
		moved.Union(m.added)
	}
	for task := range tasks.All() {
		if task >= uint64(len(m.after)) {
			break
		}
		for _, after := range m.after[task] {
			moved.Add(after)
		}
	}
	return moved
}
