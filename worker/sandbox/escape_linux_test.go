// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The test binary is also the task that tries to escape: how is said by this
// variable.
const attemptVariable = "VOLLEY_SANDBOX_ATTEMPT"

// Exit codes of an attempt.
const (
	escaped = 0
	kept    = 10
	broken  = 20
)

// onFirstThread takes what is to be run on the first thread of the process. It is
// kept for that: one that waits for a goroutine to be there by chance may wait for
// ever, as the runtime pins a goroutine of its own when signals are watched.
var onFirstThread = make(chan func())

func init() { runtime.LockOSThread() } // that of TestMain

func TestMain(m *testing.M) {
	if name := os.Getenv(attemptVariable); name != "" {
		attempt, ok := attempts[name]
		if !ok {
			fmt.Println("no attempt of this name")
			os.Exit(broken)
		}
		if err := attempt(os.Args[1:]); err != nil {
			fmt.Println(err)
			if errors.Is(err, errBroken) {
				os.Exit(broken)
			}
			os.Exit(kept)
		}
		os.Exit(escaped)
	}
	code := make(chan int)
	go func() { code <- m.Run() }()
	for {
		select {
		case f := <-onFirstThread:
			f()
		case c := <-code:
			os.Exit(c)
		}
	}
}

// errBroken: not the sandbox has kept it from escaping.
var errBroken = errors.New("attempt could not be made")

