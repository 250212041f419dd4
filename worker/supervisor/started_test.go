// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// TestProcessIsTold: an agent that asks hears which process its task is, at the
// start. One that does not hears it of a long task, and so does the one that takes the task over.
func TestProcessIsTold(t *testing.T) {
	t.Parallel()
	h := newHarness(t, time.Minute)
	l := h.openSlot(0, 0)
	for _, tell := range []bool{true, false} {
		s := h.spawn("exit 7")
		s.WantPID = tell
		h.start(l, s)
		said := 0
		e, err := l.Wait(func(pid int) { said = pid })
		if err != nil || e.ExitCode != 7 {
			t.Fatalf("exit %+v, %v", e, err)
		}
		if tell && said <= 1 {
			t.Errorf("told of the process %d", said)
		}
	}
	s := h.spawn("sleep 1000") // without WantPID, and while the timer of the last task runs
	h.start(l, s)
	pid := make(chan int, 1)
	ended := make(chan error, 1)
	go func() {
		_, err := l.Wait(func(p int) { pid <- p })
		ended <- err
	}()
	first := <-pid
	h.close()
	if err := <-ended; err == nil {
		t.Error("the end of a task that runs was told")
	}
	h.attach()
	if tasks := h.c.Tasks(); len(tasks) != 3 || tasks[0].PID != 0 || tasks[2].PID != first {
		t.Errorf("the next agent is told %+v, want the process %d", tasks, first)
	}
	if err := h.c.Stop(0, s.Seq, true, "end of the test"); err != nil {
		t.Fatal(err)
	}
	if e := h.wait(h.openSlot(0, s.Seq)); e.ExitCode != 137 {
		t.Errorf("exit %+v", e)
	}
}

// TestAttachDuringStart: an agent that attaches while a task is being started learns its pid.
func TestAttachDuringStart(t *testing.T) {
	t.Parallel()
	h := newHarness(t, time.Minute)
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for len(h.c.Tasks()) == 0 { // a Spawn that is read after the agent has gone is dropped
		s := h.spawn("sleep 1000")
		s.Stdout = fifo // the start blocks until there is a reader
		h.start(h.openSlot(0, 0), s)
		time.Sleep(20 * time.Millisecond)
		h.close()
		reader := make(chan *os.File, 1)
		time.AfterFunc(100*time.Millisecond, func() {
			f, err := os.OpenFile(fifo, os.O_RDONLY|syscall.O_NONBLOCK, 0)
			if err != nil {
				t.Error(err)
			}
			reader <- f
		})
		h.attach()
		if f := <-reader; len(h.c.Tasks()) == 0 {
			f.Close()
		} else {
			t.Cleanup(func() { f.Close() })
		}
	}
	if task := h.c.Tasks()[0]; task.PID == 0 {
		t.Errorf("the next agent is told %+v", task)
	}
}

// TestGone: once the end of a supervisor that was killed has been waited for, there
// is no process of it, and what it ran is nobody's child.
func TestGone(t *testing.T) {
	t.Parallel()
	h := newHarness(t, time.Minute)
	h.start(h.openSlot(0, 0), h.spawn("exec sleep 1000"))
	if err := syscall.Kill(h.c.PID(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	<-h.c.Done()
	h.c.WaitExited(t.Context())
	if err := syscall.Kill(h.c.PID(), 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("the process is still there: %v", err)
	}
	other, cancel := context.WithCancel(t.Context())
	cancel()
	(&Client{exited: make(chan struct{})}).WaitExited(other) // does not wait for what does not end
	(&Client{}).WaitExited(t.Context())                      // nor for what is not our child
}
