// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// maxEndings bounds the combinations of ending tasks that are tried for one worker.
const maxEndings = 512

// tasksBeside returns how many tasks of the shape fit on the worker without delaying a class that waits for it.
//
// Running tasks of the waiting shape are left out of the question: each leaves just the room for the next, whatever
// has started meanwhile.
func tasksBeside(s *state.State, key state.ClassKey, w *state.Worker, shape state.Shape) uint64 {
	waiting := key.Shape
	room := w.Room()
	most := room.Fits(shape)
	if most == 0 || waiting.Exclusive || shape.Exclusive {
		return 0
	}
	best := roomWithoutOthers(s, w, waiting)
	gain := best.Fits(waiting)
	if gain == 0 {
		return most
	}
	if groups, ok := groupOtherTasks(s, w, waiting); ok {
		search := spareSearch{waiting: amountOf(waiting), wanted: int64(wantedInClass(s, key, gain)), later: amountOf(shape), tasks: int64(most)}
		free := amount{cpuMilli: room.CPUMilli, memory: room.Memory}
		if waiting.GPU > 0 {
			free.devices = room.FreeDevices(waiting)
		} else {
			search.later.devices = 0 // they do not compete for them
		}
		search.tryEndings(free, groups)
		return uint64(search.tasks)
	}
	return tasksBesideNext(s, waiting, w, shape)
}

// tasksBesideNext is a rougher tasksBeside, which keeps for one waiting task all that it is not sure to get from others.
func tasksBesideNext(s *state.State, waiting state.Shape, w *state.Worker, shape state.Shape) uint64 {
	competeForGPUs := waiting.GPU > 0 && shape.GPU > 0
	if waiting.Exclusive || shape.Exclusive || competeForGPUs {
		return 0
	}
	room := w.Room()
	cpuMilli, memory := freedWithScarceResources(s, waiting, w)
	room.CPUMilli -= max(waiting.CPUMilli-cpuMilli, 0)
	room.Memory -= max(waiting.Memory-memory, 0)
	return room.Fits(shape)
}

// roomWithoutOthers returns the room that the worker would have if only its tasks of the shape were left.
func roomWithoutOthers(s *state.State, w *state.Worker, shape state.Shape) state.Room {
	room := w.Room()
	for _, id := range w.Leases() {
		if l := s.Lease(id); l.Need() != shape {
			addRoom(&room, slotRelease{lease: l, slots: l.Charged()})
		}
	}
	return room
}

// wantedInClass returns how many tasks of a waiting class could start, from 1 to most.
func wantedInClass(s *state.State, key state.ClassKey, most uint64) (wanted uint64) {
	if c := s.Class(key); c != nil {
		for _, id := range c.Jobs()[:min(uint64(len(c.Jobs())), most)] {
			wanted += min(s.Job(id).Ready(), s.Job(id).ConcurrencyLeft())
		}
	}
	return max(min(wanted, most), 1)
}

// amount is room without the identities of devices.
type amount struct{ cpuMilli, memory, devices int64 }

func amountOf(shape state.Shape) amount { return amount{shape.CPUMilli, shape.Memory, shape.GPU} }

func (a amount) plus(times int64, b amount) amount {
	return amount{a.cpuMilli + times*b.cpuMilli, a.memory + times*b.memory, a.devices + times*b.devices}
}

// holds returns how many times need fits into a, up to most.
func (a amount) holds(need amount, most int64) int64 {
	if need.cpuMilli > 0 {
		most = min(most, a.cpuMilli/need.cpuMilli)
	}
	if need.memory > 0 {
		most = min(most, a.memory/need.memory)
	}
	if need.devices > 0 {
		most = min(most, a.devices/need.devices)
	}
	return max(most, 0)
}

// taskGroup is running tasks that each hold the same.
type taskGroup struct {
	each  amount
	count int64
}

// groupOtherTasks returns the worker's tasks of other shapes than the waiting one. It is not ok if they can end in
// more than maxEndings ways, or if it matters which devices come free.
func groupOtherTasks(s *state.State, w *state.Worker, waiting state.Shape) (groups []taskGroup, ok bool) {
	if empty := w.EmptyRoom(); waiting.GPU > 0 && (takesShares(waiting) || empty.FreeDevices(waiting) < int64(len(w.Devices()))) {
		return nil, false
	}
	endings := int64(1)
	for _, id := range w.Leases() {
		l := s.Lease(id)
		if l.Need() == waiting || l.Charged() == 0 {
			continue
		}
		if waiting.GPU > 0 && takesShares(l.Need()) {
			return nil, false
		}
		each := amountOf(l.Need())
		at := slices.IndexFunc(groups, func(g taskGroup) bool { return g.each == each })
		if at < 0 {
			at = len(groups)
			groups = append(groups, taskGroup{each: each})
		}
		endings /= groups[at].count + 1
		groups[at].count += int64(l.Charged())
		endings *= groups[at].count + 1
		if endings > maxEndings {
			return nil, false
		}
	}
	return groups, true
}

func takesShares(shape state.Shape) bool { return shape.GPU > 0 && shape.Share < state.WholeDevice }

// spareSearch finds how many later tasks may start, so that as many waiting ones fit as without them, whichever
// running tasks end.
type spareSearch struct {
	waiting, later amount
	// wanted counts the waiting tasks. tasks counts the later ones, and only falls.
	wanted, tasks int64
}

func (q *spareSearch) tryEndings(free amount, groups []taskGroup) {
	if len(groups) > 0 {
		for ended := int64(0); ended <= groups[0].count && q.tasks > 0; ended++ {
			q.tryEndings(free.plus(ended, groups[0].each), groups[1:])
		}
		return
	}
	if starting := free.holds(q.waiting, q.wanted); starting > 0 {
		q.tasks = free.plus(-starting, q.waiting).holds(q.later, q.tasks)
	}
}

// freedWithScarceResources returns what is sure to come free before a waiting task can start, and so need not be
// kept for it. If it lacks GPUs, tasks with GPUs must end first, and leave their CPUs and memory too; if it lacks
// memory, a task with memory must, and leaves its CPUs. Nobody knows which will end, so the smallest count.
func freedWithScarceResources(s *state.State, waiting state.Shape, w *state.Worker) (cpuMilli, memory int64) {
	room := w.Room()
	missingGPUs := int64(0)
	if waiting.GPU > 0 {
		missingGPUs = waiting.GPU - room.FreeDevices(waiting)
	}
	lacksMemory := waiting.Memory > room.Memory
	if missingGPUs <= 0 && !lacksMemory {
		return 0, 0
	}
	var cpusWithGPUs, memoryWithGPUs, cpusWithMemory []int64
	for _, id := range w.Leases() {
		need := s.Lease(id).Need()
		if missingGPUs > 0 && need.GPU > 0 {
			gpus := max(missingGPUs, need.GPU) // a task ends as a whole
			cpusWithGPUs, memoryWithGPUs = append(cpusWithGPUs, need.CPUMilli*gpus/need.GPU), append(memoryWithGPUs, need.Memory*gpus/need.GPU)
		}
		if lacksMemory && need.Memory > 0 {
			cpusWithMemory = append(cpusWithMemory, need.CPUMilli)
		}
	}
	return max(minOrZero(cpusWithGPUs), minOrZero(cpusWithMemory)), minOrZero(memoryWithGPUs)
}

func minOrZero(values []int64) int64 {
	if len(values) == 0 {
		return 0
	}
	return slices.Min(values)
}
