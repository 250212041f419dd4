// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"slices"
	"time"
)

// Key names one execution on this node.
type Key struct {
	Lease uint64
	Index uint64
}

// Task has devices from Start to End.
type Task struct {
	Key Key
	// How often the index was tried, this time included: executions of one lease are
	// told apart by it.
	Attempt uint32
	// For people and metrics: "17:3", of a rank "17#3".
	Name string
	// Positions.
	Devices []int
	// What it has of each of them, in thousandths; 0: 1000.
	ShareMilli uint32
	// Its first process. 0: none, then only Cgroup tells what is its.
	PID int
	// Its cgroup, as /proc/PID/cgroup writes the path in any hierarchy. Empty:
	// that of PID, if it is not the worker's own.
	Cgroup string
}

// Usage is what a task made of its devices.
type Usage struct {
	// Largest sum, over its devices, of the memory that its processes had at the
	// time of a sample, in bytes.
	PeakMemory uint64
	// Means over time and devices, in thousandths.
	UtilizationMilli uint32
	SMActiveMilli    uint32
	// Of the bandwidth of memory, of the time in which memory was used at all, and
	// of the cycles of tensor cores. Of a device with others, its part by the time of
	// the multiprocessors.
	DRAM       Mean
	MemoryBusy Mean
	Tensor     Mean
	// The driver does not say what each process did: the means are an equal part
	// of what the tasks on a device did together.
	Split bool
	// Share of devices times time.
	GPUTime time.Duration
	// Its part of their energy.
	EnergyMilliJoules uint64
	// Samples within its life. 0: it was too short, or the source has stopped:
	// memory and utilisation are not known then, and the energy is estimated
	// from the power of the last sample.
	Samples int
	// What happened to its devices meanwhile, oldest first; at most 8.
	Events []Event
}

// Failure is the first event by which a device of the task became unusable.
func (u *Usage) Failure() (Event, bool) {
	for _, e := range u.Events {
		if e.Fails() {
			return e, true
		}
	}
	return Event{}, false
}

// ApplicationFault is the last event that a program, probably this one, has caused.
func (u *Usage) ApplicationFault() (Event, bool) {
	for _, e := range slices.Backward(u.Events) {
		if e.XID != 0 && e.Class == Application {
			return e, true
		}
	}
	return Event{}, false
}

// Idle is a task that does nothing with its devices.
type Idle struct {
	Key Key
	For time.Duration
}

// Current is what a task does at the time of the last sample.
type Current struct {
	Task   Task
	Memory uint64
	// Of all its devices together; 2000 is two devices in full use.
	UtilizationMilli uint32
	// It is an equal part of what all tasks on a device did, and not its own.
	Split bool
	// There was a sample of it.
	Measured          bool
	Began             time.Time
	EnergyMilliJoules uint64
}
