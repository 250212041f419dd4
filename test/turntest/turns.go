// SPDX-License-Identifier: Apache-2.0

package turntest

import (
	"bytes"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/worker/proctree"
)

// SignalTree sends a signal to a process and its descendants.
func SignalTree(root *os.Process, sig syscall.Signal) {
	_ = root.Signal(sig) // first, so that it starts no more
	table := proctree.Table{Dir: "/proc"}
	for _, p := range table.Scan([]int{root.Pid}) {
		_ = syscall.Kill(p.PID, sig) // it may have ended
	}
}

// TimeCommands runs the commands in turns, and returns for how long each has had the machine. Each starts and
// runs for firstTurn. With a turn of 0 they run one after the other.
func TimeCommands(tb testing.TB, firstTurn, turn time.Duration, commands ...*exec.Cmd) []time.Duration {
	tb.Helper()
	took, ended, left := make([]time.Duration, len(commands)), make([]chan error, len(commands)), len(commands)
	for i := 0; left > 0; i = (i + 1) % len(commands) {
		cmd, length, begin := commands[i], turn, time.Now()
		switch {
		case cmd.Process == nil:
			cmd.Stderr, ended[i], length = new(bytes.Buffer), make(chan error), firstTurn
			if err := cmd.Start(); err != nil {
				tb.Fatal(err)
			}
			go func(ended chan error) { ended <- cmd.Wait() }(ended[i])
		case ended[i] == nil:
			continue
		default:
			SignalTree(cmd.Process, syscall.SIGCONT)
		}
		var over <-chan time.Time
		if turn > 0 {
			over = time.After(length)
		}
		select {
		case <-over:
			SignalTree(cmd.Process, syscall.SIGSTOP)
		case err := <-ended[i]:
			if ended[i], left = nil, left-1; err != nil {
				tb.Errorf("%v: %v\n%s", cmd, err, cmd.Stderr)
			}
		}
		took[i] += time.Since(begin)
	}
	return took
}
