// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

func TestAttachToStoppedSupervisor(t *testing.T) {
	t.Parallel()
	h := newHarness(t, time.Hour)
	pid := h.c.PID()
	if isStopped(pid) {
		t.Error("a supervisor that runs counts as stopped")
	}
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
	waittest.Until(t, "the supervisor is stopped", func() bool { return isStopped(pid) })
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // in place of handshakeTimeout
	if _, err := Attach(ctx, h.dir); !errors.Is(err, errStopped) {
		t.Errorf("attach: %v", err)
	}
}
