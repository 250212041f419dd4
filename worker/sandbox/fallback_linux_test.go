// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"bytes"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/runner"
)

// Users as whom a worker without root, and the tasks of one with it, are tried.
const (
	nobodyID  = 65534
	accountID = 1_899_999_999
)

// TestWithoutRoot: the same attempts, with a worker that is not root. What then
// holds is told, and holds.
func TestWithoutRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		return // all tests of this run are without root
	}
	base := t.TempDir()
	for dir := base; dir != os.TempDir(); dir = filepath.Dir(dir) {
		must(t, os.Chmod(dir, 0o755))
	}
	bin, tmp := filepath.Join(base, "sandbox.test"), filepath.Join(base, "tmp")
	(&testWorker{}).install(t, bin, 0o755)
	must(t, os.Mkdir(tmp, 0o700))
	must(t, os.Chown(tmp, nobodyID, nobodyID))
	c := exec.Command(bin, "-test.v")
	c.Dir, c.Env = tmp, []string{"TMPDIR=" + tmp, "PATH=" + os.Getenv("PATH"), noLinger}
	c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobodyID, Gid: nobodyID}}
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	for _, want := range []string{"PASS: TestEscapes/signal_the_worker", "PASS: TestTemporaryFilesAreOfOneTask", "PASS: TestRanksShare"} {
		if !bytes.Contains(out, []byte(want)) {
			t.Errorf("%q is missing in\n%s", want, out)
		}
	}
}

// TestStates: every layer is told of, and what does not hold is logged with its
// reason.
func TestStates(t *testing.T) {
	var logged bytes.Buffer
	states := newWorker(t, User{}, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&logged, nil)) }).box.States()
	if len(states) != len(allLayers) {
		t.Errorf("%d layers told of, want %d", len(states), len(allLayers))
	}
	for _, l := range states {
		if l.Note == "" {
			t.Errorf("%s: nothing is said", l.Layer)
		}
		if !l.On && !strings.Contains(logged.String(), "layer="+string(l.Layer)) {
			t.Errorf("%s is off, and not logged:\n%s", l.Layer, logged.String())
		}
	}
	root := os.Geteuid() == 0
	if got := states.On(LayerUser); got != root {
		t.Errorf("user layer %v, as root %v: %s", got, root, states)
	}
	if !states.On(LayerPrivileges) {
		t.Errorf("no-new-privileges does not hold: %s", states)
	}
	if scopes := haveScopes() == nil; scopes && !states.On(LayerProcesses) {
		t.Errorf("the kernel has scopes, which are not used: %s", states)
	}
}

// TestSwitchedOff: without a sandbox a task is as the worker, and that is said.
func TestSwitchedOff(t *testing.T) {
	w := newWorker(t, User{None: true})
	if got := w.box.States().String(); !strings.HasPrefix(got, "none: ") {
		t.Errorf("told: %s", got)
	}
	if code, out := w.slot(t, 0).try(t, testTask{attempt: "read", args: []string{w.path("key.pem")}, dir: "1/0.1"}); code != escaped {
		t.Errorf("exit code %d: %s", code, out)
	}
}

// TestOneAccount: with one user for all tasks they are kept from the worker, and
// by the kernel's scopes from each other's processes.
func TestOneAccount(t *testing.T) {
	user := User{First: accountID, Last: accountID, GID: accountID}
	if os.Geteuid() != 0 {
		if _, err := Open(Options{Home: t.TempDir(), User: User{First: 12345, Last: 12345}}); err == nil {
			t.Error("another user is promised without root")
		}
		return
	}
	w := newWorker(t, user)
	s, other := w.slot(t, 0), w.slot(t, 1)
	neighbour := strconv.Itoa(other.hold(t, "9/0.1"))
	for _, tt := range []struct {
		attempt, arg string
		on           bool
	}{
		{"read", w.path("key.pem"), true},
		{"signal", strconv.Itoa(os.Getpid()), true},
		{"signal", neighbour, haveScopes() == nil},
		{"trace", neighbour, haveScopes() == nil},
	} {
		want := escaped
		if tt.on {
			want = kept
		}
		if code, out := s.try(t, testTask{attempt: tt.attempt, args: []string{tt.arg}, dir: "8/0.1", job: "8"}); code != want {
			t.Errorf("%s %s: exit code %d, want %d: %s", tt.attempt, tt.arg, code, want, out)
		}
	}
}

