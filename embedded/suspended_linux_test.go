// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"fmt"
	"net"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

func TestSuspendedOwnerIsNamed(t *testing.T) {
	t.Parallel()
	owner := exec.CommandContext(t.Context(), "sleep", "600")
	if err := owner.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = owner.Wait() }) // killed by the context
	pid := owner.Process.Pid
	d := directory(t.TempDir())
	if err := d.writeEndpoint(&endpoint{Addr: "unix:" + d.path("socket"), Token: "t", PID: pid}); err != nil {
		t.Fatal(err)
	}
	if got := d.unresponsiveOwnerError(net.ErrClosed).Error(); strings.Contains(got, "suspended") {
		t.Errorf("while it runs: %s", got)
	}
	if err := owner.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if _, err := syscall.Wait4(pid, nil, syscall.WUNTRACED, nil); err != nil {
		t.Fatal(err)
	}
	got := d.unresponsiveOwnerError(net.ErrClosed).Error()
	if !strings.Contains(got, "is suspended") || !strings.Contains(got, fmt.Sprintf("kill -CONT %d", pid)) || strings.Contains(got, net.ErrClosed.Error()) {
		t.Errorf("while it is stopped: %s", got)
	}
}
