// SPDX-License-Identifier: Apache-2.0

package netns

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// initEnv has the configuration of the node in the program that is its first
// process.
const initEnv = "VOLLEY_NETNS_INIT"

// control is the descriptor of the connection to the parent process.
const control = 3

// Main is the first process of a node if this program was started as that, and
// does not return then. Call it first in main or TestMain.
func Main() {
	text := os.Getenv(initEnv)
	if text == "" {
		return
	}
	if err := serveNode(text); err != nil {
		fmt.Fprintln(os.Stderr, "netns:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func serveNode(text string) error {
	var c Config
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		return fmt.Errorf("%s: %w", initEnv, err)
	}
	if err := os.Unsetenv(initEnv); err != nil {
		return err
	}
	f := os.NewFile(control, "control")
	conn, err := net.FileConn(f)
	_ = f.Close()
	if err != nil {
		return fmt.Errorf("control connection: %w", err)
	}
	unixConn, ok := conn.(*net.UnixConn)
	if !ok {
		return fmt.Errorf("control connection: it is a %T", conn)
	}
	tun, err := setUp(c)
	if err != nil {
		// Sent as text, since whoever started us reads a message first.
		_, werr := unixConn.Write([]byte("!" + err.Error()))
		return errors.Join(err, werr)
	}
	if _, _, err := unixConn.WriteMsgUnix([]byte("+"), unix.UnixRights(tun), nil); err != nil {
		return fmt.Errorf("hand over the device: %w", err)
	}
	_ = unix.Close(tun)
	in := &initProcess{procs: map[int]*child{}}
	go in.reap()
	server := rpc.NewServer()
	if err := server.RegisterName("Node", &service{in}); err != nil {
		return err
	}
	// Serve until the parent is gone. Then this process exits, and the kernel kills the rest of the
	// node. ServeConn itself would not return while a Wait call is pending.
	gone := make(chan struct{})
	go server.ServeConn(&eofNotifyConn{unixConn, gone})
	<-gone
	return nil
}

// eofNotifyConn is a connection that closes gone at its first read error.
type eofNotifyConn struct {
	net.Conn
	gone chan struct{}
}

func (w *eofNotifyConn) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if err != nil {
		close(w.gone) // its reader gives up at the first error
	}
	return n, err
}

// setUp configures the namespaces and returns the node's TUN device.
func setUp(c Config) (tun int, err error) {
	if err := unix.Sethostname([]byte(c.Name)); err != nil {
		return -1, fmt.Errorf("set host name: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return -1, fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return -1, fmt.Errorf("mount /proc: %w", err)
	}
	for _, b := range c.Binds {
		if err := unix.Mount(b.From, b.To, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
			return -1, fmt.Errorf("mount %s at %s: %w", b.From, b.To, err)
		}
	}
	if tun, err = openTun(); err != nil {
		return -1, err
	}
	if err := configure("lo", nil, 0); err != nil {
		return -1, err
	}
	addr := c.Addr.As4()
	return tun, configure(tunName, addr[:], mtu)
}

const (
	tunName   = "eth0"
	tunDevice = "/dev/net/tun"
	mtu       = 1500
)

func openTun() (int, error) {
	fd, err := unix.Open(tunDevice, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1, fmt.Errorf("open %s: %w", tunDevice, err)
	}
	r, err := unix.NewIfreq(tunName)
	if err != nil {
		return -1, err
	}
	r.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, r); err != nil {
		_ = unix.Close(fd)
		return -1, fmt.Errorf("make network device: %w", err)
	}
	return fd, nil
}

// configure gives a device its address in a network of 256, and switches it on.
func configure(name string, addr []byte, mtu uint32) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	set := func(what string, request uint, fill func(*unix.Ifreq) error) error {
		r, err := unix.NewIfreq(name)
		if err == nil {
			err = fill(r)
		}
		if err == nil {
			err = unix.IoctlIfreq(fd, request, r)
		}
		if err != nil {
			return fmt.Errorf("set %s of %s: %w", what, name, err)
		}
		return nil
	}
	if addr != nil {
		err := errors.Join(
			set("address", unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr(addr) }),
			set("netmask", unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error { return r.SetInet4Addr([]byte{255, 255, 255, 0}) }),
			set("mtu", unix.SIOCSIFMTU, func(r *unix.Ifreq) error { r.SetUint32(mtu); return nil }))
		if err != nil {
			return err
		}
	}
	return set("flags", unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error { r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING); return nil })
}

// initProcess starts and reaps.
type initProcess struct {
	// Held while a process is started, so that its end is not seen before it is
	// known.
	mu    sync.Mutex
	procs map[int]*child
}

type child struct {
	done   chan struct{}
	status syscall.WaitStatus
}

// reap reaps all processes, including orphans. Nothing here may use os/exec, whose Wait would compete
// with it.
func (in *initProcess) reap() {
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	for range ended {
		for {
			in.mu.Lock()
			var status syscall.WaitStatus
			pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
			if c := in.procs[pid]; err == nil && pid > 0 && c != nil {
				c.status = status
				close(c.done)
			}
			in.mu.Unlock()
			if err != nil && !errors.Is(err, syscall.EINTR) || err == nil && pid <= 0 {
				break
			}
		}
	}
}

// service is what a Node calls.
type service struct{ in *initProcess }

// Start runs a program and returns its process id in the node.
func (s *service) Start(p *Proc, pid *int) error {
	if len(p.Args) == 0 {
		return errors.New("start: no program was named")
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	out := null
	if p.Log != "" {
		if out, err = os.OpenFile(p.Log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644); err != nil {
			return fmt.Errorf("start %s: %w", p.Args[0], err)
		}
		defer out.Close()
	}
	s.in.mu.Lock()
	defer s.in.mu.Unlock()
	// Environ keeps the last value of a name. For nil it would return our own variables.
	env := (&exec.Cmd{Env: append([]string{}, p.Env...)}).Environ()
	*pid, err = syscall.ForkExec(p.Args[0], p.Args, &syscall.ProcAttr{
		Dir: p.Dir, Env: env, Files: []uintptr{null.Fd(), out.Fd(), out.Fd()},
		Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return fmt.Errorf("start %s: %w", p.Args[0], err)
	}
	s.in.procs[*pid] = &child{done: make(chan struct{})}
	return nil
}

// Wait blocks until a started process has ended and returns its exit code, 128 and the signal if one
// has ended it.
func (s *service) Wait(pid *int, code *int) error {
	s.in.mu.Lock()
	c := s.in.procs[*pid]
	s.in.mu.Unlock()
	if c == nil {
		return fmt.Errorf("wait: process %d was not started here", *pid)
	}
	<-c.done
	if *code = c.status.ExitStatus(); c.status.Signaled() {
		*code = 128 + int(c.status.Signal())
	}
	return nil
}

// Signal sends signal k[1] to process k[0], or with -1 to all but init.
func (s *service) Signal(k *[2]int, _ *int) error {
	err := syscall.Kill(k[0], syscall.Signal(k[1]))
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

// Processes lists the node's processes, except init.
func (s *service) Processes(_ *int, list *[]Process) error {
	dirs, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		pid, err := strconv.Atoi(filepath.Base(dir))
		if err != nil || pid == 1 {
			continue
		}
		cmdline, err := os.ReadFile(filepath.Join(dir, "cmdline"))
		if err != nil || len(cmdline) == 0 {
			continue // it has ended, or is a zombie
		}
		*list = append(*list, Process{Pid: pid, Args: strings.Split(strings.TrimRight(string(cmdline), "\x00"), "\x00")})
	}
	return nil
}
