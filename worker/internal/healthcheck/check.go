// SPDX-License-Identifier: Apache-2.0

package healthcheck

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/text"
)

const (
	// Pause is the time from the end of one run to the next.
	Pause = 10 * time.Second
	// TimeLimit is for each run.
	TimeLimit = 30 * time.Second
	// maxOutputBytes is how much of its output is the reason.
	maxOutputBytes = 300
)

// Run runs the command until ctx ends, and calls report with each verdict: what is wrong, or "".
func Run(ctx context.Context, command string, report func(fault string)) {
	repeat(ctx, func(ctx context.Context) string { return runOnce(ctx, command) }, report)
}

func repeat(ctx context.Context, check func(context.Context) string, report func(fault string)) {
	for ctx.Err() == nil {
		limited, cancel := context.WithTimeout(ctx, TimeLimit)
		verdict := make(chan string, 1)
		go func() { verdict <- check(limited) }()
		awaitVerdict(ctx, limited, verdict, report)
		cancel()
		select {
		case <-time.After(Pause):
		case <-ctx.Done():
		}
	}
}

// awaitVerdict reports the verdict, or the end of limited. It returns when the check or ctx has ended.
func awaitVerdict(ctx, limited context.Context, verdict <-chan string, report func(fault string)) {
	hasEnded := false
	var fault string
	select {
	case fault = <-verdict:
		hasEnded = true
	case <-limited.Done():
	}
	if ctx.Err() != nil {
		return
	}
	if limited.Err() != nil {
		fault = fmt.Sprintf("its health check has not ended within %s", TimeLimit)
	}
	report(fault)
	if !hasEnded {
		select {
		case <-verdict:
		case <-ctx.Done():
		}
	}
}

// runOnce returns what is wrong, or "".
func runOnce(ctx context.Context, command string) string {
	var output head
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second // for children that keep the pipe open
	if err := cmd.Start(); err != nil {
		return "its health check cannot start: " + err.Error()
	}
	err := cmd.Wait()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // mostly none is left
	if cmd.ProcessState != nil && cmd.ProcessState.Success() {
		return ""
	}
	words := strings.Join(strings.Fields(string(output.kept)), " ")
	return "its health check fails: " + cmp.Or(text.Clip(words, maxOutputBytes), fmt.Sprint(err))
}

// head keeps the beginning of what is written to it.
type head struct{ kept []byte }

func (h *head) Write(p []byte) (int, error) {
	const most = 16 * maxOutputBytes // much of it may be blank
	h.kept = append(h.kept, p[:min(len(p), most-len(h.kept))]...)
	return len(p), nil
}
