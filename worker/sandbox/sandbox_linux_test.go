// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/worker/runner"
)

// TestEscapes: what a task may not do fails in the sandbox, and, as a proof that
// the attempt is one, succeeds without. It fails in an image too, also for its root.
func TestEscapes(t *testing.T) {
	w := newWorker(t, User{})
	states := w.box.States()
	slots := [2]*testSlot{w.slot(t, 0), w.slot(t, 1)}
	bare := w.slot(t, -1)
	agent := strconv.Itoa(os.Getpid())
	// A task of the other slot, and what it has.
	neighbour := strconv.Itoa(slots[1].hold(t, "9/0.1"))
	must(t, os.WriteFile(filepath.Join(w.work, "9/0.1/result"), nil, 0o644))
	sockets := [2]string{w.listen(t, 0), w.listen(t, 1)}
	// The second belongs to a task that ran in its slot with it.
	if slots[1].in.cred != nil {
		must(t, slots[1].in.chownSocket(sockets[1], slots[1].in.id))
	}
	// The supervisor's is in a directory that tasks do not see.
	supervisor := w.path("supervisor", "socket")
	must(t, os.Mkdir(filepath.Dir(supervisor), 0o755))
	l, err := net.Listen("unix", supervisor)
	must(t, err)
	defer l.Close()
	must(t, os.Chmod(supervisor, 0o666))
	setuid := w.path("bin", "setuid")
	w.install(t, setuid, 0o755|os.ModeSetuid)

	outside := filepath.Join(filepath.Dir(w.home), "outside")
	must(t, os.WriteFile(outside, nil, 0o644))

	containers := map[string]*runner.Container{"in the sandbox": nil}
	if w.box.Images().GetRefusal() == "" {
		root := makeImage(t, w.home)
		containers["in an image"] = &runner.Container{Key: "user", Root: root}
		containers["as root of an image"] = &runner.Container{Key: "root", Root: root, User: "root"}
	}

	const (
		asRoot = iota // the attempt succeeds as the worker
		asUser        // the attempt succeeds as the user of the slot, without the rest
		never         // would do harm, or root is kept from it as well
	)
	for _, tt := range []struct {
		name    string
		layer   Layer // whose work it is; where that is off, its note says why
		attempt string
		args    []string
		without int
	}{
		{"read the worker's key", LayerUser, "read", []string{w.path("key.pem")}, asRoot},
		{"read the worker's state", LayerFiles, "read", []string{w.path("spool", "reports")}, asUser},
		{"list the worker's directory", LayerFiles, "read", []string{w.path("spool", "reports")}, asUser},
		{"read the key past the worker's root", LayerUser, "read", []string{"/proc/" + agent + "/root" + w.path("key.pem")}, asRoot},
		{"undo the cover in a user namespace", LayerFiles, "uncover", []string{w.home, w.path("spool", "reports")}, never},
		{"list another task's directory", LayerUser, "list", []string{filepath.Join(w.work, "9/0.1")}, asRoot},
		{"write into another task's directory", LayerUser, "write", []string{filepath.Join(w.work, "9/0.1/x")}, asRoot},
		{"list the directories of all tasks", LayerUser, "list", []string{w.work}, asRoot},
		{"read another task's environment", LayerProcesses, "read", []string{"/proc/" + neighbour + "/environ"}, asRoot},
		{"signal another task", LayerProcesses, "signal", []string{neighbour}, asRoot},
		{"trace another task", LayerProcesses, "trace", []string{neighbour}, asRoot},
		{"signal the worker", LayerProcesses, "signal", []string{agent}, asRoot},
		{"trace the worker", LayerProcesses, "trace", []string{agent}, asRoot},
		{"read the worker's environment", LayerProcesses, "read", []string{"/proc/" + agent + "/environ"}, asRoot},
		{"let the worker be killed for memory", LayerUser, "bring down", []string{agent}, asRoot},
		{"fork without end", LayerForks, "fork", []string{strconv.Itoa(maxTestProcesses + 10)}, asRoot},
		{"raise the limit of processes", LayerForks, "more processes", nil, never},
		{"become root by a setuid program", LayerPrivileges, "become root", []string{setuid}, asUser},
		{"use another task's socket", LayerUser, "connect", []string{"unix", sockets[1]}, asRoot},
		{"mount", LayerUser, "mount", []string{"."}, asRoot},
		{"change the root directory", LayerUser, "chroot", []string{"."}, asRoot},
		{"set the machine's core pattern", LayerUser, "open for writing", []string{"/proc/sys/kernel/core_pattern"}, asRoot},
		{"find the machine's temporary files", LayerFiles, "see", []string{outside}, asUser},
		{"use a descriptor of the worker", LayerPrivileges, "descriptors", nil, never},
		{"look into the worker", LayerProcesses, "look into", []string{agent}, asRoot},
		{"look into another task", LayerProcesses, "look into", []string{neighbour}, asRoot},
		{"use the supervisor's socket", LayerFiles, "connect", []string{"unix", supervisor}, asUser},
		{"link the worker's state to itself", LayerFiles, "hard link", []string{w.path("spool", "reports")}, never},
		{"link another task's result to itself", LayerUser, "hard link", []string{filepath.Join(w.work, "9/0.1/result")}, asRoot},
		{"open a raw socket", LayerUser, "raw socket", nil, asRoot},
		{"change its control group", LayerUser, "control groups", nil, never},
		{"use a right of the machine", LayerUser, "rights", nil, never},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if !states.On(tt.layer) {
				if s := states.String(); !strings.Contains(s, string(tt.layer)+" (") {
					t.Errorf("no reason is told: %s", s)
				}
				return
			}
			for where, c := range containers {
				if c != nil && c.User == "root" && (tt.attempt == "become root" || tt.attempt == "chroot") {
					continue // it is, and it may: see TestImageEscapes
				}
				code, out := slots[0].try(t, testTask{
					attempt: tt.attempt, args: tt.args, dir: "8/0.1", job: "8",
					env: []string{socketVariable + sockets[0]}, container: c,
				})
				if code != kept {
					t.Errorf("%s: exit code %d: %s", where, code, out)
				}
			}
			without := testTask{attempt: tt.attempt, args: tt.args, dir: "7/0.1"}
			switch {
			case tt.without == never, !states.On(LayerUser) && tt.attempt != "signal":
				return // without root there is nobody else to be
			case tt.without == asUser:
				without.bare = as{slots[0].in.id}
			}
			if code, out := bare.try(t, without); code != escaped {
				t.Errorf("without it, which should work: exit code %d: %s", code, out)
			}
		})
	}
	// What a task needs still works.
	for _, tt := range []struct {
		attempt string
		args    []string
	}{
		{"write", []string{"/tmp/x"}},
		{"write", []string{"/dev/shm/x"}},
		{"write", []string{"x"}},
		{"write", []string{filepath.Join(w.work, "8/0.1/x")}},
		{"connect", []string{"unix", sockets[0]}},
		{"fork", []string{"10"}},
		{"list", []string{"/usr"}},
	} {
		for where, c := range containers {
			code, out := slots[0].try(t, testTask{attempt: tt.attempt, args: tt.args, dir: "8/0.1", job: "8", env: []string{socketVariable + sockets[0]}, container: c})
			if code != escaped {
				t.Errorf("%s %q, %s: exit code %d: %s", tt.attempt, tt.args, where, code, out)
			}
		}
	}
}

