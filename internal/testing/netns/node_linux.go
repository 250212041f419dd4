// SPDX-License-Identifier: Apache-2.0

package netns

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/rpc"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// Config of a node.
type Config struct {
	// Name is its host name.
	Name string
	// Addr is its IPv4 address; the first three bytes are the network.
	Addr netip.Addr
	// Binds are directories of this machine that the node sees elsewhere.
	Binds []Bind
}

// Bind shows a directory under another path, which must exist.
type Bind struct{ From, To string }

// Proc is a program to run in a node.
type Proc struct {
	// Args begin with the path of the program.
	Args []string
	Env  []string
	Dir  string
	// Log is a file to which stdout and stderr are appended. Default: none.
	Log string
}

// Process is a running process of a node.
type Process struct {
	Pid  int
	Args []string
}

// Node is a running node.
type Node struct {
	cfg  Config
	cmd  *exec.Cmd
	rpc  *rpc.Client
	port *os.File
}

// Available says why no node can be started here; nil: they can.
func Available() error {
	s := NewSwitch(0)
	defer s.Close()
	n, err := Start(s, Config{Name: "probe", Addr: netip.AddrFrom4([4]byte{10, 0, 0, 1})})
	if err == nil {
		return n.Close()
	}
	why := fmt.Errorf("no network namespaces: %w", err)
	if os.Geteuid() != 0 {
		why = fmt.Errorf("%w (not root: that needs user namespaces and a %s that everybody may open)", why, tunDevice)
	}
	return why
}

// Start makes a node and connects it to the switch. Close it.
func Start(s *Switch, c Config) (_ *Node, err error) {
	if !c.Addr.Is4() {
		return nil, fmt.Errorf("node %s: address %s: want an IPv4 address", c.Name, c.Addr)
	}
	text, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.Name, err)
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "control"), os.NewFile(uintptr(pair[1]), "control")
	defer ours.Close()
	n := &Node{cfg: c, cmd: exec.Command("/proc/self/exe")}
	n.cmd.Env = append(os.Environ(), initEnv+"="+string(text))
	n.cmd.ExtraFiles = []*os.File{theirs}
	n.cmd.Stderr = os.Stderr
	n.cmd.SysProcAttr = namespaceAttr()
	err = n.cmd.Start()
	_ = theirs.Close()
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.Name, err)
	}
	defer func() {
		if err != nil {
			_ = n.cmd.Process.Kill()
			_ = n.cmd.Wait()
		}
	}()
	conn, err := net.FileConn(ours)
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.Name, err)
	}
	if n.port, err = receiveDevice(conn.(*net.UnixConn)); err == nil {
		err = s.attach(c.Addr, n.port)
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("node %s: %w", c.Name, err)
	}
	n.rpc = rpc.NewClient(conn)
	return n, nil
}

// namespaceAttr is a process in namespaces of its own.
func namespaceAttr() *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS,
		Setsid:     true,
	}
	if os.Geteuid() != 0 {
		a.Cloneflags |= syscall.CLONE_NEWUSER
		a.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	return a
}

// receiveDevice takes the descriptor of the node's network device.
func receiveDevice(c *net.UnixConn) (*os.File, error) {
	text, rights := make([]byte, 4096), make([]byte, unix.CmsgSpace(4))
	n, m, _, _, err := c.ReadMsgUnix(text, rights)
	switch {
	case err != nil:
		return nil, err
	case n == 0:
		return nil, io.ErrUnexpectedEOF
	case text[0] != '+':
		return nil, errors.New(string(text[1:n]))
	}
	list, err := unix.ParseSocketControlMessage(rights[:m])
	if err != nil {
		return nil, err
	}
	if len(list) != 1 {
		return nil, errors.New("the device did not come")
	}
	fds, err := unix.ParseUnixRights(&list[0])
	if err != nil {
		return nil, err
	}
	if len(fds) != 1 {
		return nil, fmt.Errorf("%d devices came", len(fds))
	}
	unix.CloseOnExec(fds[0])
	// Reads wait in the poller, so that Close ends them.
	if err := unix.SetNonblock(fds[0], true); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fds[0]), tunDevice), nil
}

// Name is the host name of the node.
func (n *Node) Name() string { return n.cfg.Name }

// Addr is its address.
func (n *Node) Addr() netip.Addr { return n.cfg.Addr }

// Start runs a program in the node and returns its process id there. It does not wait for it.
func (n *Node) Start(p Proc) (pid int, err error) {
	return pid, n.call("Start", &p, &pid)
}

// Wait blocks until a started process has ended, and returns its exit code: 128 and the signal if one
// has ended it.
func (n *Node) Wait(pid int) (code int, err error) {
	return code, n.call("Wait", &pid, &code)
}

// Signal signals a process that Start returned. It is no error if it has exited.
func (n *Node) Signal(pid int, s syscall.Signal) error {
	return n.call("Signal", &[2]int{pid, int(s)}, new(int))
}

// SignalAll sends a signal to everything that runs in the node.
func (n *Node) SignalAll(s syscall.Signal) error {
	return n.call("Signal", &[2]int{-1, int(s)}, new(int))
}

// Processes lists what runs in the node.
func (n *Node) Processes() (list []Process, err error) {
	return list, n.call("Processes", new(int), &list)
}

func (n *Node) call(method string, args, reply any) error {
	if err := n.rpc.Call("Node."+method, args, reply); err != nil {
		return fmt.Errorf("node %s: %w", n.cfg.Name, err)
	}
	return nil
}

// Close kills everything in the node and takes it off the switch. It blocks
// until nothing of it is left.
func (n *Node) Close() error {
	err := n.rpc.Close()
	_ = n.port.Close()
	werr := n.cmd.Wait()
	return errors.Join(err, werr)
}
