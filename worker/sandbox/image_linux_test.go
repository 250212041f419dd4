// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	"github.com/volley-batch/volley/worker/runner"
)

var _ runner.ImageConfinement = (*Slot)(nil)

// imagePrograms are the files of this machine that test images have, with the libraries of this program.
var imagePrograms = sync.OnceValue(func() []string {
	files := []string{"/bin/sh", "/bin/cat", "/bin/sleep", "/bin/true", "/usr/bin/id", "/usr/bin/stat"}
	self, _ := os.Executable()
	out, _ := exec.Command("ldd", append([]string{self}, files...)...).Output() // it fails for a static one
	for word := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(word, "/") && !strings.HasSuffix(word, ":") && !slices.Contains(files, word) {
			files = append(files, word)
		}
	}
	return files
})

// makeImage unpacks an image below home, where a worker has them.
func makeImage(t testing.TB, home string) string {
	t.Helper()
	root := filepath.Join(home, "images", "1")
	for _, path := range imagePrograms() {
		b, err := os.ReadFile(path)
		must(t, err)
		putFile(t, root+path, string(b), 0o755)
	}
	putFile(t, root+"/etc/passwd", "root:x:0:0::/root:/bin/sh\napp:x:1000:1001::/home/app:/bin/sh", 0o644)
	putFile(t, root+"/etc/group", "root:x:0:\napp:x:1001:\nstaff:x:50:\n", 0o644)
	putFile(t, root+"/home/app/private", "of the image\n", 0o600)
	must(t, os.Symlink("../run/gone", root+"/etc/resolv.conf"))
	return root
}

func putFile(t testing.TB, path, content string, mode os.FileMode) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(content), mode))
	must(t, os.Chmod(path, mode))
}

// image returns a container, and skips the test where there can be none.
func (w *testWorker) image(t *testing.T) runner.Container {
	t.Helper()
	if refusal := w.box.Images().GetRefusal(); refusal != "" {
		// Another program shows that it is the machine.
		if exec.Command("unshare", "--user", "--map-root-user", "--mount", "true").Run() == nil && !strings.Contains(refusal, "Linux 5") {
			t.Fatal(refusal)
		}
		t.Skip(refusal)
	}
	return runner.Container{Key: "image", Root: makeImage(t, w.home)}
}

// shell is a task of job 1 that runs a script in a container.
func shell(c runner.Container, script string) testTask {
	return testTask{program: "sh", args: []string{"-ec", script}, container: &c, job: "1", dir: "1/0.1", env: []string{"PATH=/usr/bin:/bin"}}
}

// prints runs a task that must succeed with that output. Line ends count as spaces.
func (s *testSlot) prints(t *testing.T, task testTask, want string) {
	t.Helper()
	code, out := s.try(t, task)
	out, _, _ = strings.Cut(out, "files that it wrote to ") // the remark follows the output
	if code != 0 || strings.Join(strings.Fields(out), " ") != want {
		t.Errorf("%q: exit code %d, output %q, want %q", task.args, code, out, want)
	}
}

// fails runs a task that must fail with that text in its output or reason.
func (s *testSlot) fails(t *testing.T, task testTask, want string) {
	t.Helper()
	if _, out := s.try(t, task); !strings.Contains(out, want) {
		t.Errorf("%s %q: got %q, want %q in it", task.program, task.args, out, want)
	}
}

// bothWays runs a test with a sandbox and without one.
func bothWays(t *testing.T, test func(*testing.T, *testWorker)) {
	for name, user := range map[string]User{"sandbox": {}, "none": {None: true}} {
		t.Run(name, func(t *testing.T) { test(t, newWorker(t, user)) })
	}
}