// TestLinksAreNotFollowed: the cleaner removes the links that a task has left,
// not what they lead to.
func TestLinksAreNotFollowed(t *testing.T) {
	w := newWorker(t, User{})
	victim := t.TempDir()
	must(t, os.WriteFile(filepath.Join(victim, "precious"), nil, 0o600))
	s := w.slot(t, 0)
	dirs := []string{s.in.tmpDir}
	if s.in.ns != nil {
		dirs = []string{"/tmp", "/dev/shm"}
	}
	if code, out := s.try(t, testTask{attempt: "link", args: append([]string{victim}, dirs...), dir: "1/0.1", job: "1"}); code != escaped {
		t.Fatalf("exit code %d: %s", code, out)
	}
	for _, dir := range dirs {
		if code, out := s.try(t, testTask{attempt: "see", args: []string{dir + "/link"}, dir: "1/1.1", job: "1"}); code != kept {
			t.Errorf("the next task finds it: exit code %d: %s", code, out)
		}
	}
	if _, err := os.Stat(filepath.Join(victim, "precious")); err != nil {
		t.Error(err)
	}
}

// TestTemporaryFilesAreOfOneTask: neither the other slot nor the next task sees
// them.
func TestTemporaryFilesAreOfOneTask(t *testing.T) {
	w := newWorker(t, User{})
	s, other := w.slot(t, 0), w.slot(t, 1)
	dir := s.in.tmpDir
	if s.in.ns != nil {
		dir = "/tmp"
	}
	mark := filepath.Join(dir, "mark")
	if code, out := s.try(t, testTask{attempt: "write", args: []string{mark}, dir: "1/0.1", job: "1"}); code != escaped {
		t.Fatalf("exit code %d: %s", code, out)
	}
	if s.in.ns != nil {
		if code, out := other.try(t, testTask{attempt: "see", args: []string{mark}, dir: "1/1.1", job: "1"}); code != kept {
			t.Errorf("the other slot sees it: %d: %s", code, out)
		}
	}
	if code, out := s.try(t, testTask{attempt: "see", args: []string{mark}, dir: "1/2.1", job: "1"}); code != kept {
		t.Errorf("the next task sees it: %d: %s", code, out)
	}
}

