// SPDX-License-Identifier: Apache-2.0

package jobload

import (
	"maps"
	"slices"
	"testing"
	"time"
)

// machine has processes whose use a test sets.
type machine struct {
	processes map[int]tree
	ownCPU    time.Duration
	now       time.Time
}

func (mc *machine) newMeter() *Meter {
	unknown := func() int64 { return 0 }
	m := NewMeter(Node{CPUMilli: 2000, MemoryBytes: 8 << 30, Slots: 1024, ReadFreeMemory: unknown, ReadFreeDisk: unknown}, mc.now)
	m.readOwnCPU = func() time.Duration { return mc.ownCPU }
	m.scan = func(pids []int) map[int]tree {
		found := maps.Clone(mc.processes)
		maps.DeleteFunc(found, func(pid int, _ tree) bool { return !slices.Contains(pids, pid) })
		return found
	}
	return m
}

func TestCPUTimeCountsOnce(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	mc := &machine{now: time.Unix(1, 0)}
	meter := mc.newMeter()
	var job Job
	job.BeginMeasuring(mc.now)
	for _, step := range []struct {
		name       string
		act        func()
		wantCPUMS  uint64
		wantMemory int64
	}{
		{"two processes run", func() {
			mc.processes = map[int]tree{1: {cpuTime: 30 * ms, bytes: 5}, 2: {cpuTime: 20 * ms, bytes: 7}, 9: {cpuTime: time.Hour, bytes: 99}}
			job.NoteRunningTask(1, false)
			job.NoteRunningTask(2, false)
		}, 50, 7},
		{"one has ended, and another was never seen", func() {
			delete(mc.processes, 1)
			job.NoteEndedProcess(1, 45*ms, 11)
			job.NoteEndedProcess(0, 4*ms, 3)
			job.NoteRunningTask(2, false)
		}, 19, 11},
		{"a warm program is between two tasks", func() { mc.processes[2] = tree{cpuTime: 30 * ms, bytes: 8} }, 10, 8},
		{"it has a task again, and the worker has carried its calls", func() {
			mc.ownCPU = 6 * ms
			job.NoteRunningTask(2, false)
		}, 6, 8},
	} {
		step.act()
		mc.now = mc.now.Add(500 * ms)
		use := job.TakeUse(mc.now)
		use.Job = 7
		use.Calls = 3
		load := meter.Measure([]Use{use}, mc.now)[0]
		if load.GetCpuMs() != step.wantCPUMS || load.GetMemoryBytes() != step.wantMemory || load.GetIntervalMs() != 500 {
			t.Errorf("%s: got %v, want %d ms of CPU and %d bytes", step.name, load, step.wantCPUMS, step.wantMemory)
		}
	}
}

func TestProcessTimeIncludesThoseFromBeforeTheMeasurement(t *testing.T) {
	t.Parallel()
	var job Job
	job.AddProcesses(3)
	job.BeginMeasuring(time.Unix(10, 0))
	if got := job.TakeUse(time.Unix(12, 0)).processTime; got != 6*time.Second {
		t.Errorf("three processes ran for %v in two seconds", got)
	}
}

func TestTasksReserveTheirPartOfAFullNode(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	const each = 128 << 20
	for _, tt := range []struct {
		name      string
		free      int64
		processes int
		wantFit   int64
	}{
		{"an empty node keeps an eighth", 8 * gib, 0, 56},
		{"other programs hold half", 3 * gib, 8, 24},
		{"too many run", gib / 2, 20, 16},
		{"one for each CPU fits in any case", each, 2, 2},
	} {
		node := Node{CPUMilli: 2000, MemoryBytes: 8 * gib, ReadFreeMemory: func() int64 { return tt.free }}
		if got := node.MemoryBytes / node.leastMemory(tt.processes, each); got != tt.wantFit {
			t.Errorf("%s: %d tasks fit, want %d", tt.name, got, tt.wantFit)
		}
	}
}

func TestCopiesOfALargeProjectBoundTheSlots(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	for _, tt := range []struct {
		free, copyBytes int64
		processes       int
		wantSlots       int64
	}{
		{40 * gib, 1 << 20, 2, 500},
		{38 * gib, gib, 2, 10},
		{30 * gib, gib, 10, 10},
		{gib, gib, 1, 1},
	} {
		node := Node{CPUMilli: 2000, Slots: 1024, ReadFreeDisk: func() int64 { return tt.free }}
		if got := node.CPUMilli / node.leastCPU(tt.processes, tt.copyBytes); got != tt.wantSlots {
			t.Errorf("%+v: %d slots", tt, got)
		}
	}
}
