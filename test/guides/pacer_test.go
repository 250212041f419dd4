// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// pacerHook has a program wait for the test after each step of its optimizer.
const pacerHook = `import os, socket
from torch.optim.optimizer import register_optimizer_step_post_hook

@register_optimizer_step_post_hook
def wait_for_test(*_):
    with socket.create_connection(("127.0.0.1", %d)) as test:
        test.sendall(f"{os.getpid()}\n".encode())
        test.recv(1)

`

// pacer decides how far a training gets, so that kills do not depend on timing.
type pacer struct {
	w        *workspace
	listener *net.TCPListener
	// stepsOfNext counts the steps of the first process after letAllRun.
	stepsOfNext atomic.Int64
}

func newPacer(w *workspace, program string) *pacer {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	w.must(err)
	w.t.Cleanup(func() { listener.Close() })
	path := filepath.Join(w.project, program)
	source, err := os.ReadFile(path)
	w.must(err)
	w.must(os.WriteFile(path, append(fmt.Appendf(nil, pacerHook, listener.Addr().(*net.TCPAddr).Port), source...), 0o600))
	return &pacer{w: w, listener: listener}
}

// awaitStep returns the process that has taken a step. It goes on when the connection is closed.
func (p *pacer) awaitStep() (pid int, conn net.Conn, err error) {
	_ = p.listener.SetDeadline(time.Now().Add(waittest.Patience)) // Accept reports a closed listener
	conn, err = p.listener.Accept()
	if err == nil {
		_, _ = fmt.Fscanln(conn, &pid) // a stopped trial may end before it writes
	}
	return pid, conn, err
}

// holdAfter lets a process take some steps, and holds it there for good.
func (p *pacer) holdAfter(steps int) *os.Process {
	for range steps - 1 {
		_, conn, err := p.awaitStep()
		p.w.must(err)
		conn.Close()
	}
	pid, conn, err := p.awaitStep()
	p.w.must(err)
	p.w.t.Cleanup(func() { conn.Close() })
	process, err := os.FindProcess(pid)
	p.w.must(err)
	return process
}

// letAllRun lets all trials run, except that the last and worst one can only end by being stopped.
func (p *pacer) letAllRun(lastStep int) {
	first, steps := 0, map[int]int{}
	for {
		pid, conn, err := p.awaitStep()
		if err != nil {
			return
		}
		if first == 0 {
			first = pid
		}
		steps[pid]++
		p.stepsOfNext.Store(int64(steps[first]))
		if len(steps) == trials && steps[pid] == lastStep {
			_, _ = conn.Read(make([]byte, 1)) // until the process has ended
		}
		conn.Close()
	}
}
