// SPDX-License-Identifier: Apache-2.0

package netns

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

func TestMain(m *testing.M) {
	Main()
	if role := os.Getenv("NETNS_TEST_ROLE"); role != "" {
		if err := play(role); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// play is what this program does in a node.
func play(role string) error {
	switch role {
	case "parent": // of a node, until it is killed
		s := NewSwitch(1)
		n, err := Start(s, Config{Name: "a", Addr: hostA})
		if err != nil {
			return err
		}
		pid, err := n.Start(Proc{Args: []string{"/proc/self/exe"}, Env: []string{"NETNS_TEST_ROLE=stay"}})
		if err != nil {
			return err
		}
		n.rpc.Go("Node.Wait", &pid, new(int), nil) // nor does who waits for a process keep the node
		if _, err := n.Processes(); err != nil {
			return err
		}
		fmt.Println(n.cmd.Process.Pid)
		select {}
	case "serve": // one connection, until its end
		l, err := net.Listen("tcp", "10.0.0.2:80")
		if err != nil {
			return err
		}
		c, err := l.Accept()
		if err != nil {
			return err
		}
		text, err := io.ReadAll(c)
		if err != nil {
			return err
		}
		name, err := os.Hostname()
		fmt.Printf("%s at %s has %q\n", name, c.LocalAddr(), text)
		return err
	case "call":
		for {
			c, err := net.DialTimeout("tcp", "10.0.0.2:80", time.Second)
			if err != nil {
				continue // it may not listen yet
			}
			_, err = fmt.Fprintf(c, "hello of %s", c.LocalAddr())
			_ = c.(*net.TCPConn).CloseWrite()
			_, rerr := io.ReadAll(c)
			fmt.Println(err, rerr)
			return err
		}
	case "timeout":
		_, err := net.DialTimeout("tcp", "10.0.0.2:80", 300*time.Millisecond)
		fmt.Println(err)
		return nil
	default: // for ever, with a child that has lost its parent
		if _, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", "sleep 1000 & echo away"}, &syscall.ProcAttr{
			Env: os.Environ(), Files: []uintptr{0, 1, 2},
		}); err != nil {
			return err
		}
		// A program without C code that waits for nothing at all ends itself: "all goroutines are
		// asleep - deadlock".
		for range time.Tick(time.Hour) {
		}
		return nil
	}
}

func available(t *testing.T) {
	t.Helper()
	if err := Available(); err != nil {
		envtest.Missing(t, err)
	}
}

func nodes(t *testing.T) (*Switch, *Node, *Node) {
	t.Helper()
	available(t)
	s := NewSwitch(1)
	t.Cleanup(s.Close)
	var list [2]*Node
	for i, addr := range []netip.Addr{hostA, hostB} {
		n, err := Start(s, Config{Name: string(rune('a' + i)), Addr: addr})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		list[i] = n
	}
	return s, list[0], list[1]
}

