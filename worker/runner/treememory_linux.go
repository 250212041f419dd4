// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bytes"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// maxGuardedProcesses bounds the processes of a task whose memory is added up.
const maxGuardedProcesses = 4096

// treeMemory samples processes and their descendants. It counts what the kernel cannot drop: anonymous and shared
// memory, and what is swapped out. Up to a sum of exactAbove bytes, pages that several processes share may count for each,
// which is cheaper to read.
func treeMemory(pids []int, exactAbove int64) (used memorySample) {
	var buf [8192]byte
	var resident []int64
	for n := 0; n < len(pids) && n < maxGuardedProcesses; n++ {
		status := readProc(procPath(pids[n], "status"), buf[:])
		anonymous := (procNumber(status, "RssAnon") + procNumber(status, "VmSwap")) << 10
		own := anonymous + procNumber(status, "RssShmem")<<10
		resident = append(resident, own)
		used = memorySample{sum: used.sum + own, largest: max(used.largest, anonymous)}
		pids = appendChildren(pids, pids[n], procNumber(status, "Threads") > 1)
	}
	if used.sum <= exactAbove {
		return used
	}
	used.sum = 0
	shared := make([]int64, len(resident))
	for n, own := range resident {
		// Linux before 5.3 lacks these lines, and a process that is not dumpable hides them.
		if rollup := readProc(procPath(pids[n], "smaps_rollup"), buf[:]); bytes.Contains(rollup, []byte("\nPss_Anon:")) {
			shared[n] = procNumber(rollup, "Pss_Shmem") << 10
			used.sum += shared[n] + (procNumber(rollup, "Pss_Anon")+procNumber(rollup, "SwapPss"))<<10
		} else if own > 0 && procNumber(readProc(procPath(pids[n], "status"), buf[:]), "RssAnon") > 0 { // it has not ended since
			used.sum += own
		}
	}
	// Linux also calls it shared memory when a process only reads a file on tmpfs, such as weights in /dev/shm.
	for n, part := range shared {
		if used.sum > exactAbove && part > 0 {
			used.sum -= max(part-writableSharedBytes(pids[n]), 0)
		}
	}
	return used
}

// writableSharedBytes is a process's part of the pages in its mappings that are both writable and shared.
func writableSharedBytes(pid int) (sum int64) {
	text, _ := os.ReadFile(procPath(pid, "smaps")) // empty if it has ended
	counts := false
	for line := range bytes.Lines(text) {
		// A mapping begins with "ADDRESS-ADDRESS rw-s …", and has lines such as "Pss:   12 kB".
		first, rest, _ := bytes.Cut(line, []byte(" "))
		switch {
		case !bytes.HasSuffix(first, []byte(":")):
			counts = len(rest) >= 4 && rest[1] == 'w' && rest[3] == 's'
		case counts && string(first) == "Pss:":
			sum += parseKiB(rest) << 10
		}
	}
	return sum
}

// appendChildren appends the children of a process that have memory of their own.
func appendChildren(pids []int, parent int, hasThreads bool) []int {
	threads := []string{strconv.Itoa(parent)}
	if hasThreads {
		entries, _ := os.ReadDir(procPath(parent, "task")) // it may have ended
		threads = threads[:0]
		for _, e := range entries {
			threads = append(threads, e.Name())
		}
	}
	var buf [4096]byte
	for _, thread := range threads {
		for word := range bytes.FieldsSeq(readProc(procPath(parent, "task/"+thread+"/children"), buf[:])) {
			if child, err := strconv.Atoi(string(word)); err == nil && !borrowsMemory(child, parent) {
				pids = append(pids, child)
			}
		}
	}
	return pids
}

// borrowsMemory reports whether a child is between vfork and exec, where /proc shows its parent's memory as
// its own. Where kcmp(2) is not allowed, every child that has not called exec is taken for one.
func borrowsMemory(child, parent int) bool {
	const kcmpVM = 1
	order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(child), uintptr(parent), kcmpVM, 0, 0, 0)
	if errno != 0 {
		return !hasExecuted(child)
	}
	return order == 0
}

func procPath(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// procNumber finds a line such as "RssAnon:     1234 kB"; 0: there is none.
func procNumber(text []byte, key string) int64 {
	_, rest, _ := bytes.Cut(text, []byte("\n"+key+":"))
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	return parseKiB(line)
}

// parseKiB reads "   1234 kB"; 0: it is no number.
func parseKiB(text []byte) int64 {
	n, _ := strconv.ParseInt(string(bytes.TrimSuffix(bytes.TrimSpace(text), []byte(" kB"))), 10, 64)
	return max(n, 0)
}
