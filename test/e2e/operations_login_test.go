// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestLogin: people come into a cluster by token, may what their role says and no
// more, stay in by commands that renew, and are out within a second of being
// revoked. Each has a configuration directory of their own, as on another machine.
func TestLogin(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	must := func(config, stdin string, args ...string) string {
		t.Helper()
		out, errs, code := c.runAs(strings.NewReader(stdin), config, args...)
		if code != 0 {
			t.Fatalf("%s: volley %s: exit %d\n%s", config, strings.Join(args, " "), code, errs)
		}
		return out
	}
	data := filepath.Join(c.dir, "coordinator")
	must("root", "", "coordinator", "init", "--data", data, "--name", "c1", "--advertise", c.addr)
	c.startCoordinator()
	waittest.Until(t, "coordinator", func() bool {
		_, _, code := c.runAs(nil, "root", "coordinator", "status")
		return code == 0
	})
	token := func(args ...string) string {
		t.Helper()
		return strings.TrimSpace(must("root", "", append([]string{"token", "create", "-o", "name", "--role"}, args...)...))
	}
	c.mu.Lock()
	c.workers["w1"] = c.start("worker", "--notices", "none", "--task-user", "none", "--data", filepath.Join(c.dir, "w1"), "--name", "w1", "--join", c.addr, "--token", token("worker"))
	c.mu.Unlock()
	waittest.Until(t, "worker", func() bool {
		out, _, _ := c.runAs(nil, "root", "nodes", "-o", "name")
		return out == "w1\n"
	})

	// Who may what, by commands.
	roles := []string{"viewer", "submitter", "operator", "admin"}
	c.write("job.yaml", "name: job\nrun: echo hello\n")
	used := ""
	for _, role := range roles {
		used = token(role, "--name", role+"-1")
		out := must(role, used+"\n", "login", c.addr, "--token", "-", "--context", "lab")
		if !strings.HasPrefix(out, "logged in as "+role+"/"+role+"-1, until ") {
			t.Errorf("%s: %q", role, out)
		}
	}
	commands := []struct {
		least string
		args  []string
	}{
		{"viewer", []string{"ls"}},
		{"viewer", []string{"nodes"}},
		{"viewer", []string{"coordinator", "status"}},
		{"submitter", []string{"submit", "job.yaml"}},
		{"operator", []string{"node", "drain", "w1"}},
		{"operator", []string{"node", "resume", "w1"}},
		{"operator", []string{"identity", "ls"}},
		{"admin", []string{"token", "create", "--role", "viewer"}},
		{"admin", []string{"token", "ls"}},
		{"admin", []string{"identity", "revoke", "viewer/nobody"}},
	}
	rank := func(role string) int { return pki.Role(role).Rank() }
	for _, cmd := range commands {
		for _, role := range roles {
			// The environment of the others must not lead past the context.
			_, errs, code := c.runAs(nil, role, append([]string{"--context", "lab"}, cmd.args...)...)
			switch {
			case rank(role) >= rank(cmd.least) && code != 0:
				t.Errorf("%s: volley %s: exit %d\n%s", role, strings.Join(cmd.args, " "), code, errs)
			case rank(role) < rank(cmd.least) && (code != 5 || !strings.Contains(errs, "it needs the role "+cmd.least)):
				t.Errorf("%s: volley %s: exit %d, want a refusal that names the role\n%s", role, strings.Join(cmd.args, " "), code, errs)
			}
		}
	}

	// A token that was used, in other hands; and one for a machine.
	if _, errs, code := c.runAs(nil, "thief", "login", c.addr, "--token", used); code != 5 || !strings.Contains(errs, "the token was used already") {
		t.Errorf("a used token: exit %d\n%s", code, errs)
	}
	if _, errs, code := c.runAs(nil, "thief", "login", c.addr, "--token", token("worker")); code != 5 || !strings.Contains(errs, "volley worker --join") {
		t.Errorf("a token of a worker: exit %d\n%s", code, errs)
	}
	if out, errs, code := c.runAs(nil, "thief", "--context", "lab", "ls"); code != 4 {
		t.Errorf("without a context: exit %d\n%s%s", code, out, errs)
	}

	// Two thirds of the time are over: the next command renews, and none before.
	dir := filepath.Join(c.dir, "submitter", "volley", "contexts", "lab")
	serial := func() string {
		t.Helper()
		x, err := pki.Read(dir)
		if err != nil {
			t.Fatal(err)
		}
		return x.Identity.Serial
	}
	first := serial()
	must("submitter", "", "--context", "lab", "ls")
	if serial() != first {
		t.Error("a new certificate was renewed")
	}
	ca, err := pki.LoadCA(filepath.Join(data, "identity"))
	if err != nil {
		t.Fatal(err)
	}
	old := time.Now().Add(-pki.UserTTL*2/3 - time.Minute)
	if _, err := ca.Issue(dir, pki.Identity{Role: pki.Submitter, Name: "submitter-1", Issued: old}, 0); err != nil {
		t.Fatal(err)
	}
	second := serial()
	must("submitter", "", "--context", "lab", "ls")
	x, err := pki.Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	if x.Identity.Serial == second || time.Until(x.Identity.NotAfter) < pki.UserTTL-time.Hour {
		t.Errorf("it was not renewed: it ends %v", x.Identity.NotAfter)
	}
	if out := must("root", "", "identity", "ls", "-o", "json"); !strings.Contains(out, x.Identity.Serial) {
		t.Errorf("the list does not have %s\n%s", x.Identity.Serial, out)
	}
	// One that has ended is past renewing, and says what to do.
	over := filepath.Join(c.dir, "viewer", "volley", "contexts", "lab")
	if _, err := ca.Issue(over, pki.Identity{Role: pki.Viewer, Name: "viewer-1", Issued: time.Now().Add(-2 * pki.UserTTL)}, 0); err != nil {
		t.Fatal(err)
	}
	if _, errs, code := c.runAs(nil, "viewer", "--context", "lab", "ls"); code != 5 || !strings.Contains(errs, "expired on") || !strings.Contains(errs, "ask an admin for a token") {
		t.Errorf("a certificate that has ended: exit %d\n%s", code, errs)
	}

	// Revoked: what runs is cut, what comes is refused.
	c.write("long.yaml", "name: long\nrun: sleep 600\n")
	id := strings.TrimSpace(must("submitter", "", "--context", "lab", "submit", "-o", "name", "long.yaml"))
	waits := &process{cmd: exec.Command(volley, "--context", "lab", "wait", id), log: new(logBuffer), done: make(chan struct{})}
	waits.cmd.Env = append(c.env(), "XDG_CONFIG_HOME="+filepath.Join(c.dir, "submitter"))
	waits.cmd.Stdout, waits.cmd.Stderr = waits.log, waits.log
	if err := waits.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = waits.cmd.Wait()
		close(waits.done)
	}()
	t.Cleanup(waits.kill)
	waittest.Until(t, "task", func() bool {
		return strings.Contains(must("root", "", "ls", "--state", "running", "-o", "name"), id)
	})
	if out := must("root", "", "identity", "revoke", x.Identity.Serial); out != "submitter/submitter-1 is revoked\n" {
		t.Errorf("revoke by serial number: %q", out)
	}
	since := time.Now()
	code := waits.wait(t)
	t.Logf("a wait that was open has ended after %v", time.Since(since))
	if code != 5 || !strings.Contains(waits.log.String(), "the certificate of submitter/submitter-1 was revoked") {
		t.Errorf("a wait that was open: exit %d\n%s", code, waits.log)
	}
	if _, errs, code := c.runAs(nil, "submitter", "--context", "lab", "ls"); code != 5 || !strings.Contains(errs, "was revoked") {
		t.Errorf("a command afterwards: exit %d\n%s", code, errs)
	}
	// The admin decides who comes back.
	must("submitter", token("submitter", "--name", "submitter-1")+"\n", "login", c.addr, "--token", "-", "--context", "lab")
	must("submitter", "", "--context", "lab", "cancel", id)
}
