// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/worker/runner"
)

// testWorker is a worker with two slots whose tasks try to escape.
type testWorker struct {
	home, work, sock, bin string
	box                   *Sandbox
	run                   *runner.Runner
}

const (
	maxTestProcesses = 100
	// noLinger keeps a program that was built to detect races from waiting a
	// second for some before it ends.
	noLinger = "GORACE=atexit_sleep_ms=0"
)

// newWorker lays out a worker's data directory, with what tasks must not get,
// in a place that the users of tasks can reach.
func newWorker(t *testing.T, user User, change ...func(*Options)) *testWorker {
	t.Helper()
	base := t.TempDir()
	for dir := base; dir != os.TempDir() && dir != "/"; dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	w := &testWorker{home: filepath.Join(base, "home")}
	w.work, w.sock, w.bin = filepath.Join(w.home, "work"), filepath.Join(w.home, "sock"), filepath.Join(w.home, "bin")
	for _, dir := range []string{w.work, w.sock, w.bin, filepath.Join(w.home, "spool")} {
		must(t, os.MkdirAll(dir, 0o755))
	}
	must(t, os.WriteFile(w.path("key.pem"), []byte("secret"), 0o600))
	// Readable by all: only the file system of the slot hides it.
	must(t, os.WriteFile(w.path("spool", "reports"), []byte("state"), 0o644))
	w.install(t, w.path("bin", "task"), 0o755)
	if !user.None && user.First == 0 && os.Geteuid() == 0 {
		// Not the range of real workers of this machine.
		user.First, user.Last = 1_900_000_000, 1_900_000_000+64*blockSize-1
	}
	opts := Options{
		Home: w.home, Work: w.work, Visible: []string{w.work, w.sock}, ReadOnly: []string{w.bin},
		User: user, MaxProcesses: maxTestProcesses,
		AllowMetadata: true, // TestMetadata tries the routing rules in a network of its own
	}
	for _, f := range change {
		f(&opts)
	}
	var err error
	w.box, err = Open(opts)
	must(t, err)
	t.Cleanup(func() { must(t, w.box.Close()) })
	w.run, err = runner.New(runner.Options{NoCgroups: true})
	must(t, err)
	t.Cleanup(func() { must(t, w.run.Close()) })
	return w
}

func (w *testWorker) path(elem ...string) string {
	return filepath.Join(append([]string{w.home}, elem...)...)
}