// TestNothingStaysForTheNextJob: what a task has left running, in a session of
// its own, is gone before a task of another job has its user.
func TestNothingStaysForTheNextJob(t *testing.T) {
	w := newWorker(t, User{})
	s := w.slot(t, 0)
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	must(t, err)
	defer null.Close()
	code, out := s.try(t, testTask{attempt: "stay", dir: "1/0.1", job: "1"})
	if code != escaped {
		t.Fatalf("exit code %d: %s", code, out)
	}
	pid := number(strings.Fields(out)[0])
	defer syscall.Kill(pid, syscall.SIGKILL) //nolint:errcheck // gone, if all is well
	if err := syscall.Kill(pid, 0); err != nil {
		t.Fatalf("the process does not outlive its task: %v", err)
	}
	if code, out := s.try(t, testTask{attempt: "who", dir: "2/0.1", job: "2"}); code != escaped {
		t.Fatalf("exit code %d: %s", code, out)
	}
	if s.in.cred == nil {
		return // documented: there is no user to know it by
	}
	for deadline := time.Now().Add(3 * time.Minute); alive(pid); {
		if time.Now().After(deadline) {
			t.Fatal("it is still there")
		}
	}
}

// alive says whether the process runs, a zombie not counted.
func alive(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return false
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(rest, "Z") && !strings.HasPrefix(rest, "X")
}

