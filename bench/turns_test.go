// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"bytes"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/worker/proctree"
)

// timeInTurns runs commands that fill the machine, and returns for how long each has had it. Each starts and
// runs for firstTurn; then they take turns, while the processes of the others are stopped. So a machine whose
// speed drifts is as fast for one as for the other. With a turn of 0 they run one after the other.
func timeInTurns(b *testing.B, firstTurn, turn time.Duration, commands ...*exec.Cmd) []time.Duration {
	b.Helper()
	took, ended, left := make([]time.Duration, len(commands)), make([]chan error, len(commands)), len(commands)
	table := proctree.Table{Dir: "/proc"}
	signalTree := func(cmd *exec.Cmd, sig syscall.Signal) {
		_ = cmd.Process.Signal(sig) // first, so that it starts no more
		for _, p := range table.Scan([]int{cmd.Process.Pid}) {
			_ = syscall.Kill(p.PID, sig)
		}
	}
	for i := 0; left > 0; i = (i + 1) % len(commands) {
		cmd, length, begin := commands[i], turn, time.Now()
		switch {
		case cmd.Process == nil:
			cmd.Stderr, ended[i], length = new(bytes.Buffer), make(chan error), firstTurn
			if err := cmd.Start(); err != nil {
				b.Fatal(err)
			}
			go func(ended chan error) { ended <- cmd.Wait() }(ended[i])
		case ended[i] == nil:
			continue
		default:
			signalTree(cmd, syscall.SIGCONT)
		}
		var over <-chan time.Time
		if turn > 0 {
			over = time.After(length)
		}
		select {
		case <-over:
			signalTree(cmd, syscall.SIGSTOP)
		case err := <-ended[i]:
			if ended[i], left = nil, left-1; err != nil {
				b.Errorf("%v: %v\n%s", cmd, err, cmd.Stderr)
			}
		}
		took[i] += time.Since(begin)
	}
	return took
}
