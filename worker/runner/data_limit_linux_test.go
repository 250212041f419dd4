// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"runtime"
	"syscall"
	"testing"
)

func TestProgramGetsItsDataLimit(t *testing.T) {
	t.Parallel()
	runtime.LockOSThread() // only the thread that traces a process can let it go
	defer runtime.UnlockOSThread()
	p := &Program{
		Path: "/bin/sh", Args: []string{"sh", "-c", `test "$(ulimit -d)" = 65536`},
		Attr: &syscall.ProcAttr{Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setpgid: true}}, DataLimit: 64 << 20,
	}
	pid, err := p.Start(nil)
	if err != nil {
		t.Fatal(err)
	}
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(pid, &status, 0, nil); err != nil || status != 0 {
		t.Errorf("the program has another limit: status %v, %v", status, err)
	}
}
