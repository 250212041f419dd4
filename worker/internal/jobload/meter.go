// SPDX-License-Identifier: Apache-2.0

package jobload

import (
	"maps"
	"os"
	"slices"
	"syscall"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/proctree"
)

const (
	// One job gets at most one of slotShares parts of a node's slots.
	slotShares = 2
	// One of memoryShares parts of a node's memory stays free.
	memoryShares = 8
	// The copies of a job's files, one for each slot, take at most one of diskShares parts of the free disk.
	diskShares = 4
)

// Node is the machine of a Meter.
type Node struct {
	// CPUMilli, MemoryBytes and Slots are what the worker offers.
	CPUMilli, MemoryBytes int64
	Slots                 int
	// These return the bytes that are available now; 0: not known.
	ReadFreeMemory, ReadFreeDisk func() int64
}

// Meter turns uses into loads.
type Meter struct {
	node Node
	// scan and readOwnCPU are replaced in tests.
	scan       func(pids []int) map[int]tree
	readOwnCPU func() time.Duration

	lastAt     time.Time
	lastOwnCPU time.Duration
	// known has the processes of the last measurement. A warm program stays here while it waits for a task.
	known map[int]tree
}

// tree is a process with its descendants.
type tree struct {
	job     uint64
	cpuTime time.Duration
	bytes   int64
}

// NewMeter returns a meter whose first interval begins now.
func NewMeter(node Node, now time.Time) *Meter {
	table := &proctree.Table{Dir: "/proc"}
	return &Meter{node: node, lastAt: now, readOwnCPU: readOwnCPU, scan: func(pids []int) map[int]tree { return scanTrees(table, pids) }}
}

func scanTrees(table *proctree.Table, pids []int) map[int]tree {
	trees := map[int]tree{}
	if len(pids) == 0 {
		return trees
	}
	for i, p := range table.Scan(pids) {
		t := trees[pids[i]]
		t.cpuTime += time.Duration(p.Ticks) * (time.Second / proctree.TicksPerSecond)
		t.bytes += int64(p.Pages) * int64(os.Getpagesize())
		trees[pids[i]] = t
	}
	return trees
}

func readOwnCPU() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// Measure returns a load for each use. It reads all processes of the machine, unless there is no use.
func (m *Meter) Measure(uses []Use, now time.Time) (loads []*volleyv1.JobLoad) {
	interval := now.Sub(m.lastAt)
	ownCPU := m.readOwnCPU() - m.lastOwnCPU
	m.lastAt = now
	m.lastOwnCPU += ownCPU
	if len(uses) == 0 {
		return nil
	}
	before := m.known
	m.known = m.scanJobs(uses)
	var allCalls uint64
	for i := range uses {
		allCalls += uses[i].Calls
	}
	for i := range uses {
		use := &uses[i]
		cpuTime, largest := m.sumUpProcesses(use, before)
		cpuTime += ownCPU / time.Duration(max(allCalls, 1)) * time.Duration(use.Calls)
		loads = append(loads, &volleyv1.JobLoad{
			Job: use.Job, IntervalMs: toMillis(interval), ProcessMs: toMillis(use.processTime), CpuMs: toMillis(cpuTime),
			WaitingMs: toMillis(use.Waiting), CallingMs: toMillis(use.Calling), Calls: use.Calls, MemoryBytes: largest,
			Starting:         use.starting,
			LeastCpuMilli:    m.node.leastCPU(len(use.pids), use.CopyBytes),
			LeastMemoryBytes: m.node.leastMemory(len(use.pids), largest),
		})
	}
	return loads
}

func toMillis(d time.Duration) uint64 {
	return uint64(max(d.Round(time.Millisecond).Milliseconds(), 0))
}

// scanJobs reads the processes of the uses, and those of the last measurement that have not ended.
func (m *Meter) scanJobs(uses []Use) map[int]tree {
	jobOf := map[int]uint64{}
	for pid, t := range m.known {
		jobOf[pid] = t.job
	}
	for i := range uses {
		for _, p := range uses[i].ended {
			delete(jobOf, p.pid)
		}
		for _, pid := range uses[i].pids {
			jobOf[pid] = uses[i].Job
		}
	}
	trees := m.scan(slices.Collect(maps.Keys(jobOf)))
	for pid, t := range trees {
		t.job = jobOf[pid]
		trees[pid] = t
	}
	return trees
}

// sumUpProcesses returns the CPU time that a job has taken since the measurement before, and the memory of its largest task.
func (m *Meter) sumUpProcesses(use *Use, before map[int]tree) (cpuTime time.Duration, largest int64) {
	largest = use.peakBytes
	for _, p := range use.ended {
		cpuTime += max(p.cpuTime-before[p.pid].cpuTime, 0)
	}
	for pid, t := range m.known {
		if t.job == use.Job {
			cpuTime += max(t.cpuTime-before[pid].cpuTime, 0) // the total shrinks if a child ends and is not waited for
			largest = max(largest, t.bytes)
		}
	}
	return cpuTime, largest
}

// leastCPU is JobLoad.least_cpu_milli for a job with so many processes, each with a copy of its files.
func (n Node) leastCPU(processes int, copyBytes int64) int64 {
	slots := int64(n.Slots / slotShares)
	if free := n.ReadFreeDisk(); free > 0 && copyBytes > 0 {
		slots = min(slots, (int64(processes)+free/copyBytes)/diskShares)
	}
	slots = max(slots, 1)
	return (n.CPUMilli + slots - 1) / slots
}

// leastMemory is JobLoad.least_memory_bytes for a job with so many processes of that size. Memory that other programs
// hold is nobody's reservation, so tasks reserve their part of it too. One task for each CPU fits in any case.
func (n Node) leastMemory(processes int, each int64) int64 {
	free := n.ReadFreeMemory()
	if free == 0 || each == 0 {
		return 0
	}
	fit := int64(processes) + (free-n.MemoryBytes/memoryShares)/each
	return n.MemoryBytes / max(fit, n.CPUMilli/1000, 1)
}
