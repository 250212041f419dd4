// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/netns"
)

// machine is a node with a server that is killed and started again.
type machine struct {
	*netns.Node
	c    *cluster
	args []string // of volley

	mu      sync.Mutex
	pid     int
	ended   chan struct{} // of the running process
	planned bool          // it is about to be killed
}

func (m *machine) env() []string {
	return []string{
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
		"HOME=" + nodePath("config", m.Name()), "XDG_CONFIG_HOME=" + nodePath("config", m.Name()),
		// A program that is built with the race detector ends at a race, which is a
		// problem as any end of a server is.
		"GORACE=halt_on_error=1",
		fmt.Sprintf("%s=%d-%s-%d", buildtest.ClockSeed, m.c.opts.Seed, m.Name(), now()),
	}
}

// run runs a volley command to its end and answers with what it has said.
func (m *machine) run(ctx context.Context, args ...string) (string, error) {
	m.c.mu.Lock()
	m.c.commands++
	log := filepath.Join("log", fmt.Sprintf("command-%d", m.c.commands))
	m.c.mu.Unlock()
	pid, err := m.Start(netns.Proc{Args: append([]string{nodePath("bin", "volley")}, args...), Env: m.env(), Log: nodePath(log)})
	if err != nil {
		return "", err
	}
	stop := context.AfterFunc(ctx, func() { _ = m.Signal(pid, syscall.SIGKILL) })
	defer stop()
	code, err := m.Wait(pid)
	if err != nil {
		return "", err
	}
	out, err := os.ReadFile(m.c.hostPath(log))
	if err != nil {
		return "", err
	}
	if code != 0 {
		return "", fmt.Errorf("%s: volley %s: exit %d: %s", m.Name(), strings.Join(args, " "), code, out)
	}
	return string(out), nil
}

// start starts the server of the machine. One that ends unasked is a problem, and
// is started again, as a service manager would.
func (m *machine) start(more ...string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	args := append(append([]string{nodePath("bin", "volley")}, m.args...), more...)
	pid, err := m.Start(netns.Proc{Args: args, Env: m.env(), Log: nodePath("log", m.Name())})
	if err != nil {
		return err
	}
	ended := make(chan struct{})
	m.pid, m.ended, m.planned = pid, ended, false
	go func() {
		code, err := m.Wait(pid)
		m.mu.Lock()
		planned := m.planned
		m.mu.Unlock()
		close(ended)
		if planned || err != nil {
			return
		}
		m.c.problem("%s ended by itself, exit %d; the end of its log:\n%s", m.Name(), code, m.c.logTail(m.Name()))
		if err := m.start(); err != nil {
			m.c.problem("start %s again: %v", m.Name(), err)
		}
	}()
	return nil
}

// signal sends a signal to the server.
func (m *machine) signal(s syscall.Signal) error {
	m.mu.Lock()
	pid := m.pid
	m.mu.Unlock()
	return m.Signal(pid, s)
}

// terminate has the server, or with all everything on the machine, end by a signal, and
// waits until it has. A server that is stopped takes no signal but SIGKILL.
func (m *machine) terminate(s syscall.Signal, all bool) error {
	m.mu.Lock()
	m.planned = true
	pid, ended := m.pid, m.ended
	m.mu.Unlock()
	if all {
		pid = -1
	}
	if err := m.Signal(pid, s); err != nil {
		return err
	}
	<-ended
	return nil
}

// connections counts how often a worker has said that it is connected.
func (m *machine) connections() int {
	b, err := os.ReadFile(m.c.hostPath("log", m.Name()))
	if err != nil {
		return 0
	}
	return strings.Count(string(b), "msg=connected ")
}

// serve starts this program on the machine, as what the variable says, and connects to
// its socket.
func (m *machine) serve(ctx context.Context, name, env string) (*loadProcess, error) {
	c := m.c
	pid, err := m.Start(netns.Proc{Args: []string{"/proc/self/exe"}, Env: append(m.env(), env), Log: nodePath("log", name)})
	if err != nil {
		return nil, err
	}
	died := make(chan struct{})
	go func() {
		_, _ = m.Wait(pid)
		close(died)
	}()
	for {
		conn, err := net.Dial("unix", c.hostPath("ctl", name))
		if err == nil {
			return &loadProcess{rpc.NewClient(conn)}, nil
		}
		select {
		case <-died:
			return nil, fmt.Errorf("this program has ended on %s: %s", name, c.logTail(name))
		default:
		}
		if err := clock.Sleep(ctx, 20*time.Millisecond); err != nil {
			return nil, err
		}
	}
}