// install copies this program.
func (w *testWorker) install(t *testing.T, path string, mode os.FileMode) {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	b, err := os.ReadFile(self)
	must(t, err)
	must(t, os.WriteFile(path, b, 0o755))
	must(t, os.Chmod(path, mode))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testSlot runs tasks on a goroutine of its own.
type testSlot struct {
	w    *testWorker
	in   *Slot
	todo chan func(*runner.Slot)
}

// slot opens slot n, or with n < 0 one that is confined by c alone.
func (w *testWorker) slot(t *testing.T, n int) *testSlot {
	t.Helper()
	s := &testSlot{w: w, todo: make(chan func(*runner.Slot))}
	opened, ended := make(chan error, 1), make(chan struct{})
	runner.Go(func() {
		defer close(ended)
		run := w.run.NewSlot()
		defer run.Close()
		var err error
		if n >= 0 {
			s.in, err = w.box.Slot(n)
		}
		if opened <- err; err != nil {
			return
		}
		for f := range s.todo {
			f(run)
		}
		if s.in != nil {
			if err := s.in.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	must(t, <-opened)
	t.Cleanup(func() {
		close(s.todo)
		<-ended
	})
	return s
}

// as runs tasks as a user, with nothing else of a sandbox.
type as struct{ id identity }

func (a as) Enter(attr *syscall.ProcAttr, _ []string) error {
	attr.Sys.Credential = &syscall.Credential{Uid: a.id.uid, Gid: a.id.gid}
	return nil
}

func (a as) Leave(attr *syscall.ProcAttr) { attr.Sys.Credential = nil }

type testTask struct {
	attempt string
	args    []string
	dir     string // below work
	job     string
	env     []string
	bare    runner.Confinement // in place of the slot's
	stdin   *os.File
	shown   []string
	owner   runner.Owner
	sharing runner.Sharing
	limits  runner.Limits
	// program, in container, runs in place of this one.
	program   string
	container *runner.Container
	started   chan<- *runner.Task // gets the task, beside which programs may run
}

// start runs the task and answers its output and its end.
func (s *testSlot) start(t *testing.T, task testTask) (*os.File, <-chan runner.Result) {
	t.Helper()
	dir := filepath.Join(s.w.work, task.dir)
	must(t, os.MkdirAll(dir, 0o755))
	out, in, err := os.Pipe()
	must(t, err)
	spec := runner.Spec{
		Path: s.w.path("bin", "task"), Args: append([]string{"task"}, task.args...), Dir: dir,
		Env: append([]string{attemptVariable + "=" + task.attempt, noLinger, jobVariable + task.job}, task.env...),
	}
	spec.Stdout, spec.Stderr, spec.Shown, spec.Sharing = int(in.Fd()), int(in.Fd()), task.shown, task.sharing
	spec.Container, spec.Limits, spec.Host = task.container, task.limits, task.started != nil
	spec.Owner = task.owner
	if task.program != "" {
		spec.Path, spec.Args[0] = task.program, task.program
	}
	if task.stdin != nil {
		spec.Stdin = int(task.stdin.Fd())
	}
	switch {
	case task.bare != nil:
		spec.Confine = task.bare
	case s.in != nil:
		spec.Confine = s.in
	}
	ended := make(chan runner.Result, 1)
	s.todo <- func(run *runner.Slot) {
		res := run.Run(&spec, func(started *runner.Task) {
			_ = in.Close()
			if task.started != nil {
				task.started <- started
			}
		})
		_ = in.Close()
		ended <- res
	}
	return out, ended
}

func (s *testSlot) try(t *testing.T, task testTask) (int, string) {
	t.Helper()
	out, ended := s.start(t, task)
	b, err := io.ReadAll(out)
	must(t, err)
	must(t, out.Close())
	res := <-ended
	return res.ExitCode, strings.TrimSpace(string(b) + " " + res.Reason)
}

// hold runs a task that waits until the test ends, and answers its process.
func (s *testSlot) hold(t *testing.T, dir string) int {
	t.Helper()
	end, stop, err := os.Pipe()
	must(t, err)
	out, ended := s.start(t, testTask{attempt: "wait", dir: dir, stdin: end})
	var line [3]byte
	if _, err := io.ReadFull(out, line[:]); err != nil {
		t.Fatalf("task did not start: %v: %+v", err, <-ended)
	}
	t.Cleanup(func() {
		_ = stop.Close()
		<-ended
		_ = end.Close()
		_ = out.Close()
	})
	return s.w.child(t, dir)
}

// child finds the process by its working directory; another run of these tests on
// the machine has one of the same name.
func (w *testWorker) child(t *testing.T, dir string) int {
	t.Helper()
	procs, err := filepath.Glob("/proc/[0-9]*")
	must(t, err)
	for _, p := range procs {
		status, err := os.ReadFile(p + "/status")
		if err != nil || !strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", os.Getpid())) {
			continue
		}
		if cwd, err := os.Readlink(p + "/cwd"); err == nil && strings.HasSuffix(cwd, filepath.Join("/work", dir)) {
			return number(filepath.Base(p))
		}
	}
	t.Fatal("the task is not found")
	return 0
}

// listen makes the socket of slot n.
func (w *testWorker) listen(t *testing.T, n int) string {
	t.Helper()
	path := filepath.Join(w.sock, strconv.Itoa(n)+".sock")
	l, err := net.Listen("unix", path)
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return path
}

// spec is a task in no directory of its own.
func (w *testWorker) spec(attempt string, args ...string) *runner.Spec {
	return &runner.Spec{
		Path: w.path("bin", "task"), Args: append([]string{"task"}, args...), Dir: "/",
		Env: []string{attemptVariable + "=" + attempt, noLinger},
	}
}
