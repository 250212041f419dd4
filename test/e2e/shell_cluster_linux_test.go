// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creack/pty"

	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/porttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// shellLab has a sandboxed worker, and the users ann and bob, who call a follower.
type shellLab struct{ *gossips }

func newShellLab(t *testing.T) shellLab {
	if os.Geteuid() != 0 {
		envtest.Missing(t, "a sandbox needs root")
	}
	c := shellLab{newGossips(t, 2)}
	worker := c.start("worker", "--notices", "none", "--allow-metadata", "--task-user", "1940000000-1940065535", "--http", "off",
		"--cpus", "4", "--data", c.data("w1"), "--name", "w1", "--join", c.addr, "--token", c.token("worker"))
	t.Cleanup(func() {
		worker.stop(t)
		c.report("w1", worker)
	})
	for _, user := range []string{"ann", "bob"} {
		token := strings.TrimSpace(c.must("token", "create", "-o", "name", "--role", "submitter", "--lead", "vision", "--name", user))
		c.expect(user, 0, "", "login", c.listens["c2"], "--token", token)
	}
	return c
}

func (c shellLab) expect(user string, wantCode int, pattern string, args ...string) {
	c.t.Helper()
	out, errs, code := c.runAs(nil, user, append([]string{"--context", "lab"}, args...)...)
	if code != wantCode || !regexp.MustCompile(pattern).MatchString(out+errs) {
		c.t.Errorf("%s: volley %q: exit %d, want %d and %s\n%s%s", user, args, code, wantCode, pattern, out, errs)
	}
}

// startTask returns when a task of Ann runs. It fails at SIGUSR1.
func (c shellLab) startTask(name, keys string) {
	c.write("conf", "tuned\n")
	c.write(name+".yaml", keys+`inputs: [conf]
env: {RATE: fast}
run: |
  trap 'exit 1' USR1
  echo weights > model; echo $$ > /tmp/pid; echo started; exec > log 2>&1
  while sleep 0.2; do :; done
`)
	c.expect("ann", 0, "", "submit", name+".yaml")
	c.until("the start of "+name, func() bool {
		out, _, _ := c.run(nil, "logs", name)
		return strings.Contains(out, "started")
	})
}

func TestShellOnACluster(t *testing.T) {
	t.Parallel()
	c := newShellLab(t)
	image := imagetest.NewRegistry(t).Push("team/shell:1", shellImage(t))
	for _, job := range []struct{ name, keys, greeting string }{{"plain", "", ""}, {"boxed", "image: " + image + "\n", "hello"}} {
		c.startTask(job.name, job.keys)
		c.expect("bob", 5, "only its owner", "shell", job.name, "--", "id")
		if _, errs, code := c.run(nil, "shell", job.name, "--", "id"); code != 5 {
			t.Errorf("the admin gets exit %d: %s", code, errs)
		}
		look := []string{"shell", job.name, "--", "sh", "-c", `test -O model && echo $RATE $VOLLEY_SOCKET $(cat model conf /etc/greeting "$0" 2> /dev/null) > /dev/stderr; exit 7`, c.data("w1/identity/identity.pem")}
		want := strings.TrimSpace("^fast weights tuned "+job.greeting) + "\n$"
		c.expect("ann", 7, want, look...)
		c.expect("ann", 127, "nothing", "shell", job.name, "--", "/nothing")
		input := strings.Repeat("several windows of input\n", 100_000)
		if out, errs, _ := c.runAs(strings.NewReader(input), "ann", "--context", "lab", "shell", job.name, "--", "cat"); out != input {
			t.Errorf("cat gives %d of %d bytes: %s", len(out), len(input), errs)
		}
		// The shell has the task's /tmp, sees and signals its process, and ends with it.
		c.expect("ann", 137, "", "shell", job.name, "--", "sh", "-c", "read pid < /tmp/pid && cat /proc/$pid/environ && kill -USR1 $pid && sleep 900")
		if t.Failed() {
			return
		}
		c.expect("ann", 1, "", "wait", job.name)
		c.expect("ann", 7, want, look...)
		c.expect("ann", 7, want, look...)
	}
	log := c.must("audit", "show", "--data", c.data("c1"), "-o", "json")
	for _, want := range []string{`start of program \"cat\" in job 1`, `end of program \"cat\" in job 1`, "only its owner"} {
		if !strings.Contains(log, want) {
			t.Errorf("the audit log lacks %s:\n%s", want, log)
		}
	}
}

func TestTerminalOnACluster(t *testing.T) {
	t.Parallel()
	c := newShellLab(t)
	c.startTask("train", "")
	_, port, err := net.SplitHostPort(porttest.Addr(t))
	must(t, err)
	shell := waittest.Command(t, volley, "--context", "lab", "shell", "train", "-L", "0:"+port)
	shell.Env = append(c.env(), "XDG_CONFIG_HOME="+filepath.Join(c.dir, "ann"))
	terminal, err := pty.Start(shell)
	must(t, err)
	defer terminal.Close()
	screen := new(logBuffer)
	t.Cleanup(func() { t.Log(screen) })
	go func() { _, _ = io.Copy(screen, terminal) }()
	await := func(pattern string) string {
		re := regexp.MustCompile(pattern)
		waittest.Until(t, pattern, func() bool { return re.MatchString(screen.String()) })
		return re.FindString(screen.String())
	}
	await(`\[1\]\$ `)
	fmt.Fprintln(terminal, `sh -c 'while sleep 0.2; do stty size; done'`)
	must(t, pty.Setsize(terminal, &pty.Winsize{Rows: 33, Cols: 111}))
	await("33 111")
	fmt.Fprint(terminal, "\x03")
	await(`(?s)33 111.*\[1\]\$ `)

	server, err := net.Listen("tcp", "127.0.0.1:"+port)
	must(t, err)
	defer server.Close()
	go func() {
		if conn, err := server.Accept(); err == nil {
			_, _ = io.Copy(conn, conn)
			_ = conn.Close()
		}
	}()
	checkEcho(t, await(`127\.0\.0\.1:\d+`))

	fmt.Fprintln(terminal, `sh -c 'echo /proc/$$/cwd; exec sleep 900'`)
	program := await(`/proc/\d+/cwd`)
	c.must("identity", "revoke", "submitter/ann")
	await("the shell has ended with its connection")
	_ = shell.Wait()
	waittest.Until(t, "the end of the shell's program", func() bool {
		_, err := os.Readlink(program)
		return err != nil
	})
	if out := c.must("ls"); !strings.Contains(out, "RUNNING") {
		t.Errorf("the task has ended with its shell:\n%s", out)
	}
}
