// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// state is the letter that the kernel has for what a process does; 0: it is not
// there.
func state(pid int) byte {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(b), ") ")
	return rest[0]
}

// beating starts a task that runs until the file "go" is there, and answers its
// process.
func (h *harness) beating(l *SlotClient, name string) (*Spawn, int) {
	h.t.Helper()
	s := h.spawn("echo $$ > " + name + "; while [ ! -e go ]; do sleep 0.01; done; exit 3")
	h.start(l, s)
	return s, h.pid(name)
}

func (h *harness) pid(name string) (pid int) {
	h.t.Helper()
	waittest.Until(h.t, "the process "+name, func() bool {
		b, err := os.ReadFile(filepath.Join(h.dir, name))
		if err == nil && strings.HasSuffix(string(b), "\n") {
			pid, err = strconv.Atoi(strings.TrimSpace(string(b)))
			return err == nil
		}
		return false
	})
	return pid
}

func (h *harness) lease(at clock.Moment, loss time.Duration) {
	h.t.Helper()
	if err := h.c.RenewLease(at, loss); err != nil {
		h.t.Fatal(err)
	}
}

// held: stopped, or waiting for a child of its that was stopped on its way to
// exec (vfork). To wait for one that is on its way is the same state for a moment.
func held(pid int) func() bool {
	return func() bool {
		switch state(pid) {
		case 'T':
			return true
		case 'D':
			b, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
			if err != nil {
				return false
			}
			for child := range strings.FieldsSeq(string(b)) {
				if n, err := strconv.Atoi(child); err == nil && state(n) == 'T' {
					return true
				}
			}
		}
		return false
	}
}

func goesOn(pid int) func() bool {
	return func() bool { s := state(pid); return s == 'S' || s == 'R' }
}

// TestHeldWhenSilent: the agent is there and says nothing for too long, as one
// that is stopped. Its tasks are held, and what it had sent is not started; when
// it speaks again all goes on.
func TestHeldWhenSilent(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	l0, l1 := h.openSlot(0, 0), h.openSlot(1, 0)
	first, pid := h.beating(l0, "first")
	h.lease(clock.Now(), 40*time.Millisecond)
	waittest.Until(t, "the first task to be held", held(pid))
	second := h.spawn("echo $$ > second; exit 4")
	h.start(l1, second)
	never := h.spawn("echo $$ > never")
	l2 := h.openSlot(2, 0)
	if err := h.c.Stop(2, never.Seq, true, "lost"); err != nil {
		t.Fatal(err)
	}
	h.start(l2, never)
	if e := h.wait(l2); e.Outcome != volleyv1.Outcome_OUTCOME_KILLED || e.Reason != "lost" {
		t.Errorf("a task that was stopped while none starts: %+v", e)
	}
	// Said long ago, as one finds it after the machine was suspended.
	h.lease(clock.Now().Add(-time.Hour), 40*time.Millisecond)
	h.lease(clock.Now(), 0) // does not know better
	if !held(pid)() || exists(filepath.Join(h.dir, "second"))() {
		t.Errorf("the first task is %c, the second was started: %v", state(pid), exists(filepath.Join(h.dir, "second"))())
	}
	h.lease(clock.Now(), time.Hour)
	waittest.Until(t, "the first task to go on", goesOn(pid))
	if e := h.wait(l1); e.ExitCode != 4 {
		t.Errorf("the second: %+v", e)
	}
	touch(t, h.dir, "go")
	if e := h.wait(l0); e.ExitCode != 3 || e.Seq != first.Seq {
		t.Errorf("the first: %+v", e)
	}
	if exists(filepath.Join(h.dir, "never"))() {
		t.Error("what was stopped before its start was started")
	}
}

// TestHeldWithoutAgent: the agent has died. Its tasks are held when others may
// have them; the next agent finds them, and they go on when it is in touch.
func TestHeldWithoutAgent(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	task, pid := h.beating(h.openSlot(0, 0), "task")
	const lease = 400 * time.Millisecond
	begin := clock.Now()
	h.lease(begin, lease)
	h.close()
	if s := state(pid); s == 'T' && clock.Since(begin) < lease {
		t.Errorf("the task is %c right after the death", s)
	}
	waittest.Until(t, "the task to be held", held(pid))
	h.attach()
	if n := len(h.c.Tasks()); n != 1 || !held(pid)() {
		t.Errorf("%d tasks, the one is %c; the agent was not in touch", n, state(pid))
	}
	l := h.openSlot(0, task.Seq)
	h.lease(clock.Now(), time.Hour)
	waittest.Until(t, "the task to go on", goesOn(pid))
	touch(t, h.dir, "go")
	if e := h.wait(l); e.ExitCode != 3 || e.Lost {
		t.Errorf("%+v", e)
	}
}