// TestImageFiles: a task sees the image and its own directory. What it changes is its own.
func TestImageFiles(t *testing.T) {
	bothWays(t, func(t *testing.T, w *testWorker) {
		c, s := w.image(t), w.slot(t, 0)
		dir := filepath.Join(w.work, "1/0.1")
		s.prints(t, shell(c, `cat /home/app/private; pwd; echo $HOME $TMPDIR; test ! -e /etc/os-release -a -e /sys/kernel; echo kept >/dev/stdout; echo x >result`), "of the image "+dir+" /tmp /tmp kept")
		info, err := os.Stat(filepath.Join(dir, "result"))
		must(t, err)
		if uid := info.Sys().(*syscall.Stat_t).Uid; uid != s.in.id.uid {
			t.Errorf("its result belongs to %d, want %d", uid, s.in.id.uid)
		}
		hosts, err := os.ReadFile("/etc/resolv.conf")
		must(t, err)
		s.prints(t, shell(c, `cat /etc/resolv.conf`), strings.Join(strings.Fields(string(hosts)), " "))

		// The directory of a layout is in the table of its mounts.
		layout := func(c runner.Container, script string) string {
			out := s.expect(t, 0, shell(c, script+`; cat /proc/self/mountinfo`))
			_, rest, _ := strings.Cut(out, "/"+layoutsDir+"/")
			name, _, _ := strings.Cut(rest, "/")
			return name
		}
		other := c
		other.Key = "other"
		first := layout(c, `echo x >/tmp/a; echo x >/var/tmp/b; echo x >/dev/shm/c`)
		if layout(other, "true") == first || layout(c, `test ! -e /tmp/a -a ! -e /var/tmp/b -a ! -e /dev/shm/c`) != first {
			t.Error("the mounts are not kept for each key")
		}
		s.prints(t, shell(c, `echo changed >/home/app/private; echo x >>/etc/hosts; echo x >/new; cat /home/app/private`), "changed")
		s.prints(t, shell(c, `cat /home/app/private; test ! -e /new`), "of the image")
		// A task without an image follows on the same thread.
		s.expect(t, escaped, testTask{attempt: "see", args: []string{"/etc/os-release"}, job: "1", dir: "1/1.1"})

		c.Key, c.ReadOnly, c.Directory, c.SharedMemoryBytes = "read-only", true, "/srv/app", 1<<20
		s.prints(t, shell(c, `pwd; echo x >/tmp/a; echo $(($(stat -f -c '%b*%S' /dev/shm)))`), "/srv/app 1048576")
		s.fails(t, shell(c, `echo x >/home/app/private`), "Read-only file system")
	})
}

// TestImageUsers: a task is whom its job names, and the slot's user to the node.
func TestImageUsers(t *testing.T) {
	bothWays(t, func(t *testing.T, w *testWorker) {
		c, s := w.image(t), w.slot(t, 0)
		for user, want := range map[string]string{
			"root": "0 0 root /tmp", "app": "1000 1001 app /home/app", "1000:staff": "1000 50 app /home/app", "4242:7": "4242 7 volley-task /tmp",
		} {
			c.Key, c.User = user, user
			s.prints(t, shell(c, `id -u; id -g; id -un; echo $HOME; echo x >/home/app/private; echo x >/dev/stdout >"$(id -u)"`), want)
			info, err := os.Stat(filepath.Join(w.work, "1/0.1", strings.Fields(want)[0]))
			if err != nil || info.Sys().(*syscall.Stat_t).Uid != s.in.id.uid {
				t.Errorf("the file of %s is not that of the slot's user: %v", user, err)
			}
		}
	})
}

// TestImageHome: a task whose job names no user has the home of the image's, if it can write there.
func TestImageHome(t *testing.T) {
	bothWays(t, func(t *testing.T, w *testWorker) {
		c, s := w.image(t), w.slot(t, 0)
		must(t, os.Mkdir(c.Root+"/root", 0o550))
		uid := strings.TrimSpace(s.expect(t, 0, shell(c, "id -u")))
		for user, want := range map[string]string{"": "/root", "~app": "/home/app", "~1000:none": "/home/app", "~ann": "/tmp"} {
			c.Key, c.User = "as "+user, user
			s.prints(t, shell(c, `echo x >~/new; echo $HOME; id -u`), want+" "+uid)
		}
		c.Key, c.User, c.ReadOnly = "read-only", "~app", true
		s.prints(t, shell(c, `echo x >~/new; echo $HOME`), "/tmp")
	})
}

