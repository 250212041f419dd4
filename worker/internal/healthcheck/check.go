// SPDX-License-Identifier: Apache-2.0

package healthcheck

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/shellscript"
)

const (
	// Pause is the time from the end of one run to the next.
	Pause = 10 * time.Second
	// TimeLimit is for each run.
	TimeLimit = 30 * time.Second
	// maxOutputBytes is how much of its output is the reason.
	maxOutputBytes = 300
	// killTime is how long the output of a killed command is awaited.
	killTime = time.Second
)

var timedOut = fmt.Sprintf("its health check has not ended within %s", TimeLimit)

// Checker runs one command. It is safe for concurrent use.
type Checker struct {
	check func(context.Context) string
	// wake ends the pause.
	wake chan struct{}

	mu sync.Mutex
	// fault is the last verdict.
	fault string
	// waiting get the verdict of a run that has not begun yet, or any earlier fault.
	waiting []chan string
}

// New returns a Checker for a line of shell. It runs nothing before Run.
func New(command string) *Checker {
	return &Checker{check: func(ctx context.Context) string { return runOnce(ctx, command) }, wake: make(chan struct{}, 1)}
}

// Run runs the command until ctx ends, and calls report with each verdict: what is wrong, or "".
func (c *Checker) Run(ctx context.Context, report func(fault string)) {
	for ctx.Err() == nil {
		asking := c.takeWaiting()
		limited, cancel := context.WithTimeout(ctx, TimeLimit)
		verdict := make(chan string, 1)
		go func() { verdict <- c.check(limited) }()
		awaitVerdict(ctx, limited, verdict, func(fault string) {
			report(fault)
			c.sendVerdict(asking, fault)
		})
		cancel()
		select {
		case <-time.After(Pause):
		case <-c.wake:
		case <-ctx.Done():
		}
	}
}

// Recheck returns what is wrong now, or "". Unless a fault is known, it blocks for a new run, which callers share, or until stop is closed.
func (c *Checker) Recheck(stop <-chan struct{}) string {
	verdict := make(chan string, 1)
	c.mu.Lock()
	if c.fault != "" {
		verdict <- c.fault
	} else {
		c.waiting = append(c.waiting, verdict)
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
	c.mu.Unlock()
	select {
	case fault := <-verdict:
		return fault
	case <-stop:
		return ""
	}
}

func (c *Checker) takeWaiting() []chan string {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.wake:
	default:
	}
	taken := c.waiting
	c.waiting = nil
	return taken
}

func (c *Checker) sendVerdict(asking []chan string, fault string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fault = fault
	if fault != "" { // the next run may never begin
		asking = append(asking, c.waiting...)
		c.waiting = nil
	}
	for _, verdict := range asking {
		verdict <- fault
	}
}

// awaitVerdict reports the verdict, or that the check outlasts its kill at the end of limited. It returns when the check or ctx has ended.
func awaitVerdict(ctx, limited context.Context, verdict <-chan string, report func(fault string)) {
	deadline, _ := limited.Deadline()
	select {
	case fault := <-verdict:
		if ctx.Err() == nil {
			report(fault)
		}
		return
	case <-time.After(time.Until(deadline) + 2*killTime):
		report(timedOut)
	case <-ctx.Done():
	}
	select {
	case <-verdict:
	case <-ctx.Done():
	}
}

// runOnce returns what is wrong, or "".
func runOnce(ctx context.Context, command string) string {
	g, err := startGroup()
	if err != nil {
		return "its health check cannot start: " + err.Error()
	}
	defer g.killAndReap()
	output := text.TailBuffer{MaxBytes: 16 * maxOutputBytes} // much of it may be blank
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", shellscript.Strict(command))
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.SysProcAttr = g.membership()
	cmd.Cancel = g.killMembers
	cmd.WaitDelay = killTime // for children that keep the pipe open
	if err := cmd.Start(); err != nil {
		return "its health check cannot start: " + err.Error()
	}
	err = cmd.Wait()
	if cmd.ProcessState != nil && cmd.ProcessState.Success() {
		return ""
	}
	words := strings.ToValidUTF8(strings.Join(strings.Fields(string(output.Tail)), " "), "\uFFFD")
	if len(words) > maxOutputBytes { // a long check names its error last
		words = "…" + strings.ToValidUTF8(words[len(words)-maxOutputBytes+len("…"):], "")
	}
	if ctx.Err() != nil {
		return strings.TrimSuffix(timedOut+": "+words, ": ")
	}
	return "its health check fails: " + cmp.Or(words, fmt.Sprint(err))
}

// group is a process group that ends with this process, however that ends. The kernel's signal at a parent's death would
// reach the check's shell, but not the program in which that hangs.
type group struct {
	// leader kills the group when lifeline is closed.
	leader   *exec.Cmd
	lifeline io.Closer
}

func startGroup() (*group, error) {
	leader := exec.Command("/bin/sh", "-c", "read -r line; kill -9 0") //nolint:noctx // group.killAndReap ends it
	leader.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	lifeline, err := leader.StdinPipe()
	if err != nil {
		return nil, err
	}
	return &group{leader, lifeline}, leader.Start()
}

func (g *group) membership() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pgid: g.leader.Process.Pid}
}

func (g *group) killMembers() error { return syscall.Kill(-g.leader.Process.Pid, syscall.SIGKILL) }

func (g *group) killAndReap() {
	_ = g.killMembers() // the check may have killed all
	_ = g.leader.Wait() // it says "killed"
}
