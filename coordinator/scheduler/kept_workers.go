// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// maxKeptPerKind is for how many owners in line a worker is kept, among those that wait for CPUs and among
// those that wait for GPUs. One is too few: it would always go to tasks that need a whole node, and tasks of
// two CPUs would starve behind those of one.
const maxKeptPerKind = 2

// keptWorker is reserved for a class of ordinary jobs that found no room.
type keptWorker struct {
	num uint32
	key state.ClassKey
	// closed: the class has found no room in this Plan too, so the classes that follow get only
	// spareTasks. Those before it may use all: they would otherwise wait beside an idle node.
	closed bool
}

// keptWorkers has each worker at most once. A class has several only if they are quickWorkers.
type keptWorkers []keptWorker

// has reports whether the worker is kept for any class.
func (k keptWorkers) has(num uint32) bool {
	for i := range k {
		if k[i].num == num {
			return true
		}
	}
	return false
}

// isClosed reports whether the worker is kept for a class that has had its turn.
func (k keptWorkers) isClosed(num uint32) bool {
	for i := range k {
		if k[i].num == num {
			return k[i].closed
		}
	}
	return false
}

// isClosedForAnother is isClosed, unless the worker is kept for this very class, as a quick worker may be before its turn.
func (k keptWorkers) isClosedForAnother(num uint32, key state.ClassKey) bool {
	return slices.ContainsFunc(k, func(o keptWorker) bool { return o.num == num && o.closed && o.key != key })
}

// candidateFor returns the worker that was kept for the class, or else for the same needs of an owner who
// has not had a turn yet: it has been emptying for just such a task. 0: there is none.
func (k keptWorkers) candidateFor(key state.ClassKey) (num uint32) {
	for i := range k {
		same := k[i].key
		same.Owner, same.Priority = key.Owner, key.Priority
		switch {
		case k[i].key == key:
			return k[i].num
		case num == 0 && !k[i].closed && k[i].key.Owner != key.Owner && same == key:
			num = k[i].num
		}
	}
	return num
}

// keep keeps the worker for the class, in place of any other, and closes it. A quick worker that is closed for the
// class stays so: classes have passed it by in this Plan, and the next looks at it again only if it is listed.
func (k *keptWorkers) keep(num uint32, key state.ClassKey) {
	*k = append(slices.DeleteFunc(*k, func(o keptWorker) bool { return o.num == num || o.key == key && !o.closed }), keptWorker{num, key, true})
}

// keepAnother is keep for a class that goes on keeping the workers that it has.
func (k *keptWorkers) keepAnother(num uint32, key state.ClassKey) {
	*k = append(slices.DeleteFunc(*k, func(o keptWorker) bool { return o.num == num }), keptWorker{num, key, true})
}
