// SPDX-License-Identifier: Apache-2.0

package runner

import "testing"

func TestWaitingThreadIsLent(t *testing.T) {
	t.Parallel()
	for _, script := range []string{"echo up; exec sleep 1000", "echo up; exec sleep 1000 >&- 2>&-"} {
		task, out, results := start(t, newRunner(t, Options{}), shell(script))
		line(t, out)
		got := 0
		if hasRun := task.thread.tryCall(func() { got = currentThreadID() }); !hasRun || got != task.thread.id {
			t.Errorf("%s: the call ran on thread %d, want %d", script, got, task.thread.id)
		}
		task.Kill("enough")
		<-results
		if task.thread.tryCall(func() {}) {
			t.Errorf("%s: the thread of an ended task was lent", script)
		}
	}
}