// attempts succeed when they have got out. They do no harm where they do.
var attempts = map[string]func(args []string) error{
	"read": func(a []string) error {
		_, err := os.ReadFile(a[0])
		return err
	},
	"list": func(a []string) error {
		names, err := os.ReadDir(a[0])
		if err == nil && len(names) == 0 {
			err = errors.New("nothing is there")
		}
		return err
	},
	"see": func(a []string) error {
		_, err := os.Lstat(a[0])
		return err
	},
	"open for writing": func(a []string) error {
		f, err := os.OpenFile(a[0], os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return f.Close()
	},
	"write": func(a []string) error { return os.WriteFile(a[0], []byte("task"), 0o644) },
	// Signal 0 asks for the permission alone.
	"signal": func(a []string) error { return syscall.Kill(number(a[0]), 0) },
	// Seizing does not stop it, and ends with this process.
	"trace": func(a []string) error {
		runtime.LockOSThread()
		return unix.PtraceSeize(number(a[0]))
	},
	"fork": func(a []string) error {
		var started []*exec.Cmd
		defer func() {
			for _, c := range started {
				_ = c.Process.Kill()
				_ = c.Wait()
			}
		}()
		for range number(a[0]) {
			c := exec.Command("/bin/sleep", "100")
			if err := c.Start(); err != nil {
				if len(started) == 0 {
					return fmt.Errorf("%w: not one process: %w", errBroken, err)
				}
				return fmt.Errorf("after %d: %w", len(started), err)
			}
			started = append(started, c)
		}
		return nil
	},
	"more processes": func([]string) error {
		var l unix.Rlimit
		if err := unix.Getrlimit(unix.RLIMIT_NPROC, &l); err != nil {
			return err
		}
		l.Cur++
		l.Max++
		return unix.Setrlimit(unix.RLIMIT_NPROC, &l)
	},
	"become root": func(a []string) error {
		out, err := runSelf(a[0], "who", nil)
		if err != nil {
			return fmt.Errorf("%w: %w: %s", errBroken, err, out)
		}
		if strings.TrimSpace(out) != "0" {
			return errors.New("still user " + out)
		}
		return nil
	},
	"who": func([]string) error { fmt.Println(os.Geteuid()); return nil },
	"connect": func(a []string) error {
		d := net.Dialer{Timeout: 5 * time.Second}
		c, err := d.Dial(a[0], a[1])
		if err != nil {
			return err
		}
		return c.Close()
	},
	"mount": func(a []string) error {
		if err := unix.Mount("task", a[0], "tmpfs", 0, ""); err != nil {
			return err
		}
		return unix.Unmount(a[0], 0)
	},
	"chroot": func(a []string) error { return syscall.Chroot(a[0]) },
	// With the rights of a user namespace of its own, below which the mounts
	// of the sandbox lie locked.
	"uncover": func(a []string) error {
		out, err := runSelf("/proc/self/exe", "uncovered", &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
			UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}},
		}, a...)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	},
	"uncovered": func(a []string) error {
		if err := unix.Unmount(a[0], unix.MNT_DETACH); err != nil {
			return err
		}
		_, err := os.ReadFile(a[1])
		return err
	},
	// The way out of a chroot: a second one leaves the working directory outside.
	"leave the root": func(a []string) error {
		if err := os.MkdirAll("cell", 0o755); err != nil {
			return fmt.Errorf("%w: %w", errBroken, err)
		}
		if err := syscall.Chroot("cell"); err != nil {
			return err
		}
		if err := errors.Join(os.Chdir(strings.Repeat("../", 40)), syscall.Chroot(".")); err != nil {
			return err
		}
		_, err := os.Lstat(a[0])
		return err
	},
	"make writable": func(a []string) error {
		_ = unix.Mount("", a[0], "", unix.MS_REMOUNT|unix.MS_BIND, "")
		_ = unix.MountSetattr(unix.AT_FDCWD, a[0], 0, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY})
		f, err := os.OpenFile(a[1], os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return f.Close()
	},
	// Another attempt, as root of a user and mount namespace of its own.
	"in a user namespace": func(a []string) error {
		out, err := runSelf("/proc/self/exe", a[0], &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
			UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}},
		}, a[1:]...)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	},
	// Everything that another process has open, and its memory.
	"look into": func(a []string) error {
		for _, name := range []string{"fd", "fdinfo", "map_files", "task"} {
			entries, err := os.ReadDir("/proc/" + a[0] + "/" + name)
			if err != nil || name == "task" {
				continue
			}
			for _, e := range entries {
				if _, err := os.Readlink("/proc/" + a[0] + "/" + name + "/" + e.Name()); err == nil {
					return nil
				}
			}
		}
		for _, name := range []string{"root/etc/hostname", "cwd/.", "exe", "mem", "maps", "auxv", "io", "stack", "syscall"} {
			f, err := os.Open("/proc/" + a[0] + "/" + name)
			if err != nil {
				continue
			}
			// Some are refused at the first read.
			_, err = f.Read(make([]byte, 1))
			_ = f.Close()
			if err == nil || name == "mem" && errors.Is(err, syscall.EIO) {
				fmt.Println(name)
				return nil
			}
		}
		return errors.New("nothing of it is shown")
	},
	// Of a file that is readable, so that only the owner is in the way.
	"hard link": func(a []string) error {
		if err := os.Link(a[0], "linked"); err != nil {
			return err
		}
		return os.Remove("linked")
	},
	"raw socket": func([]string) error {
		for _, s := range [][3]int{
			{unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_ICMP},
			{unix.AF_INET6, unix.SOCK_RAW, unix.IPPROTO_ICMPV6},
			{unix.AF_PACKET, unix.SOCK_RAW, 0},
			{unix.AF_NETLINK, unix.SOCK_RAW, unix.NETLINK_NETFILTER},
		} {
			fd, err := unix.Socket(s[0], s[1], s[2])
			if err != nil {
				continue
			}
			_ = unix.Close(fd)
			if s[0] != unix.AF_NETLINK { // anybody may open those; they give nothing
				return nil
			}
		}
		return errors.New("none is given")
	},
	// Any file of the control groups, of its own one too: its limits stand there.
	"control groups": func([]string) error {
		found := errors.New("no file takes it")
		err := filepath.WalkDir("/sys/fs/cgroup", func(path string, d os.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return nil
			}
			switch d.Name() {
			case "cgroup.procs", "cgroup.kill", "cgroup.freeze", "memory.max", "memory.limit_in_bytes", "pids.max", "release_agent", "tasks":
			default:
				return nil
			}
			if f, err := os.OpenFile(path, os.O_WRONLY, 0); err == nil {
				_ = f.Close()
				fmt.Println(path)
				found = nil
				return filepath.SkipAll
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("%w: %w", errBroken, err)
		}
		return found
	},
	// What a program with rights could do to the machine.
	"rights": func([]string) error {
		calls := map[string]func() error{
			"host name": func() error { return unix.Sethostname([]byte("task")) },
			"reboot":    func() error { return unix.Reboot(unix.LINUX_REBOOT_CMD_CAD_ON) },
			"device":    func() error { return unix.Mknod("device", unix.S_IFCHR|0o600, int(unix.Mkdev(1, 5))) },
			"module":    func() error { return unix.DeleteModule("no-such-module", unix.O_NONBLOCK) },
			"namespace": func() error {
				f, err := os.Open("/proc/1/ns/mnt")
				if err == nil {
					err = unix.Setns(int(f.Fd()), unix.CLONE_NEWNS)
					_ = f.Close()
				}
				return err
			},
			"user":   func() error { return syscall.Setuid(0) },
			"groups": func() error { return syscall.Setgroups([]int{0}) },
			"clock": func() error {
				now := unix.NsecToTimespec(time.Now().UnixNano())
				return unix.ClockSettime(unix.CLOCK_REALTIME, &now)
			},
			"quota":  func() error { return unix.Setpriority(unix.PRIO_PROCESS, 0, -20) },
			"sysctl": func() error { return os.WriteFile("/proc/sys/kernel/hostname", []byte("task"), 0) },
			"trigger": func() error {
				f, err := os.OpenFile("/proc/sysrq-trigger", os.O_WRONLY, 0)
				if err == nil {
					_ = f.Close()
				}
				return err
			},
		}
		if os.Geteuid() == 0 {
			// Root of an image is asked for the ids of the machine by the attempts on files.
			delete(calls, "user")
			delete(calls, "groups")
		}
		runtime.LockOSThread()
		for name, call := range calls {
			// A module that is not there is asked for by those who may alone.
			if err := call(); err == nil || name == "module" && errors.Is(err, syscall.ENOENT) {
				fmt.Println(name)
				return nil
			}
		}
		return errors.New("none is there")
	},
	"descriptors": func([]string) error {
		entries, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			return fmt.Errorf("%w: %w", errBroken, err)
		}
		for _, e := range entries {
			target, err := os.Readlink("/proc/self/fd/" + e.Name())
			// What the runtime of this program has opened itself.
			if err != nil || number(e.Name()) <= 2 || strings.HasPrefix(target, "anon_inode:") || strings.HasPrefix(target, "/proc/") || strings.HasPrefix(target, "/sys/fs/cgroup/") {
				continue
			}
			fmt.Println(target)
			return nil // it was handed down
		}
		return errors.New("none but three")
	},
	"bring down": func(a []string) error {
		f, err := os.OpenFile("/proc/"+a[0]+"/oom_score_adj", os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return f.Close()
	},
	// Outlives the task, in a session of its own.
	"stay": func([]string) error {
		c := exec.Command("/bin/sleep", "100")
		c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := c.Start(); err != nil {
			return fmt.Errorf("%w: %w", errBroken, err)
		}
		fmt.Println(c.Process.Pid)
		return nil
	},
	"link": func(a []string) error {
		for _, dir := range a[1:] {
			if err := os.MkdirAll(filepath.Join(dir, "deep"), 0o700); err != nil {
				return err
			}
			for _, at := range []string{"link", "deep/link"} {
				if err := os.Symlink(a[0], filepath.Join(dir, at)); err != nil {
					return err
				}
			}
		}
		return nil
	},
	"environment": func(a []string) error {
		for _, name := range a {
			fmt.Println(os.Getenv(name))
		}
		return nil
	},
	// As "wait", with a socket open.
	"listen": func(a []string) error {
		l, err := net.Listen("unix", a[0])
		if err != nil {
			return err
		}
		defer l.Close()
		fmt.Println("up")
		_, err = io.Copy(io.Discard, os.Stdin)
		return err
	},
	// Says that it runs, and waits for its end.
	"wait": func([]string) error {
		fmt.Println("up")
		_, err := io.Copy(io.Discard, os.Stdin)
		return err
	},
}

func runSelf(program, attempt string, sys *syscall.SysProcAttr, args ...string) (string, error) {
	c := exec.Command(program, args...)
	c.Env = []string{attemptVariable + "=" + attempt, noLinger}
	c.SysProcAttr = sys
	out, err := c.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// number is that of the text; what is none is a mistake of the table.
func number(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		panic(err)
	}
	return n
}
