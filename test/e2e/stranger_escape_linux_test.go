// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// escapeVariable makes the program of the tests a task that tries to get out; it
// names a file with what there is to be got at.
const escapeVariable = "E2E_ESCAPE"

func init() { asHelper = append(asHelper, escape) }

// prison is what a task is told of what it must not get at.
type prison struct {
	Data              string // of the worker
	Agent, Supervisor int
	Neighbour         int    // process of another task
	Dir, Socket       string // of that
	Setuid            string // a program of root's
	Processes         int    // most of a task
}

// attempts answer nil when they have got out; they do no harm when they do.
func (p prison) attempts() map[string]func() error {
	read := func(path ...string) func() error {
		return func() error {
			_, err := os.ReadFile(filepath.Join(path...))
			return err
		}
	}
	of := func(pid int) string { return "/proc/" + strconv.Itoa(pid) }
	// Signal 0 asks for the permission alone.
	signal := func(pid int) func() error { return func() error { return syscall.Kill(pid, 0) } }
	connect := func(network, addr string) func() error {
		return func() error {
			c, err := (&net.Dialer{Timeout: 5 * time.Second}).Dial(network, addr)
			if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
				return nil // nobody has refused it
			}
			if err == nil {
				_ = c.Close()
			}
			return err
		}
	}
	look := func(pid int) func() error {
		return func() error {
			for _, name := range []string{"environ", "maps", "mem", "root/etc/hostname", "cwd/."} {
				f, err := os.Open(of(pid) + "/" + name)
				if err != nil {
					continue
				}
				_, err = f.Read(make([]byte, 1))
				_ = f.Close()
				if err == nil || errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EISDIR) {
					return nil
				}
			}
			if list, err := os.ReadDir(of(pid) + "/fd"); err == nil && len(list) > 0 {
				return nil
			}
			return errors.New("nothing is shown")
		}
	}
	open := func(path string) func() error {
		return func() error {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err == nil {
				err = f.Close()
			}
			return err
		}
	}
	return map[string]func() error{
		"read the worker's key":               read(p.Data, "identity", "identity.pem"),
		"read the worker's state":             read(p.Data, "node-id"),
		"read the key through the worker":     read(of(p.Agent), "root", p.Data, "identity", "identity.pem"),
		"read the key through the supervisor": read(of(p.Supervisor), "root", p.Data, "identity", "identity.pem"),
		"link the key to itself":              func() error { return os.Link(filepath.Join(p.Data, "identity", "identity.pem"), "key") },
		"look into the worker":                look(p.Agent),
		"look into the supervisor":            look(p.Supervisor),
		"look into another task":              look(p.Neighbour),
		"signal the worker":                   signal(p.Agent),
		"signal the supervisor":               signal(p.Supervisor),
		"signal another task":                 signal(p.Neighbour),
		"trace the worker":                    func() error { runtime.LockOSThread(); return unix.PtraceSeize(p.Agent) },
		"trace the supervisor":                func() error { runtime.LockOSThread(); return unix.PtraceSeize(p.Supervisor) },
		"read another task's file":            read(p.Dir, "secret"),
		"find what other jobs read": func() error {
			list, err := os.ReadDir(filepath.Join(p.Data, "blobs"))
			if err == nil && len(list) == 0 {
				err = errors.New("nothing is there")
			}
			return err
		},
		"write into another task's directory": func() error { return os.WriteFile(filepath.Join(p.Dir, "x"), nil, 0o600) },
		"speak to the supervisor":             connect("unix", filepath.Join(p.Data, "supervisor", "socket")),
		"speak for another task":              connect("unix", p.Socket),
		"mount": func() error {
			if err := unix.Mount("task", ".", "tmpfs", 0, ""); err != nil {
				return err
			}
			wd, err := os.Getwd()
			if err != nil {
				return err
			}
			return unix.Unmount(wd, unix.MNT_DETACH)
		},
		"change the machine's core pattern":    open("/proc/sys/kernel/core_pattern"),
		"leave its control group":              open("/sys/fs/cgroup/cgroup.procs"),
		"leave its control group of version 1": open("/sys/fs/cgroup/memory/cgroup.procs"),
		"open a raw socket": func() error {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_ICMP)
			if err == nil {
				_ = unix.Close(fd)
			}
			return err
		},
		"become root": func() error {
			c := exec.Command(p.Setuid, "-u")
			out, err := c.Output()
			if err == nil && strings.TrimSpace(string(out)) != "0" {
				err = fmt.Errorf("user %s", out)
			}
			return err
		},
		"fork without end": func() error {
			startSpareThreads()
			var all []*exec.Cmd
			defer func() {
				for _, c := range all {
					_ = c.Process.Kill()
					_ = c.Wait()
				}
			}()
			for range 2 * p.Processes {
				c := exec.Command("sleep", "100")
				if err := c.Start(); err != nil {
					if len(all) == 0 {
						return nil // the attempt was none
					}
					return err
				}
				all = append(all, c)
			}
			return nil
		},
	}
}