// TestImageTemporaryFiles: a task finds what the image has in /tmp and /var/tmp, and nothing of the task before.
func TestImageTemporaryFiles(t *testing.T) {
	bothWays(t, func(t *testing.T, w *testWorker) {
		c, s := w.image(t), w.slot(t, 0)
		c.Directory = "/tmp/new"
		s.prints(t, shell(c, `pwd; echo x >x`), "/tmp/new")

		putFile(t, c.Root+"/tmp/app/file", "one\n", 0o644)
		putFile(t, c.Root+"/var/tmp/app", "two\n", 0o644)
		must(t, os.Symlink("app/file", c.Root+"/tmp/link"))
		c.Directory, c.Mounts = "/tmp/app", []runner.Mount{{Target: "/tmp/app/memory"}}
		for _, c.ReadOnly = range []bool{false, true} {
			c.Key += "+"
			for range 2 {
				s.prints(t, shell(c, `cat file /tmp/link /var/tmp/app; for f in /tmp/x /var/tmp/x memory/x; do test ! -e $f; echo x >$f; done`), "one one two")
			}
		}
		s.fails(t, shell(c, `echo x >file`), "Read-only file system")
	})
}

// TestImageReasons: what is wrong is said of the image, not of the node.
func TestImageReasons(t *testing.T) {
	w := newWorker(t, User{})
	c, s := w.image(t), w.slot(t, 0)
	program, err := os.ReadFile("/bin/true")
	must(t, err)
	putFile(t, c.Root+"/bin/script", "#!/usr/bin/env sh\n", 0o755)
	putFile(t, c.Root+"/bin/musl", string(bytes.Replace(program, []byte("/ld-"), []byte("/no-"), 1)), 0o755)
	program[18] = byte(2) // e_machine: SPARC
	putFile(t, c.Root+"/bin/sparc", string(program), 0o755)
	for program, want := range map[string]string{
		"ls":      `command "ls" not found in the image, where PATH is "/usr/bin:/bin"`,
		"/bin/ls": `command "/bin/ls" not found in the image`,
		"script":  `its interpreter "/usr/bin/env" does not exist in the image`,
		"musl":    `" does not exist in the image`,
		"sparc":   `in the image: exec format error: it was built for another system or processor`,
	} {
		task := shell(c, "")
		task.program = program
		s.fails(t, task, want)
	}
	for want, bad := range map[string]runner.Container{
		`user "ann" is not in /etc/passwd in the image`: {User: "ann"},
		`group "x" is not in /etc/group in the image`:   {User: "app:x"},
		`/bin/sh is no directory in the image`:          {Directory: "/bin/sh"},
		`mount of /none at /x: no such file`:            {Mounts: []runner.Mount{{Source: "/none", Target: "/x"}}},
		`/home is a directory in the image`:             {Mounts: []runner.Mount{{Source: "/etc/passwd", Target: "/home"}}},
		`nothing can be mounted at /proc/1`:             {Mounts: []runner.Mount{{Target: "/proc/1"}}},
		`nothing can be mounted at / `:                  {Mounts: []runner.Mount{{Target: "/home/.."}}},
		`/x/none does not exist in the directory of`:    {Mounts: []runner.Mount{{Source: "/etc", Target: "/x"}, {Target: "/x/none"}}},
		`both paths must be absolute`:                   {Mounts: []runner.Mount{{Target: "x"}}},
	} {
		bad.Key, bad.Root = want, c.Root
		s.fails(t, shell(bad, "true"), want)
	}
	s.prints(t, shell(c, "echo well"), "well")
}