func run(t *testing.T, n *Node, role string) (pid int, out func() string) {
	t.Helper()
	log := filepath.Join(t.TempDir(), role)
	pid, err := n.Start(Proc{Args: []string{"/proc/self/exe"}, Env: []string{"NETNS_TEST_ROLE=" + role}, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	return pid, func() string {
		b, err := os.ReadFile(log)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
}

func wait(t *testing.T, n *Node, pid, want int) {
	t.Helper()
	if code, err := n.Wait(pid); err != nil || code != want {
		t.Errorf("exit %d, %v; want %d", code, err, want)
	}
}

// TestNodes: two nodes talk, and do not when their link is cut in one direction.
func TestNodes(t *testing.T) {
	t.Parallel()
	s, a, b := nodes(t)
	s.Set(b.Addr(), a.Addr(), Link{Drop: true})
	pid, out := run(t, a, "timeout")
	wait(t, a, pid, 0)
	if !strings.Contains(out(), "timeout") {
		t.Errorf("a call through a cut link: %s", out())
	}
	if f := s.Traffic(); f.Passed == 0 || f.Cut == 0 {
		// A refusal is an answer too, and does not come.
		t.Errorf("traffic is %+v", f)
	}
	s.Heal()
	server, served := run(t, b, "serve")
	caller, called := run(t, a, "call")
	wait(t, a, caller, 0)
	wait(t, b, server, 0)
	if got := called(); got != "<nil> <nil>\n" {
		t.Errorf("the caller says %s", got)
	}
	if got := served(); !strings.HasPrefix(got, `b at 10.0.0.2:80 has "hello of 10.0.0.1:`) {
		t.Errorf("the server says %s", got)
	}
}

// TestNodeEnds: everything in a node ends with it, also what has no parent there.
func TestNodeEnds(t *testing.T) {
	t.Parallel()
	_, a, _ := nodes(t)
	pid, out := run(t, a, "stay")
	count := func(want int) {
		t.Helper()
		for deadline := time.Now().Add(3 * time.Minute); ; {
			list, err := a.Processes()
			if err != nil {
				t.Fatal(err)
			}
			if len(list) == want {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("processes %v, want %d\n%s", list, want, out())
			}
			<-time.After(10 * time.Millisecond)
		}
	}
	waittest.Until(t, "the word away", func() bool { return strings.Contains(out(), "away") })
	count(2)
	if err := a.Signal(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	wait(t, a, pid, 128+int(syscall.SIGKILL))
	count(1)
	if err := a.Signal(pid, syscall.SIGKILL); err != nil {
		t.Errorf("signal to a process that has ended: %v", err)
	}
	if err := a.SignalAll(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	count(0)
	_, again := run(t, a, "stay")
	waittest.Until(t, "the word away", func() bool { return strings.Contains(again(), "away") })
	if err := a.Close(); err != nil {
		t.Error(err)
	}
	if _, err := a.Start(Proc{Args: []string{"/bin/true"}}); err == nil {
		t.Error("a closed node has started a program")
	}
	if _, err := a.Wait(pid); err == nil {
		t.Error("a closed node has waited")
	}
}

// TestNodeEndsWithItsParent: a test that is killed leaves nothing.
func TestNodeEndsWithItsParent(t *testing.T) {
	t.Parallel()
	available(t)
	parent := exec.Command("/proc/self/exe")
	parent.Env = append(os.Environ(), "NETNS_TEST_ROLE=parent")
	out, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	var pid int
	if _, err := fmt.Fscan(out, &pid); err != nil {
		t.Error(err)
	}
	_ = parent.Process.Kill()
	_ = parent.Wait()
	// The first process of the node goes last.
	for deadline := time.Now().Add(3 * time.Minute); ; {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err != nil || !strings.HasPrefix(string(b), "/proc/self/exe") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the node lives on as process %d", pid)
		}
		<-time.After(10 * time.Millisecond)
	}
}

func TestNodeRefuses(t *testing.T) {
	t.Parallel()
	s, a, _ := nodes(t)
	for name, c := range map[string]Config{
		"no address":       {Name: "x"},
		"an address twice": {Name: "x", Addr: hostA},
		"no such bind":     {Name: "x", Addr: netip.MustParseAddr("10.0.0.7"), Binds: []Bind{{"/nonexistent", "/mnt"}}},
	} {
		if n, err := Start(s, c); err == nil {
			_ = n.Close()
			t.Errorf("%s: a node was made", name)
		} else {
			t.Log(err)
		}
	}
	for name, p := range map[string]Proc{
		"no program":      {},
		"no such program": {Args: []string{"/nonexistent"}},
		"no place to log": {Args: []string{"/bin/true"}, Log: "/nonexistent/log"},
	} {
		if _, err := a.Start(p); err == nil {
			t.Errorf("%s: it was started", name)
		}
	}
	if _, err := a.Wait(99999); err == nil {
		t.Error("waited for a stranger")
	}
}
