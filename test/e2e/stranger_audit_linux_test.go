// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestAuditDiskFull: on a disk of its own that is full the audit log keeps people
// from changing anything, and says so where operators look; with room again
// everything that was done is in it.
func TestAuditDiskFull(t *testing.T) {
	t.Parallel()
	c := newGossips(t, 0)
	audit := c.data("c1") + "/audit"
	d := newDisks(t, 1<<20, audit)
	line := d.within(volley, "coordinator", "--data", c.data("c1"), "--listen", c.addr)
	p := &process{cmd: exec.Command(line[0], line[1:]...), log: new(logBuffer), done: make(chan struct{})}
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = c.env(), p.log, p.log
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = p.cmd.Wait()
		close(p.done)
	}()
	c.running["c1"] = p
	c.admin = c.dial(c.addr)

	id, err := pki.OpenDir(c.identity)
	if err != nil {
		t.Fatal(err)
	}
	// Not by the client, which would try again for a while.
	conn, err := grpc.NewClient("passthrough:///"+c.addr, grpc.WithTransportCredentials(credentials.NewTLS(pki.ClientTLS(id, "h2"))), grpc.WithNoProxy())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	create := func() error {
		_, err := volleyv1.NewAuthServiceClient(conn).CreateToken(c.ctx, &volleyv1.CreateTokenRequest{Role: "viewer"})
		return err
	}
	if err := create(); err != nil {
		t.Fatal(err)
	}
	d.fill(audit, 0)
	// The page that the last line is on may have room.
	done := 1
	c.until("a refusal", func() bool {
		err := create()
		if err == nil {
			done++
			return false
		}
		if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "could not be recorded") || !strings.Contains(err.Error(), "no space left on device") {
			t.Fatal(err)
		}
		return true
	})
	tokens, err := c.admin.Tokens(c.ctx)
	if err != nil {
		t.Fatalf("reading is refused as well: %v", err)
	}
	if n := len(tokens); n != done && n != done+1 { // that which met the full disk
		t.Errorf("%d tokens, %d were answered", n, done)
	}
	done = len(tokens)
	for range 3 {
		if err := create(); status.Code(err) != codes.Unavailable {
			t.Errorf("while the disk is full: %v", err)
		}
	}
	if out, errs, code := c.run(nil, "coordinator", "status"); code != 0 || !strings.Contains(out, "changes are refused: its audit log cannot be written") || !strings.Contains(out, "no space left") {
		t.Errorf("status: exit %d\n%s%s", code, out, errs)
	}
	if out, errs, code := c.run(nil, "doctor"); code != 1 || !strings.Contains(out, "it refuses changes") {
		t.Errorf("doctor: exit %d\n%s%s", code, out, errs)
	}
	d.clear(audit)
	c.until("changes again", func() bool { return create() == nil })
	done++
	if out := c.must("coordinator", "status"); strings.Contains(out, "audit log") {
		t.Errorf("status, with room again:\n%s", out)
	}
	r, err := c.admin.Coordinators(c.ctx)
	if err != nil || r.GetCoordinators()[0].GetAuditError() != "" {
		t.Errorf("%v, %v", r, err)
	}
	c.running["c1"].stop(t)
	delete(c.running, "c1")
	show := func(args ...string) string {
		t.Helper()
		line := d.within(append([]string{volley, "audit"}, args...)...)
		b, err := exec.Command(line[0], line[1:]...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, b)
		}
		return string(b)
	}
	show("verify", "--data", c.data("c1"))
	made := 0
	for line := range strings.Lines(show("show", "--data", c.data("c1"), "-o", "json")) {
		if strings.Contains(line, "CreateToken") && strings.Contains(line, `"OK"`) {
			made++
		}
	}
	if made != done {
		t.Errorf("%d tokens are in the log, %d were made", made, done)
	}
}