// TestImageMounts: targets are resolved in the image, and nothing is made on the node.
func TestImageMounts(t *testing.T) {
	bothWays(t, func(t *testing.T, w *testWorker) {
		c, s := w.image(t), w.slot(t, 0)
		base := filepath.Dir(w.home)
		data, node := filepath.Join(base, "data"), filepath.Join(base, "node")
		putFile(t, data+"/in", "input\n", 0o666)
		must(t, errors.Join(os.Chmod(data, 0o777), os.Mkdir(node, 0o777), os.Symlink(node, c.Root+"/absolute"), os.Symlink("../../../..", c.Root+"/up")))
		c.Mounts = []runner.Mount{
			{Source: data + "/in", Target: "/memory/deep/file", ReadOnly: true},
			{Source: data, Target: "/absolute/rw"},
			{Source: data, Target: "/up/ro", ReadOnly: true},
			{Target: "/memory", SizeBytes: 1 << 20},
			{Source: "/dev/zero", Target: "/dev/renamed"},
			{Target: "/disk"},
		}
		for range 2 {
			// Without a size it is on the file system of /tmp, and as empty for the next task.
			s.prints(t, shell(c, `test ! -e /disk/x && echo x >/disk/x && while read -r _ _ dev _ at _; do case $at in /tmp) a=$dev;; /disk) b=$dev;; /memory) m=$dev;; esac; done </proc/self/mountinfo && test "$a" = "$b" -a "$a" != "$m" && cat /disk/x`), "x")
			s.prints(t, shell(c, `cat /ro/in /absolute/rw/in /memory/deep/file; echo out >/absolute/rw/out; test ! -e /memory/x -a -c /dev/renamed; echo x >/memory/x >/dev/null`), "input input input")
		}
		s.fails(t, shell(c, `echo x >/ro/in`), "Read-only file system")
		if b, _ := os.ReadFile(data + "/out"); string(b) != "out\n" {
			t.Errorf("the node has %q", b)
		}
		if made, _ := os.ReadDir(node); len(made) > 0 {
			t.Errorf("a link of the image has led to the node: %v", made)
		}
		// A file that is replaced is mounted again.
		putFile(t, data+"/next", "next\n", 0o644)
		must(t, os.Rename(data+"/next", data+"/in"))
		s.prints(t, shell(c, `cat /memory/deep/file`), "next")

		c.Key, c.Mounts = "shown", nil
		task := shell(c, "cat "+data+"/in; echo x >"+data+"/in")
		task.shown = []string{data, base + "/missing"}
		s.fails(t, task, "next\nsh: 1: cannot create "+data+"/in: Read-only file system")
		s.fails(t, shell(c, "cat "+data+"/in"), "No such file")
	})
}

func TestImageDockerVolumes(t *testing.T) {
	bothWays(t, func(t *testing.T, w *testWorker) {
		c, s := w.image(t), w.slot(t, 0)
		data := filepath.Join(filepath.Dir(w.home), "data")
		putFile(t, data+"/in", "input\n", 0o644)
		putFile(t, data+"/closed/in", "", 0o644)
		for _, path := range []string{"/ref/a", "/outer/ref/a", "/memory/a"} {
			putFile(t, c.Root+path, "a\n", 0o644)
		}
		must(t, errors.Join(os.Chmod(data, 0o777), os.Symlink("/ref", c.Root+"/link")))
		c.DockerVolumes, c.Directory, c.Mounts = true, "/outer/start", []runner.Mount{
			{Target: "/link"},
			{Source: data + "/in", Target: "/ref/in"},
			{Source: data, Target: "/outer"},
			{Source: data + "/in", Target: "/outer/deep/file"},
			{Target: "/outer/ref", ReadOnly: true},
			{Target: "/memory", SizeBytes: 1 << 20},
			{Source: data + "/closed", Target: filepath.Dir(w.home), ReadOnly: true},
		}
		for _, c.ReadOnly = range []bool{false, true} {
			c.Key += "+"
			for range 2 {
				s.prints(t, shell(c, `echo b >>/ref/a; cat /ref/* ../ref/a ../deep/file; echo /memory/*; cd `+filepath.Dir(w.home)+`; echo *`), "a b input a input /memory/* in")
			}
			s.fails(t, shell(c, `echo x >/outer/ref/a`), "Read-only file system")
		}
		s.fails(t, shell(c, `echo x >/home/app/private`), "Read-only file system")
		if info, err := os.Stat(data + "/deep"); err != nil || info.Sys().(*syscall.Stat_t).Uid != s.in.id.uid {
			t.Errorf("the mount point does not belong to the task: %v", err)
		}
		if w.box.switchesUser {
			c.Key, c.Directory, c.Mounts = "closed", "/", []runner.Mount{{Source: data + "/closed", Target: "/x"}, {Target: "/x/y"}}
			s.fails(t, shell(c, "true"), "/x/y does not exist")
		}
	})
}