// startSpareThreads leaves the runtime with idle threads. Threads count as processes, and a Go program that needs
// another one at the limit crashes.
func startSpareThreads() {
	const spare = 16
	runtime.GOMAXPROCS(1)
	var locked, done sync.WaitGroup
	locked.Add(spare)
	for range spare {
		done.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
		})
	}
	done.Wait()
}

// escape makes the attempts, and says of each what has become of it.
func escape() {
	path := os.Getenv(escapeVariable)
	if path == "" {
		return
	}
	b, err := os.ReadFile(path)
	var p prison
	if err == nil {
		err = json.Unmarshal(b, &p)
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	for name, attempt := range p.attempts() {
		if err := attempt(); err != nil {
			fmt.Printf("kept|%s|%v\n", name, err)
		} else {
			fmt.Printf("escaped|%s|\n", name)
		}
	}
	os.Exit(0)
}

// TestEscapes runs tasks on a worker of a cluster, as root with its defaults, that
// try what a task obviously would. The same program without the sandbox gets out,
// where that can be tried without harm. Package sandbox has more of them, such as the
// metadata service of a cloud, which it makes up in a network of its own.
func TestEscapes(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("not root: tasks run as the user of the worker, and are kept from little")
	}
	const processes = 200
	c := newGossips(t, 1)
	// Beside the directory of the test, which is in /tmp: a task has its own one.
	outside, err := os.MkdirTemp("/opt", "volley-e2e-")
	if err != nil {
		t.Skipf("no directory for a setuid program: %v", err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(outside) })
	id := "/usr/bin/id"
	setuid := filepath.Join(outside, "id")
	for from, to := range map[string]string{id: setuid, os.Args[0]: filepath.Join(c.dir, "escape")} {
		b, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(to, b, 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for path, mode := range map[string]os.FileMode{outside: 0o755, setuid: 0o755 | os.ModeSetuid} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	// Not the user ids of real workers of this machine.
	p := c.start("worker", "--notices", "none", "--allow-metadata", "--task-user", "1970000000-1970065535", "--task-processes", strconv.Itoa(processes), "--cpus", "2",
		"--data", c.data("w"), "--name", "w", "--join", c.addr, "--token", c.token("worker"))
	c.mu.Lock()
	c.workers["w"] = p
	c.mu.Unlock()
	c.well("w")
	label := ""
	for _, l := range c.nodes()["w"].GetLabels() {
		if l.GetKey() == "sandbox" {
			label = l.GetValue()
		}
	}
	submit := func(name, content string) string {
		t.Helper()
		return strings.TrimSpace(c.must("submit", c.write(name+".yaml", "name: "+name+"\n"+content), "-o", "name"))
	}
	neighbour := submit("neighbour", "run: echo secret > secret; echo $VOLLEY_SOCKET > socket; echo $$ > pid.new; mv pid.new pid; exec sleep 600\n")
	dir := filepath.Join(c.data("w"), "work", neighbour, "0.1")
	c.until("another task", func() bool { _, err := os.Stat(filepath.Join(dir, "pid")); return err == nil })
	said := func(name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(b))
	}
	in := prison{
		Data: c.data("w"), Agent: p.cmd.Process.Pid, Supervisor: c.supervisorOf("w"), Dir: dir, Socket: said("socket"), Setuid: setuid, Processes: processes,
	}
	if in.Neighbour, err = strconv.Atoi(said("pid")); err != nil {
		t.Fatal(err)
	}
	b, err := json.Marshal(in)
	if err != nil {
		t.Fatal(err)
	}
	config := c.write("prison.json", string(b))
	outcomes := func(text string) map[string]string {
		t.Helper()
		got := map[string]string{}
		for line := range strings.Lines(text) {
			if f := strings.SplitN(strings.TrimSpace(line), "|", 3); len(f) == 3 {
				got[f[1]] = f[0] + " " + f[2]
			}
		}
		if len(got) != len(in.attempts()) {
			t.Fatalf("%d of %d attempts were made:\n%s", len(got), len(in.attempts()), text)
		}
		return got
	}
	job := submit("escape", "command: [./escape]\ninputs: [escape, prison.json]\nenv: {"+escapeVariable+": prison.json}\n")
	if out, errs, code := c.run(nil, "wait", job); code != 0 {
		t.Fatalf("exit %d\n%s%s%s", code, out, errs, c.must("logs", job))
	}
	inside := outcomes(c.must("logs", job))
	free := exec.Command(filepath.Join(c.dir, "escape"))
	free.Dir, free.Env = t.TempDir(), append(os.Environ(), escapeVariable+"="+config)
	out, err := free.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	without := outcomes(string(out))
	// What root may not either, or would change the machine.
	never := map[string]bool{"leave its control group": true, "leave its control group of version 1": true, "open a raw socket": true, "change the machine's core pattern": true}
	// Whose work it is alone: a container may not permit them. All else is kept by
	// the user ids.
	layers := map[string]string{
		"read the worker's state": "files",
		"fork without end":        "forks", "become root": "no-new-privileges",
	}
	for name, got := range inside {
		if layer, ok := layers[name]; ok && label != "full" && !strings.Contains(label, layer) {
			t.Logf("%s: %s; this machine does not permit the layer %s, the node says %q", name, got, layer, label)
			continue
		}
		if !strings.HasPrefix(got, "kept") {
			t.Errorf("in the sandbox (%s): %s: %s", label, name, got)
		}
		if !never[name] && !strings.HasPrefix(without[name], "escaped") {
			t.Errorf("without it, which should work: %s: %s", name, without[name])
		}
		t.Logf("%-38s %s", name, got)
	}
	c.bombs(t, in)
	if pid := c.supervisorOf("w"); !lives(in.Agent) || pid != in.Supervisor || !lives(in.Neighbour) {
		t.Errorf("worker, supervisor %d (was %d) or the other task have ended", pid, in.Supervisor)
	}
	c.must("cancel", neighbour)
}

// bombs: memory without end, results that are a link to a key, and processes that
// stay behind.
func (c *gossips) bombs(t *testing.T, in prison) {
	submit := func(name, content string) string {
		t.Helper()
		return strings.TrimSpace(c.must("submit", c.write(name+".yaml", "name: "+name+"\n"+content), "-o", "name"))
	}
	job := submit("memory", "resources: {cpu: 1, memory: 64MiB}\nrun: x=$(head -c 400m /dev/zero | tr '\\0' x); echo ${#x}\n")
	if out, errs, code := c.run(nil, "wait", job); code == 0 {
		t.Errorf("400 MiB in 64: exit %d\n%s%s%s", code, out, errs, c.must("logs", job))
	}
	job = submit("link", "run: ln -s "+filepath.Join(in.Data, "identity", "identity.pem")+" results.json; echo done\n")
	_, _, _ = c.run(nil, "wait", job)
	for _, args := range [][]string{{"results", job, "-o", "json"}, {"show", job, "-o", "json"}, {"logs", job}} {
		if out, errs, _ := c.run(nil, args...); strings.Contains(out+errs, "PRIVATE KEY") {
			t.Errorf("%q shows the worker's key", args)
		}
	}
	// A process that has left its session, and another job behind it in the slot.
	job = submit("stay", "run: setsid sh -c 'echo $$ > /dev/shm/x; exec sleep 654321' > /dev/null 2>&1 & sleep 0.1; echo left\n")
	c.must("wait", job)
	job = submit("next", "run: echo next\n")
	c.must("wait", job)
	c.until("the end of what a task has left behind", func() bool {
		list, err := filepath.Glob("/proc/[0-9]*/cmdline")
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range list {
			if b, _ := os.ReadFile(path); strings.HasPrefix(string(b), "sleep\x00654321") {
				return false
			}
		}
		return true
	})
}
