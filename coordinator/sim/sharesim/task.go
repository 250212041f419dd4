// SPDX-License-Identifier: Apache-2.0

package sharesim

import "time"

// task is an attempt that runs.
type task struct {
	lease *lease
	index uint64
	// savedAt is the time of its last checkpoint, or of its start.
	startedAt, savedAt, endsAt time.Duration
	// due is when it next saves or ends.
	due time.Duration
	// position is its place in the taskQueue.
	position int
}

// checkpoint is the newest that a task has saved.
type checkpoint struct {
	number uint64
	// done is how much of the task's work it contains.
	done time.Duration
}

// taskQueue is a heap of tasks by the time at which they are due.
type taskQueue []*task

func (q taskQueue) Len() int { return len(q) }

func (q taskQueue) Less(i, j int) bool { return q[i].due < q[j].due }

func (q taskQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].position, q[j].position = i, j
}

func (q *taskQueue) Push(x any) {
	t := x.(*task)
	t.position = len(*q)
	*q = append(*q, t)
}

func (q *taskQueue) Pop() any {
	t := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return t
}