// TestHeldIsStopped: what is held and waited for in vain is killed, without the
// grace in which it would go on.
func TestHeldIsStopped(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 300*time.Millisecond)
	s := h.spawn("trap ': > asked' TERM; echo $$ > task; while :; do sleep 0.01; done")
	h.start(h.openSlot(0, 0), s)
	pid := h.pid("task")
	h.lease(clock.Now(), 40*time.Millisecond)
	waittest.Until(t, "the task to be held", held(pid))
	h.close()
	waittest.Until(t, "its end", func() bool { s := state(pid); return s == 0 || s == 'Z' })
	if exists(filepath.Join(h.dir, "asked"))() {
		t.Error("it was asked to stop, and went on for that")
	}
	waittest.Until(t, "word of it", func() bool {
		// With nothing to run it ends soon, and the next one finds what it has kept.
		if c, err := Attach(t.Context(), h.dir); errors.Is(err, ErrNotRunning) {
			h.launch(time.Minute)
		} else if err != nil {
			t.Fatal(err)
		} else {
			h.use(c)
		}
		for _, x := range h.c.Tasks() {
			if x.Seq == s.Seq && x.Exit != nil && x.Exit.Lost && x.Exit.ExitCode == 137 {
				return true
			}
		}
		h.close()
		return false
	})
}

// TestNotHeld: without a coordinator nobody has the tasks, and they go on without
// an agent, too. So they do before the first heartbeat.
func TestNotHeld(t *testing.T) {
	t.Parallel()
	for name, begin := range map[string]func(*harness, time.Duration){
		"no coordinator": func(h *harness, lease time.Duration) {
			h.lease(clock.Now(), lease)
			h.lease(clock.Now(), 0)
		},
		"nothing said": func(*harness, time.Duration) {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// A busy machine may let the lease end before the next word is read: what
			// is held for that is not with one that is longer than it ever hesitates.
			for lease := 200 * time.Millisecond; heldWithin(t, lease, begin); lease *= 2 {
				if t.Logf("held with a lease of %v", lease); lease > 10*time.Second {
					t.Fatal("held")
				}
			}
		})
	}
}

// heldWithin tells whether a task is ever held until it is stopped for want of an
// agent, three leases after begin.
func heldWithin(t *testing.T, lease time.Duration, begin func(*harness, time.Duration)) (was bool) {
	t.Helper()
	h := newHarness(t, 3*lease)
	_, pid := h.beating(h.openSlot(0, 0), "task")
	begin(h, lease)
	h.close()
	waittest.Until(t, "its end", func() bool {
		s := state(pid)
		was = was || s == 'T'
		return s == 0 || s == 'Z'
	})
	return was
}

// TestPlacesOfTasks: who holds a place under a limit is killed when no agent renews it in
// time, also when it was stopped before. One that comes before that goes on.
func TestPlacesOfTasks(t *testing.T) {
	t.Parallel()
	h := newHarness(t, 0)
	l0, l1 := h.openSlot(0, 0), h.openSlot(1, 0)
	const ttl = 2 * time.Second
	limited := func(l *SlotClient, name string) (*Spawn, int) {
		s := h.spawn("echo $$ > " + name + "; exec sleep 1000")
		s.PermitsRenewed, s.PermitTTL = clock.Now(), ttl
		h.start(l, s)
		return s, h.pid(name)
	}
	first, pid := limited(l0, "first")
	_, free := h.beating(l1, "free")
	if err := h.c.RenewPermits(clock.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	h.close()
	h.attach() // by now it has read that
	second, other := limited(h.openSlot(2, 0), "second")
	h.lease(clock.Now(), 40*time.Millisecond)
	waittest.Until(t, "the task to be held", held(other))
	h.close()
	waittest.Until(t, "the end of the second", func() bool { s := state(other); return s == 0 || s == 'Z' })
	if now := clock.Now(); now < second.PermitsRenewed.Add(ttl/2) {
		t.Errorf("ended after %s, its place was good for %s", now.Sub(second.PermitsRenewed), ttl)
	}
	if !held(pid)() || !held(free)() {
		t.Errorf("the first, which was renewed, is %c, and the one without a place %c", state(pid), state(free))
	}
	h.attach()
	for _, x := range h.c.Tasks() {
		switch {
		case x.Slot == 2 && (x.Exit == nil || !x.Exit.Lost || !strings.Contains(x.Exit.Reason, "limit")):
			t.Errorf("the second: %+v", x.Exit)
		case x.Slot == 0 && (x.Exit != nil || x.PermitsRenewed < first.PermitsRenewed.Add(time.Minute)):
			t.Errorf("the first: %+v", x)
		}
	}
}
