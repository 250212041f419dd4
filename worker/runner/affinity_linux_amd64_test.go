// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// TestStartKeepsAffinity: the program, and afterwards the thread that has started it, may use the CPUs that the
// thread had: all of them, or those of a taskset.
func TestStartKeepsAffinity(t *testing.T) {
	t.Parallel()
	start := vforkStart(t)
	runtime.LockOSThread() // for good, so that the thread ends with the test
	var all, first unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		t.Fatal(err)
	}
	for cpu := 0; first.Count() == 0; cpu++ {
		if all.IsSet(cpu) {
			first.Set(cpu)
		}
	}
	args, attr := []string{"grep", "Cpus_allowed_list", "/proc/self/status"}, syscall.ProcAttr{Sys: &syscall.SysProcAttr{}}
	for _, set := range []unix.CPUSet{all, first, first, all} {
		if err := unix.SchedSetaffinity(0, &set); err != nil {
			t.Fatal(err)
		}
		want, _ := outputOf(t, syscall.ForkExec, "/bin/grep", args, attr)
		if got, err := outputOf(t, start, "/bin/grep", args, attr); err != nil || got != want || got == "" {
			t.Errorf("the program has %q, %v; want %q", got, err, want)
		}
		if _, err := outputOf(t, start, "/bin/no such program", args, attr); err == nil {
			t.Error("a missing program has started")
		}
		var after unix.CPUSet
		if err := unix.SchedGetaffinity(0, &after); err != nil || after != set {
			t.Errorf("the thread has %d CPUs, %v; want %d", after.Count(), err, set.Count())
		}
	}
}
