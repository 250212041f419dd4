// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// The client is killed, and comes back while its host is out of reach. Later the host reboots.
func TestRunTakesOverTasksOnHost(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	host := lab.AddHost("gpu1")
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	job := u.write("job.yaml", "array: 2\nrun: cd; echo {index} >> starts; until [ -e go{index} ]; do sleep 0.2; done\n")
	startRun := func() *process {
		p := &process{log: new(logBuffer), done: make(chan struct{})}
		p.cmd = exec.Command(volley, "run", job, "--on", "ssh:gpu1,dead --machine-cpus 2 --worker-arg=--notices=none")
		p.cmd.Env, p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = u.env(), u.dir, p.log, p.log
		if err := p.cmd.Start(); err != nil {
			t.Fatal(err)
		}
		go func() {
			_ = p.cmd.Wait()
			close(p.done)
		}()
		t.Cleanup(p.kill)
		return p
	}
	countStarts := func() int {
		text, _ := os.ReadFile(host.Path(hoststest.Home + "/starts"))
		return strings.Count(string(text), "\n")
	}
	run := startRun()
	waitForLine := func(text string) {
		t.Helper()
		waittest.Until(t, text, func() bool { return strings.Contains(run.log.String(), text) })
	}
	waittest.Until(t, "both tasks", func() bool { return countStarts() == 2 })
	run.kill()
	host.Cut()
	host.Run("touch go0")

	run = startRun()
	waitForLine("this run takes it over")
	host.Restore()
	waittest.Until(t, "the first result", func() bool { return strings.Contains(u.mustRun("why", "1:0"), "has succeeded") })
	if n := countStarts(); n != 2 {
		t.Fatalf("%d starts of 2 tasks\n%s", n, run.log)
	}

	host.Reboot()
	host.Run("touch go1")
	waitForLine("job 1  SUCCEEDED")
	waitForLine("cannot use dead: ")
	if n := countStarts(); n != 3 {
		t.Errorf("%d starts, want one more after the reboot\n%s", n, run.log)
	}
}
