// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/worker/runner"
)

var _ runner.Sharer = (*Slot)(nil)

// rankOf makes a task that is one of the ranks of job 1, in the attempt with that lease.
func rankOf(lease, ranks int) func(rank int, attempt string, args ...string) testTask {
	return func(rank int, attempt string, args ...string) testTask {
		return testTask{
			attempt: attempt, args: args, job: "1", dir: fmt.Sprintf("1/%d.%d", rank, lease),
			sharing: runner.Sharing{Name: "1." + strconv.Itoa(lease), Tasks: ranks},
		}
	}
}

// expect runs a task and returns what it has printed.
func (s *testSlot) expect(t *testing.T, want int, task testTask) string {
	t.Helper()
	code, out := s.try(t, task)
	if code != want {
		t.Fatalf("%s %q in %s: exit code %d, want %d: %s", task.attempt, task.args, task.dir, code, want, out)
	}
	return out
}

// TestRanksShare: ranks reach each other's sockets and files, also those of a rank that has ended. Another
// job does not, even in the slot of that rank, and the next attempt finds nothing.
func TestRanksShare(t *testing.T) {
	w := newWorker(t, User{})
	first, second := w.slot(t, 0), w.slot(t, 1)
	rank := rankOf(5, 6) // five of them one after the other in the second slot
	other := func(attempt string, args ...string) testTask {
		return testTask{attempt: attempt, args: args, job: "2", dir: "2/0.1"}
	}
	file := filepath.Join(second.expect(t, escaped, rank(1, "environment", "TMPDIR")), "mark")
	if w.box.hasNamespaces {
		file = "/dev/shm/mark"
	}
	writer := rank(2, "write", file)
	taskSocket := w.listen(t, 1)
	writer.env = []string{socketVariable + taskSocket}
	second.expect(t, escaped, writer)
	if info, err := os.Stat(taskSocket); err != nil || info.Sys().(*syscall.Stat_t).Uid != w.box.own.uid {
		t.Errorf("the socket of a rank that has ended stays open to the others: %v", err)
	}

	socket := "@" + w.home
	stdin, stop, err := os.Pipe()
	must(t, err)
	defer stdin.Close()
	defer stop.Close()
	listener := rank(0, "listen", socket)
	listener.stdin = stdin
	out, ended := first.start(t, listener)
	defer out.Close()
	if _, err := io.ReadFull(out, make([]byte, len("up\n"))); err != nil {
		t.Fatalf("the rank did not start: %+v", <-ended)
	}
	second.expect(t, escaped, rank(3, "connect", "unix", socket))
	if w.box.hasScopes {
		second.expect(t, kept, other("connect", "unix", socket))
	}
	if w.box.switchesUser {
		second.expect(t, kept, other("see", file))
		second.expect(t, kept, other("list", filepath.Join(w.work, "1/0.5")))
	}
	second.expect(t, escaped, rank(4, "read", file))
	stray := number(strings.Fields(second.expect(t, escaped, rank(5, "stay")))[0])
	if !w.box.switchesUser {
		must(t, syscall.Kill(stray, syscall.SIGKILL)) // documented: there is no user to know it by
	}
	must(t, stop.Close())
	if res := <-ended; res.ExitCode != escaped {
		t.Fatalf("rank 0 was disturbed: %+v", res)
	}
	waittest.Until(t, "the end of what a rank has left running", func() bool { return !alive(stray) })
	first.expect(t, kept, rankOf(6, 1)(0, "see", file))
	second.expect(t, kept, other("see", file))
}

// TestRanksNeedNoMoreUsers: a range with one user id for each slot is enough, also while a sandbox waits for
// a rank that never comes. A slot does not get the user of ranks whose directories are still being read.
func TestRanksNeedNoMoreUsers(t *testing.T) {
	if os.Geteuid() != 0 {
		return // there is one user
	}
	// The last id is kept free.
	first := uint32(1_899_000_000 + os.Getpid()%100_000*4)
	w := newWorker(t, User{First: first, Last: first + 2}, func(o *Options) { o.uidLocks = t.TempDir() })
	a, b := w.slot(t, 0), w.slot(t, 1)
	plain := testTask{attempt: "who", job: "2", dir: "2/0.1"}
	user := a.expect(t, escaped, rankOf(5, 2)(0, "who"))
	if got := b.expect(t, escaped, rankOf(5, 2)(1, "who")); got != user {
		t.Errorf("ranks run as %s and %s", user, got)
	}
	if a.expect(t, escaped, plain) == user {
		t.Errorf("another job has user %s, while slot 1 may still read its rank's files", user)
	}
	b.expect(t, escaped, rankOf(6, 2)(1, "who"))
	if got := b.expect(t, escaped, plain); got == a.expect(t, escaped, plain) {
		t.Errorf("both slots have user %s", got)
	}
}

// TestForkLimitOfRanks: ranks have the bound of one task each, where the worker may raise it. Other tasks
// keep theirs.
func TestForkLimitOfRanks(t *testing.T) {
	w := newWorker(t, User{})
	if !w.box.States().On(LayerForks) {
		return
	}
	missing, err := missingCapability(unix.CAP_SYS_RESOURCE)
	must(t, err)
	want := escaped
	if missing != "" {
		want = kept
	}
	s, tooMany := w.slot(t, 0), strconv.Itoa(maxTestProcesses+10)
	s.expect(t, want, rankOf(5, 2)(0, "fork", tooMany))
	s.expect(t, kept, testTask{attempt: "fork", args: []string{tooMany}, job: "2", dir: "2/0.1"})
}