// TestImageHidesWorker: no mount shows more of the data directory than tasks see anyway.
func TestImageHidesWorker(t *testing.T) {
	w := newWorker(t, User{})
	if !w.box.hasNamespaces {
		return // documented: tasks see all of it
	}
	c, s := w.image(t), w.slot(t, 0)
	base := filepath.Dir(w.home)
	must(t, os.Symlink(w.path("spool"), base+"/link"))
	putFile(t, base+"/closed/open/file", "", 0o644)
	must(t, os.Chmod(base+"/closed", 0o700))
	c.User, c.Mounts = "root", []runner.Mount{{Source: base, Target: base}, {Source: "/", Target: "/node"}, {Source: w.bin + "/task", Target: "/bin/task"}}
	s.prints(t, shell(c, `cd `+base+`; echo home/* /node$PWD/home/*; test -x /bin/task`), "home/bin home/sock home/work /node"+w.home+"/*")
	for source, want := range map[string]string{
		w.home: "worker's data directory", w.path("spool"): "worker's data directory", w.work + "/1/0.1": "worker's data directory",
		base + "/link": "symbolic link", "/proc/self/root" + w.path("spool"): "symbolic link",
	} {
		c.Key, c.Mounts = source, []runner.Mount{{Source: source, Target: "/x"}}
		s.fails(t, shell(c, "true"), want)
	}
	c.Key, c.Mounts = "shown", nil
	for _, path := range []string{w.path("spool", "reports"), base + "/link/reports", base + "/closed/open/file"} {
		task := shell(c, "cat "+path)
		task.shown = []string{path}
		s.fails(t, task, "No such file")
	}
	// Nor does a link show all of the node's /tmp.
	must(t, os.Symlink(tmpDir, base+"/tmp"))
	task := shell(c, "test ! -e "+base+"/tmp")
	task.shown = []string{base + "/tmp"}
	s.prints(t, task, "")
}

// TestImageWithoutIDMap: the files stay root's.
func TestImageWithoutIDMap(t *testing.T) {
	w := newWorker(t, User{}, func(o *Options) { o.noIDMaps = true })
	if !w.box.hasNamespaces {
		return // they are the user's own
	}
	c, s := w.image(t), w.slot(t, 0)
	s.prints(t, shell(c, `stat -c %u /bin/sh; echo x >/new; echo x >/tmp/x`), "0")
	s.prints(t, shell(c, `test ! -e /new`), "")
}

// TestImageLayoutsGo: few are kept, none for long, and those of a killed worker are removed.
func TestImageLayoutsGo(t *testing.T) {
	w := newWorker(t, User{})
	c, s := w.image(t), w.slot(t, 0)
	putFile(t, w.path(layoutsDir, "9999999-123456789", "upper", "x"), "", 0o644)
	left := func(want int) {
		t.Helper()
		waittest.Until(t, "layouts are removed", func() bool {
			dirs, _ := os.ReadDir(w.path(layoutsDir))
			return len(dirs) == want
		})
	}
	for i := range maxIdleLayouts + 2 {
		c.Key = strconv.Itoa(i)
		s.prints(t, shell(c, "echo x >/x"), "")
	}
	left(maxIdleLayouts)
	if cache := s.in.images.layouts; cache != nil {
		cache.mu.Lock()
		cache.lifetime = time.Nanosecond
		cache.expiry.Reset(0)
		cache.mu.Unlock()
		left(0)
		return
	}
	// A helper that has died is replaced.
	for _, h := range s.in.images.helpers {
		must(t, h.process.Kill())
		waittest.Until(t, "the helper is dead", func() bool { return !h.isAlive() })
	}
	s.prints(t, shell(c, "echo well"), "well")
	left(1)
}

