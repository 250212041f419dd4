// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"math/bits"
	"slices"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// anyCPU is the affinity of a thread that nobody has restricted. The kernel cuts it to the cpuset, also
// when that changes later (sched_setaffinity(2); Linux 6.2 remembers what was asked for).
var anyCPU = func() (set unix.CPUSet) {
	set.Fill()
	return set
}()

// probedAffinity says whether an affinity is all that the cpuset allows.
type probedAffinity struct {
	set          unix.CPUSet
	unrestricted bool
}

var lastAffinity atomic.Pointer[probedAffinity]

// heldCPUs says on which CPUs the thread of a slot stays between its tasks.
var heldCPUs [cpuSetSize]atomic.Bool

const cpuSetSize = 8 * unsafe.Sizeof(unix.CPUSet{})

// pinToCurrentCPU keeps the calling thread, which must be locked, on its CPU. A child of vfork then begins on
// the CPU that its parent is about to leave, instead of waiting behind the task of another slot. That makes
// short tasks a twentieth faster when all CPUs are busy.
//
// pinned is false, and nothing changes, if someone has restricted the thread, as taskset does. Else
// unpinFromCPU must follow, unless the thread holds its CPU.
func pinToCurrentCPU() (pinned, holds bool) {
	var set unix.CPUSet
	if unix.SchedGetaffinity(0, &set) != nil {
		return false, false
	}
	if heldCPUOf(&set) != nil {
		return true, true
	}
	cpu, ok := currentCPU()
	return ok && isUnrestricted(&set) && pinTo(cpu), false
}

// holdCPU pins the calling thread, which must be locked, until LeaveCPU: to pin it for each start and unpin
// it again takes a hundredth of a short task. It does nothing where pinToCurrentCPU would not, or another
// thread holds the CPU.
func holdCPU() bool {
	var set unix.CPUSet
	cpu, ok := currentCPU()
	if !ok || heldCPUs[cpu].Load() || clone3Refused.Load() || unix.SchedGetaffinity(0, &set) != nil || !isUnrestricted(&set) ||
		heldCPUs[cpu].Swap(true) {
		return false
	}
	if !pinTo(cpu) {
		heldCPUs[cpu].Store(false)
		return false
	}
	return true
}

// LeaveCPU lets the calling thread use all CPUs again, if it is that of a [Slot] and has stayed on one after
// short tasks. Call it before starting a process that is no task, which would inherit the one CPU.
func LeaveCPU() {
	var set unix.CPUSet
	if unix.SchedGetaffinity(0, &set) != nil {
		return
	}
	if held := heldCPUOf(&set); held != nil {
		unpinFromCPU()
		held.Store(false)
	}
}

// heldCPUOf returns the entry of heldCPUs if the affinity is one CPU that is held, and else nil.
func heldCPUOf(set *unix.CPUSet) *atomic.Bool {
	if set.Count() != 1 {
		return nil
	}
	word := slices.IndexFunc(set[:], isNotZero)
	if held := &heldCPUs[64*word+bits.TrailingZeros64(uint64(set[word]))]; held.Load() {
		return held
	}
	return nil
}

func isNotZero[T ~uint64](word T) bool { return word != 0 }

func currentCPU() (cpu uint32, ok bool) {
	_, _, errno := unix.RawSyscall(unix.SYS_GETCPU, uintptr(unsafe.Pointer(&cpu)), 0, 0)
	return cpu, errno == 0 && uintptr(cpu) < cpuSetSize
}

func pinTo(cpu uint32) bool {
	var set unix.CPUSet
	set.Set(int(cpu))
	return unix.SchedSetaffinity(0, &set) == nil
}

func unpinFromCPU() {
	_ = unix.SchedSetaffinity(0, &anyCPU) // it has worked in isUnrestricted
}

// isUnrestricted reports whether the calling thread, which has that affinity, would gain no CPU by asking for all.
func isUnrestricted(set *unix.CPUSet) bool {
	if last := lastAffinity.Load(); last != nil && last.set == *set {
		return last.unrestricted
	}
	probed := &probedAffinity{set: *set}
	if unix.SchedSetaffinity(0, &anyCPU) == nil {
		var most unix.CPUSet
		if probed.unrestricted = unix.SchedGetaffinity(0, &most) == nil && most == *set; !probed.unrestricted {
			_ = unix.SchedSetaffinity(0, set) // it had that a moment ago
		}
	}
	lastAffinity.Store(probed)
	return probed.unrestricted
}
