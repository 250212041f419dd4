// SPDX-License-Identifier: Apache-2.0

package state

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// TaskArena allocates the messages of many tasks together. The zero value is ready.
type TaskArena struct {
	children []volleyv1.Child
	attempts []attemptMemory
}

// attemptMemory is an attempt with what it points to, and the list of a task that has no other.
type attemptMemory struct {
	attempt  volleyv1.Attempt
	exitCode int32
	list     [1]*volleyv1.Attempt
}

// Reset makes the memory of its messages that of later ones. Nobody may refer to them any more.
func (a *TaskArena) Reset() {
	clear(a.children)
	clear(a.attempts)
	a.children, a.attempts = a.children[:0], a.attempts[:0]
}

// nextOf adds an element to a block. A full block is replaced with one for n elements or more; its own stay where they are.
func nextOf[T any](block *[]T, n int) *T {
	if len(*block) == cap(*block) {
		*block = make([]T, 0, max(n, cap(*block)+1))
	}
	*block = (*block)[:len(*block)+1]
	return &(*block)[len(*block)-1]
}