// TestKillAllRefuses what would hit more than tasks.
func TestKillAllRefuses(t *testing.T) {
	t.Parallel()
	for _, ids := range [][2]uint32{{0, 5}, {5, 0}, {5, 5}} {
		if err := killAll(ids[0], ids[1]); err == nil {
			t.Errorf("killAll(%d, %d) is not refused", ids[0], ids[1])
		}
	}
}

// TestThreadsAreNotTouched: what the sandbox does to a thread stays on it.
func TestThreadsAreNotTouched(t *testing.T) {
	w := newWorker(t, User{})
	s := w.slot(t, 0)
	if code, out := s.try(t, testTask{attempt: "who", dir: "1/0.1"}); code != escaped {
		t.Fatalf("exit code %d: %s", code, out)
	}
	// This goroutine is not the slot's.
	if v, err := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0); err != nil || v != 0 {
		t.Errorf("no_new_privs of another thread: %d, %v", v, err)
	}
	if _, err := os.Stat(w.path("key.pem")); err != nil {
		t.Error(err)
	}
	// Nor has the slot's own thread lost its files after a task.
	seen := make(chan error, 1)
	s.todo <- func(*runner.Slot) {
		_, err := os.Stat(w.path("key.pem"))
		seen <- err
	}
	if err := <-seen; err != nil {
		t.Errorf("the slot's thread, after a task: %v", err)
	}
}

// TestWithoutMounts: as root in a container that may not mount, users alone keep
// tasks apart, each has a directory for temporary files, and a data directory
// that they cannot reach is refused.
func TestWithoutMounts(t *testing.T) {
	noWorlds := func(o *Options) { o.noNamespaces = true }
	w := newWorker(t, User{}, noWorlds)
	if states := w.box.States(); states.On(LayerFiles) || states.On(LayerUser) != (os.Geteuid() == 0) {
		t.Errorf("told: %s", states)
	}
	s, other := w.slot(t, 0), w.slot(t, 1)
	root := os.Geteuid() == 0
	mark := filepath.Join(s.in.tmpDir, "mark")
	for _, tt := range []struct {
		slot    *testSlot
		attempt string
		args    []string
		want    int
	}{
		{s, "write", []string{mark}, escaped},
		{s, "see", []string{mark}, kept}, // the next task
		{s, "write", []string{"x"}, escaped},
		{s, "read", []string{w.path("key.pem")}, map[bool]int{true: kept, false: escaped}[root]},
		{other, "list", []string{filepath.Dir(s.in.tmpDir)}, map[bool]int{true: kept, false: escaped}[root]},
		{other, "list", []string{filepath.Join(w.work, "1")}, map[bool]int{true: kept, false: escaped}[root]},
	} {
		if code, out := tt.slot.try(t, testTask{attempt: tt.attempt, args: tt.args, dir: strconv.Itoa(1 + tt.slot.in.number), job: "1"}); code != tt.want {
			t.Errorf("%s %q: exit code %d, want %d: %s", tt.attempt, tt.args, code, tt.want, out)
		}
	}
	if !root {
		return
	}
	closed := t.TempDir()
	must(t, os.Chmod(closed, 0o700))
	home := filepath.Join(closed, "home")
	_, err := Open(Options{Home: home, Work: filepath.Join(home, "work"), Visible: []string{filepath.Join(home, "work")}, noNamespaces: true, AllowMetadata: true})
	if err == nil || !strings.Contains(err.Error(), "--task-user none") {
		t.Errorf("a directory that tasks cannot reach: %v", err)
	}
}

// TestFirstThread: a slot on the first thread of the process, whose domain the
// kernel takes for that of all of it, would let tasks signal the worker.
func TestFirstThread(t *testing.T) {
	w := newWorker(t, User{})
	answer := make(chan error)
	onFirstThread <- func() {
		if unix.Gettid() != unix.Getpid() {
			answer <- errBroken
			return
		}
		_, err := w.box.Slot(0)
		answer <- err
	}
	if err := <-answer; err == nil || !strings.Contains(err.Error(), "first thread") {
		t.Errorf("a slot on it: %v", err)
	}
}
