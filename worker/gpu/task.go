// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"slices"
	"time"
)

// Key identifies an attempt on this node.
type Key struct {
	Lease uint64
	Index uint64
}

// Task is a task that holds devices from Start to End.
type Task struct {
	Key Key
	// Attempt is the attempt number, which tells apart retries under the same lease.
	Attempt uint32
	// Name labels the task in metrics: "17:3", or "17#3" for a rank.
	Name string
	// Devices are indexes into the source's devices.
	Devices []int
	// IsRank says that it may also use the devices of the other tasks of its lease.
	IsRank bool
	// ShareMilli is the task's share of each device in thousandths. 0 means 1000.
	ShareMilli uint32
	// PID is the task's first process. If it is 0, only Cgroup identifies its processes.
	PID int
	// Its cgroup, as /proc/PID/cgroup writes the path in any hierarchy. Empty:
	// that of PID, if it is not the worker's own.
	Cgroup string
}

// Usage is a task's total use of its devices.
type Usage struct {
	// Largest sum, over its devices, of the memory that its processes had at the
	// time of a sample, in bytes.
	PeakMemory uint64
	// Means over time and devices, in thousandths.
	UtilizationMilli uint32
	SMActiveMilli    uint32
	// Memory bandwidth, memory busy time and tensor core cycles. On a shared device they are
	// apportioned by SM time.
	DRAM       Mean
	MemoryBusy Mean
	Tensor     Mean
	// Split is set if the driver gave no per-process values, so the means are an equal share of the
	// device's total.
	Split bool
	// GPUTime is the task's share of devices multiplied by its run time.
	GPUTime time.Duration
	// EnergyMilliJoules is the task's share of the devices' energy.
	EnergyMilliJoules uint64
	// Samples counts the samples during the task. If it is 0 (a short task, or a stalled source),
	// memory and utilization are unknown and energy is estimated from the last sampled power.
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

// ApplicationFault returns the last XID caused by a program, which was probably this task.
func (u *Usage) ApplicationFault() (Event, bool) {
	for _, e := range slices.Backward(u.Events) {
		if e.XID != 0 && e.Class == Application {
			return e, true
		}
	}
	return Event{}, false
}

// Activity says whether a task has used its devices at all.
type Activity struct {
	Age time.Duration
	// Held counts its devices, and Used those on which it has had memory or a notable load.
	Held, Used int
	// HasComputed says that a sample has shown a kernel.
	HasComputed bool
}

// Idle is a task that has not used its devices for some time.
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
	// Split is set if the utilization is an equal share of the device's total.
	Split bool
	// Measured is set once the task's utilization has been sampled.
	Measured          bool
	Began             time.Time
	EnergyMilliJoules uint64
}