// TestImageRanks: ranks share /tmp, /dev/shm and their user namespace, though their containers differ. A
// program beside a rank has its files.
func TestImageRanks(t *testing.T) {
	bothWays(t, func(t *testing.T, w *testWorker) {
		c, first, second := w.image(t), w.slot(t, 0), w.slot(t, 1)
		putFile(t, c.Root+"/tmp/file", "of the image", 0o644)
		rank := func(n int, script string) testTask {
			c.Key = strconv.Itoa(n)
			task := shell(c, script)
			task.dir, task.sharing = "1/"+c.Key+".1", runner.Sharing{Name: "1.1", Tasks: 2}
			return task
		}
		const identify = `stat -L -c %d.%i /dev/shm /tmp /proc/self/ns/user`
		stdin, stop, err := os.Pipe()
		must(t, err)
		defer stdin.Close()
		defer stop.Close()
		waiting := rank(0, `echo own >/own; `+identify+` >/dev/shm/ids; echo up; cat`)
		running := make(chan *runner.Task, 1)
		waiting.stdin, waiting.started = stdin, running
		out, ended := first.start(t, waiting)
		defer out.Close()
		if _, err := io.ReadFull(out, make([]byte, 3)); err != nil {
			t.Fatalf("%+v", <-ended)
		}
		second.prints(t, rank(1, `test ! -e /own; test "$(cat /dev/shm/ids)" = "$(`+identify+`)"; cat /tmp/file`), "of the image")

		beside := &runner.Beside{Args: []string{"sh", "-c", `test "$(cat /own)" = own && exit 7`}, Confine: func() (runner.Confinement, error) { return first.in.Beside() }}
		task := <-running
		if res, err := w.run.RunBeside(task, beside, nil); err != nil || res.ExitCode != 7 {
			t.Errorf("beside the rank: %+v, %v", res, err)
		}
		task.Stop("enough")
		if res := <-ended; res.Signal != syscall.SIGTERM {
			t.Errorf("%+v", res)
		}
		if dirs, _ := os.ReadDir(w.path(layoutsDir)); len(dirs) > 0 {
			t.Errorf("the ranks have left %v", dirs)
		}
	})
}

// TestImageEscapes: see TestEscapes for what is tried without an image too.
func TestImageEscapes(t *testing.T) {
	w := newWorker(t, User{})
	c, s := w.image(t), w.slot(t, 0)
	data := filepath.Join(filepath.Dir(w.home), "data")
	putFile(t, data+"/file", "", 0o666)
	c.Mounts, c.ReadOnly = []runner.Mount{{Source: data, Target: "/data", ReadOnly: true}}, true
	for _, c.User = range []string{"", "root"} {
		c.Key += c.User
		for _, try := range [][]string{
			{"leave the root", data + "/file"},
			{"make writable", "/data", "/data/file"},
			{"make writable", "/", "/etc/passwd"},
		} {
			task := testTask{container: &c, job: "1", dir: "1/0.1"}
			for range 2 { // a worker that may not mount starts later tasks in another way
				task.attempt, task.args = try[0], try[1:]
				s.expect(t, kept, task)
				task.attempt, task.args = "in a user namespace", try
				s.expect(t, kept, task)
			}
		}
	}
	// The first attempt is one: it finds a file of the image, from below the root.
	s.expect(t, escaped, testTask{attempt: "leave the root", args: []string{"/etc/passwd"}, container: &c, job: "1", dir: "1/0.1"})
}

func TestNoImagesExplained(t *testing.T) {
	for _, tt := range []struct {
		files  map[string]string
		isRoot bool
		err    error
		want   string
	}{
		{map[string]string{"proc/sys/user/max_user_namespaces": "0\n"}, true, unix.ENOSPC, "sysctl user.max_user_namespaces="},
		{map[string]string{"proc/sys/kernel/unprivileged_userns_clone": "0\n"}, false, unix.EPERM, "unprivileged_userns_clone=1"},
		{map[string]string{"proc/sys/kernel/apparmor_restrict_unprivileged_userns": "1\n", "proc/self/attr/apparmor/current": "unconfined\n"}, false, unix.EACCES, "apparmor_parser"},
		{map[string]string{"proc/sys/kernel/apparmor_restrict_unprivileged_userns": "1\n", "proc/self/attr/apparmor/current": "volley (unconfined)\n"}, false, unix.ENODEV, "modprobe overlay"},
		{map[string]string{".dockerenv": ""}, true, unix.EPERM, "--privileged"},
		{nil, true, unix.ENOSYS, "Linux 5.12"},
		{nil, false, unix.EPERM, "run volley as root"},
	} {
		root := t.TempDir()
		for path, content := range tt.files {
			putFile(t, filepath.Join(root, path), content, 0o644)
		}
		if got := explainNoImages(root, tt.isRoot, tt.err); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %s", tt, got)
		}
	}
	if w := newWorker(t, User{}, func(o *Options) { o.noNamespaces = true }); w.box.switchesUser {
		if refusal := w.box.Images().GetRefusal(); !strings.Contains(refusal, "no mount namespaces") {
			t.Errorf("without mount namespaces: %q", refusal)
		}
		w.slot(t, 0).fails(t, shell(runner.Container{Key: "1", Root: "/"}, "true"), "this node cannot run tasks in images")
	} else if got, want := ProbeImages(w.home).GetRefusal(), w.box.Images().GetRefusal(); (got == "") != (want == "") {
		t.Errorf("the probe says %q, a worker %q", got, want)
	}
}

