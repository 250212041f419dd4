// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bytes"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/volley-batch/volley/worker/proctree"
)

// sampleMemory is set because peakMemory cannot see small peaks and a zombie has no memory statistics,
// so they must be sampled while the task runs.
const sampleMemory = true

// ownPeak is this process's peak memory in KiB when it was last looked up. It
// only grows.
var ownPeak atomic.Int64

// peakMemory is 0 when the child's peak is not above this process's own: by
// vfork they share the memory until exec, and the kernel then counts ours as
// the child's.
func peakMemory(ru *syscall.Rusage) int64 {
	if ru.Maxrss <= ownPeak.Load() {
		return 0
	}
	var self syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &self) == nil {
		ownPeak.Store(self.Maxrss)
		if ru.Maxrss <= self.Maxrss {
			return 0
		}
	}
	return ru.Maxrss << 10
}

// hasExecuted reports whether execve has given the process memory of its own. Linux wakes the parent of a
// vfork just before that, and clears PF_FORKNOEXEC just after (6.1, fs/exec.c: exec_mmap, begin_new_exec).
func hasExecuted(pid int) bool {
	const forkNoExec = 0x40
	var buf [512]byte
	stat := readProc("/proc/"+strconv.Itoa(pid)+"/stat", buf[:])
	// pid (name) state ppid pgrp session tty_nr tpgid flags …
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) < 7 {
		return false
	}
	flags, err := strconv.ParseUint(string(fields[6]), 10, 64)
	return err == nil && flags&forkNoExec == 0
}

// maxSampledProcesses bounds the processes of a task that one sample reads.
const maxSampledProcesses = 64

// treePeak is the largest peak memory, in bytes, among the process and its
// descendants: what rusage would say. Children of other threads than the first
// are not seen.
func treePeak(pid int) int64 { return walkTree(pid, func(int) {}) }

// TreeUsage returns what a running process and its descendants have used since their start: the sum of their
// CPU times, in steps of 10 ms, and the largest of their peaks of memory. Children of other threads than the
// first count when they have been waited for. Outside Linux both are 0.
func TreeUsage(pid int) (cpuTime time.Duration, peakBytes int64) {
	peakBytes = walkTree(pid, func(pid int) {
		if p, ok := proctree.ReadProcess("/proc", pid); ok {
			cpuTime += time.Duration(p.Ticks) * (time.Second / proctree.TicksPerSecond)
		}
	})
	return cpuTime, peakBytes
}

// walkTree is treePeak, and visits each process before its children.
func walkTree(pid int, visit func(pid int)) int64 {
	var buf [4096]byte
	most := int64(0)
	queue := []int{pid}
	for n := 0; n < len(queue) && n < maxSampledProcesses; n++ {
		visit(queue[n])
		dir := "/proc/" + strconv.Itoa(queue[n])
		most = max(most, highWater(readProc(dir+"/status", buf[:])))
		for word := range bytes.FieldsSeq(readProc(dir+"/task/"+strconv.Itoa(queue[n])+"/children", buf[:])) {
			if child, err := strconv.Atoi(string(word)); err == nil {
				queue = append(queue, child)
			}
		}
	}
	return most
}

// highWater finds "VmHWM:     1234 kB".
func highWater(status []byte) int64 {
	_, rest, ok := bytes.Cut(status, []byte("\nVmHWM:"))
	if !ok {
		return 0 // a zombie, or gone
	}
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	kib, err := strconv.ParseInt(string(bytes.TrimSuffix(bytes.TrimSpace(line), []byte(" kB"))), 10, 64)
	if err != nil || kib < 0 {
		return 0
	}
	return kib << 10
}

// readProc is os.ReadFile of what fits into buf.
func readProc(path string, buf []byte) []byte {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	n, err := syscall.Read(fd, buf)
	_ = syscall.Close(fd) // only read
	if err != nil {
		return nil
	}
	return buf[:n]
}
