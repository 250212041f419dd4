// SPDX-License-Identifier: Apache-2.0

package runner

import (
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

// pinToCurrentCPU keeps the calling thread, which must be locked, on its CPU until unpinFromCPU. A child of
// vfork then begins on the CPU that its parent is about to leave, instead of waiting behind the task of another
// slot. That makes short tasks a twentieth faster when all CPUs are busy.
//
// It returns false, and changes nothing, if someone has restricted the thread, as taskset does.
func pinToCurrentCPU() bool {
	var set unix.CPUSet
	if unix.SchedGetaffinity(0, &set) != nil || !isUnrestricted(&set) {
		return false
	}
	var cpu uint32
	if _, _, errno := unix.RawSyscall(unix.SYS_GETCPU, uintptr(unsafe.Pointer(&cpu)), 0, 0); errno != 0 {
		return false
	}
	set.Zero()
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