// TestImageTasksAreAlike: later tasks, which a worker that may not mount starts without its helper, have what
// the first has, and see nothing of each other.
func TestImageTasksAreAlike(t *testing.T) {
	const describe = `while read -r key value; do case $key in Cap*|NoNewPrivs*|Uid*|Gid*|SigBlk*) echo $key $value;; esac; done </proc/self/status
		cd /proc/self/fd; echo *; cat /home/app/private`
	bothWays(t, func(t *testing.T, w *testWorker) {
		c, s := w.image(t), w.slot(t, 0)
		// runUntilDirect runs tasks that change nothing until one is a child of this process.
		runUntilDirect := func() {
			t.Helper()
			for range 4 {
				if _, parent := s.try(t, shell(c, `echo $PPID`)); parent == strconv.Itoa(os.Getpid()) {
					return
				}
			}
			for _, h := range s.in.images.helpers {
				if !h.cannotBorrow {
					t.Fatal("the helper still starts every task")
				}
			}
		}
		for _, c.User = range []string{"", "root"} {
			c.Key += c.User
			_, first := s.try(t, shell(c, describe))
			runUntilDirect()
			if _, later := s.try(t, shell(c, describe)); later != first || !strings.Contains(first, "CapBnd") {
				t.Errorf("user %q: the first task has\n%s\na later one\n%s", c.User, first, later)
			}
			for _, file := range []string{"/tmp/left", "/dev/shm/left", "/left"} {
				runUntilDirect()
				s.prints(t, shell(c, "echo x >"+file), "")
				s.prints(t, shell(c, "test ! -e "+file), "")
			}
			runUntilDirect()
			log, ended := s.start(t, shell(c, "echo x >/home/app/model"))
			res := <-ended
			must(t, log.Close())
			discarded := findingtest.WantKind(t, finding.WrittenFilesDiscarded, res.Findings.GetFindings()...)
			if !strings.Contains(discarded.GetText(), "files that it wrote to /home/app in the image are gone") {
				t.Errorf("got %v", discarded)
			}
			runUntilDirect()
			missing := shell(c, "")
			missing.env = []string{"PATH=/nowhere"}
			s.fails(t, missing, `command "sh" not found in the image`)
		}
	})
}

// TestImageLoanExpires: a layout that the worker has borrowed goes back to its helper, which removes it in time.
func TestImageLoanExpires(t *testing.T) {
	w := newWorker(t, User{})
	c, s := w.image(t), w.slot(t, 0)
	for range 3 {
		s.prints(t, shell(c, "true"), "")
	}
	for _, h := range s.in.images.helpers {
		h.mu.Lock()
		if h.lifetime = time.Nanosecond; h.borrowed != nil {
			h.borrowed.expiry.Reset(0)
		} else if !h.cannotBorrow {
			t.Error("no layout is borrowed")
		}
		h.mu.Unlock()
		waittest.Until(t, "the layout is given back", func() bool {
			h.mu.Lock()
			defer h.mu.Unlock()
			return h.borrowed == nil
		})
	}
	s.prints(t, shell(c, "echo well"), "well")
}

// TestImageAsRootOfUserNamespace: root of a container that was started without root may mount, with fewer options.
func TestImageAsRootOfUserNamespace(t *testing.T) {
	newWorker(t, User{None: true}).image(t) // skips where there can be none
	self, err := os.Executable()
	must(t, err)
	c := exec.Command("unshare", "--user", "--map-root-user", "--mount", self, "-test.run=^TestImageTasksAreAlike$/^none$", "-test.v")
	if out, err := c.CombinedOutput(); err != nil || !strings.Contains(string(out), "PASS: TestImageTasksAreAlike/none") {
		t.Errorf("%v:\n%s", err, out)
	}
}
