// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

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

// TestHeldCPUIsNotInherited: a slot that stays on its CPU gives every task all CPUs, however it is started, and
// has them again itself after a long one. It is not parallel, so that no other slot holds the CPU.
func TestHeldCPUIsNotInherited(t *testing.T) {
	vforkStart(t)
	s := newRunner(t, Options{NoCgroups: true}).NewSlot()
	defer s.Close()
	cpus := func() int {
		var set unix.CPUSet
		_ = unix.SchedGetaffinity(0, &set)
		return set.Count()
	}
	all := cpus()
	hold := func() {
		t.Helper()
		s.cpu.tasks, s.cpu.lastStart = 0, time.Now().Add(time.Hour) // as if tasks were short
		if LeaveCPU(); !s.cpu.beforeStart(s.cpu.lastStart, true) {
			t.Skip("the test is restricted to some CPUs")
		}
		if cpus() != 1 {
			t.Fatalf("the slot holds %d CPUs", cpus())
		}
	}
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	for _, limits := range []Limits{{}, {MemoryBytes: 1 << 30}} {
		hold()
		spec := shell("nproc")
		spec.Env, spec.Stdout, spec.Limits = []string{"PATH=/usr/bin:/bin"}, int(out.Fd()), limits
		if res := s.Run(spec, nil); res.ExitCode != 0 {
			t.Errorf("%+v", res)
		}
		s.cpu.beforeStart(time.Now().Add(2*time.Hour), true)
		if cpus() != all {
			t.Errorf("the slot has %d of %d CPUs after a long task", cpus(), all)
		}
	}
	hold()
	// Setsid is left to syscall.ForkExec.
	got, err := outputOf(t, startProcess, "/usr/bin/env", []string{"env", "nproc"}, syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}})
	before, _ := os.ReadFile(out.Name())
	if got = string(before) + got; err != nil || got != strings.Repeat(strconv.Itoa(all)+"\n", 3) {
		t.Errorf("the tasks had %q of %d CPUs, %v", got, all, err)
	}
	hold()
	for range maxHeldTasks {
		s.cpu.beforeStart(s.cpu.lastStart, true)
	}
	if cpus() != all {
		t.Errorf("the slot has %d of %d CPUs after %d tasks", cpus(), all, maxHeldTasks)
	}
}
