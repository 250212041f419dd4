// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

// Linux refuses to set a memory limit of version 1 while a signal is pending, such as another task's SIGCHLD.
//
//test:system
func TestCgroupIsMadeDespiteSignals(t *testing.T) {
	t.Parallel()
	r := newRunner(t, Options{})
	if r.Enforcement() != "cgroup1" {
		t.Skip("needs writable cgroups of version 1")
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	pid, thread := os.Getpid(), unix.Gettid()
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)
	wg.Go(func() {
		for n := 0; n < 200_000 && !done.Load(); n++ {
			_ = unix.Tgkill(pid, thread, unix.SIGURG) // the runtime ignores it
		}
	})
	for range 300 {
		g, err := r.groups.create(Limits{MemoryBytes: 64 << 20})
		if err != nil {
			t.Fatal(err)
		}
		g.remove()
	}
}