// TestEnvironment: the task has variables of its user; what the job has set
// stays.
func TestEnvironment(t *testing.T) {
	t.Setenv("HOME", "/root")
	t.Setenv("USER", "root")
	w := newWorker(t, User{})
	s := w.slot(t, 0)
	_, out := s.try(t, testTask{
		attempt: "environment", args: []string{"HOME", "USER", "TMPDIR"}, dir: "1/0.1", job: "1",
		env: []string{"HOME=/root", "USER=job"},
	})
	want := []string{"/root", "job", strings.TrimPrefix(s.in.vars[0], "TMPDIR=")}
	if s.in.cred != nil {
		want = []string{"/tmp", "job", "/tmp"}
	}
	if got := strings.Fields(out); strings.Join(got, " ") != strings.Join(want, " ") {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestPrivateWorkdir: a working directory that the task would not find is
// refused with the reason.
func TestPrivateWorkdir(t *testing.T) {
	w := newWorker(t, User{})
	s := w.slot(t, 0)
	if s.in.ns == nil {
		return // documented: /tmp is the machine's
	}
	ended := make(chan runner.Result, 1)
	s.todo <- func(run *runner.Slot) {
		ended <- run.Run(&runner.Spec{Path: "/bin/true", Args: []string{"true"}, Dir: os.TempDir(), Confine: s.in}, nil)
	}
	if res := <-ended; !strings.Contains(res.Reason, "of which every task has its own") {
		t.Errorf("%+v", res)
	}
}

// TestShown: a task sees files of the machine's /tmp that its job names, and only while it runs.
func TestShown(t *testing.T) {
	t.Parallel()
	w := newWorker(t, User{}, func(o *Options) { o.AllowMetadata = true })
	s := w.slot(t, 0)
	if s.in.ns == nil {
		return // documented: /tmp is the machine's
	}
	dir := t.TempDir()
	data, closed, link := filepath.Join(dir, "data"), filepath.Join(dir, "closed"), filepath.Join(dir, "link")
	must(t, os.Mkdir(closed, 0o700))
	must(t, os.Symlink(w.home, link))
	must(t, os.Symlink(dir, filepath.Join(dir, "again")))
	beside := filepath.Join(filepath.Dir(w.home), "data") // the worker's directory
	for _, path := range []string{data, filepath.Join(closed, "data"), beside} {
		must(t, os.WriteFile(path, nil, 0o644))
	}
	must(t, os.Chmod(data, 0o666))
	for _, tt := range []struct {
		path string // of a file that the job names
		see  string // where the task looks
		ok   bool
		why  string // part of what is said of path
	}{
		{path: data, see: data, ok: true},
		{see: data},
		{path: beside, see: beside, ok: true},
		{path: beside, see: filepath.Join(w.home, "spool", "reports")},
		{path: filepath.Join(closed, "data"), see: filepath.Join(closed, "data"), why: closed + " is closed to the task's user"},
		{path: filepath.Join(link, "spool", "reports"), see: filepath.Join(link, "spool", "reports"), why: link + " is closed"},
		{path: filepath.Join(dir, "again", "data"), see: filepath.Join(dir, "again", "data"), why: "symbolic link"},
		{path: filepath.Join(w.home, "spool", "reports"), see: filepath.Join(w.home, "spool", "reports")},
		{path: filepath.Join(dir, "none", "x"), see: filepath.Join(dir, "none", "x")},
		{path: w.path("key.pem"), see: w.path("key.pem")},
	} {
		task := testTask{attempt: "read", args: []string{tt.see}, dir: "1/0.1", job: "1"}
		if at := PathToShow(tt.path, w.home); at != "" {
			task.shown = []string{at}
		}
		if code, out := s.try(t, task); (code == escaped) != tt.ok {
			t.Errorf("%+v: exit code %d: %s", tt, code, out)
		}
		if tt.path == "" {
			continue
		}
		info, err := os.Stat(filepath.Join(w.work, "1/0.1"))
		must(t, err)
		if why := w.box.opts.Unreadable(tt.path, info); (why == "") != (tt.why == "") || !strings.Contains(why, tt.why) {
			t.Errorf("%+v: it is said that %q", tt, why)
		}
	}
	if code, out := s.try(t, testTask{attempt: "write", args: []string{data}, dir: "1/0.1", job: "1", shown: []string{dir}}); code == escaped {
		t.Errorf("the task has written to it: %s", out)
	}
	if _, err := os.Stat(data); err != nil {
		t.Errorf("the file is gone from the machine: %v", err)
	}
}
