// SPDX-License-Identifier: Apache-2.0

package proctree

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"
)

func TestTreeIncludesProgramsBesideItsTask(t *testing.T) {
	t.Parallel()
	start := func(env ...string) int {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "echo; read line")
		cmd.Env = env
		_, _ = cmd.StdinPipe()
		stdout, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
		_, _ = stdout.Read(make([]byte, 1)) // now it has its environment
		return cmd.Process.Pid
	}
	task := start()
	other := start()
	beside := start(fmt.Sprintf("%s=%d.7.1", BesideVariable, task))
	start(fmt.Sprintf("%s=%d.7.2", BesideVariable, other))
	tree := ListTrees([]int{task})[0]
	if len(tree) != 2 || !slices.ContainsFunc(tree, func(p Process) bool { return p.PID == beside }) {
		t.Errorf("want %d and %d: %v", task, beside, tree)
	}
}
