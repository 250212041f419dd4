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

// startRunOnHosts starts `volley run --on ssh:HOSTS` with a value for the variable TOKEN.
func startRunOnHosts(t *testing.T, u hostsUser, job, hosts, token string) *process {
	t.Helper()
	p := &process{log: new(logBuffer), done: make(chan struct{})}
	p.cmd = exec.Command(volley, "run", job, "--on", "ssh:"+hosts+" --machine-cpus 2 --worker-arg=--notices=none")
	p.cmd.Env = append(u.env(), "TOKEN=token-of-"+token)
	p.cmd.Dir = u.dir
	p.cmd.Stdout = p.log
	p.cmd.Stderr = p.log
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

func TestRunWithNewSecretDoesNotTakeOver(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	host := lab.AddHost("gpu1")
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	job := u.write("job.yaml", "secrets: [TOKEN]\nrun: cd; echo $TOKEN > token; until [ -e go ]; do sleep 0.2; done\n")
	var run *process
	for _, day := range []string{"monday", "tuesday"} {
		if run != nil {
			run.kill()
		}
		run = startRunOnHosts(t, u, job, "gpu1", day)
		waittest.Until(t, "a task with the token of "+day, func() bool {
			token, _ := os.ReadFile(host.Path(hoststest.Home + "/token"))
			return strings.Contains(string(token), day)
		})
	}
	host.Run("touch go")
	waittest.Until(t, "the second job", func() bool { return strings.Contains(run.log.String(), "job 2  SUCCEEDED") })
	if !strings.Contains(run.log.String(), "these settings differ: secrets.TOKEN") {
		t.Errorf("the secret is not named:\n%s", run.log)
	}
}

// The client is killed, and comes back while its host is out of reach. Later the host reboots.
func TestRunTakesOverTasksOnHost(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	host := lab.AddHost("gpu1")
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	job := u.write("job.yaml", "array: 2\nsecrets: [TOKEN]\nrun: cd; echo {index} >> starts; until [ -e go{index} ]; do sleep 0.2; done\n")
	startRun := func() *process { return startRunOnHosts(t, u, job, "gpu1,dead", "monday") }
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
