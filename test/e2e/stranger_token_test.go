// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestStolenTokens: a token is good once, for its role, its cluster and its time.
// Who has stolen a used one is refused, by the commands that take one and whatever
// coordinator is asked; one that was refused for another reason is not spent.
func TestStolenTokens(t *testing.T) {
	t.Parallel()
	c := newGossips(t, 2)
	at := []string{c.listens["c1"], c.listens["c2"]}
	n := 0
	// use has somebody new take a token with a command.
	use := func(command, addr, token string) (string, int) {
		t.Helper()
		n++
		dir := c.data("thief" + string(rune('a'+n)))
		var out, errs string
		var code int
		switch command {
		case "worker":
			// One that is let in would not end.
			out, errs, code = c.runAs(nil, "thief", "worker", "--notices", "none", "--task-user", "none", "--data", dir, "--name", filepath.Base(dir), "--join", addr, "--token", token)
		case "login":
			out, errs, code = c.runAs(strings.NewReader(token+"\n"), filepath.Base(dir), "login", addr, "--token", "-", "--name", "thief")
		case "coordinator":
			out, errs, code = c.runAs(nil, "thief", "coordinator", "join", "--data", dir, "--name", filepath.Base(dir), "--join", addr, "--token", token)
		}
		return out + errs, code
	}
	refused := func(why, command, addr, token, want string) {
		t.Helper()
		out, code := use(command, addr, token)
		if code == 0 || !strings.Contains(out, want) || strings.Contains(out, token) {
			t.Errorf("%s, by %s: exit %d: %s", why, command, code, out)
		}
	}
	used := c.token("worker")
	c.mu.Lock()
	c.workers["w"] = c.start("worker", "--notices", "none", "--task-user", "none", "--data", c.data("w"), "--name", "w", "--join", at[0], "--token", used)
	c.mu.Unlock()
	c.well("w")
	for _, addr := range append(at, strings.Join(at, ",")) {
		refused("a used token", "worker", addr, used, "used")
		refused("a used token of a worker", "login", addr, used, "used")
		refused("a used token of a worker", "coordinator", addr, used, "used")
	}
	// A role is not what one asks for.
	person := c.token("viewer")
	for _, command := range []string{"worker", "coordinator"} {
		refused("a token of a viewer", command, at[1], person, "viewer")
	}
	if out, code := use("login", at[1], person); code != 0 {
		t.Errorf("a token that was refused to others is spent: exit %d: %s", code, out)
	}
	refused("a used token", "login", at[0], person, "used")
	// Its time.
	r, err := c.admin.CreateToken(c.ctx, &volleyv1.CreateTokenRequest{Role: "viewer", TtlMs: 2000})
	if err != nil {
		t.Fatal(err)
	}
	waittest.UntilContext(c.ctx, t, "the end of a token", func() bool { return time.Now().UnixMilli() > r.GetToken().GetExpiresAt() })
	refused("a token of before", "login", at[0], r.GetSecret(), "expired")
	if r, err = c.admin.CreateToken(c.ctx, &volleyv1.CreateTokenRequest{Role: "viewer"}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.admin.RevokeToken(c.ctx, r.GetToken().GetId()); err != nil {
		t.Fatal(err)
	}
	refused("a token that was taken back", "login", at[1], r.GetSecret(), "revoked")
	// Another cluster hears nothing of it.
	other := newGossips(t, 1)
	refused("a token of another cluster", "login", at[0], other.token("admin"), "is not a coordinator of this cluster")
	if ids, err := other.admin.Tokens(other.ctx); err != nil || len(ids) != 1 || ids[0].GetUsedAt() != 0 {
		t.Errorf("of the other cluster: %v, %v", ids, err)
	}
	ids, err := c.admin.Identities(c.ctx, &volleyv1.ListIdentitiesRequest{All: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		if strings.HasPrefix(id.GetName(), "thief") && id.GetRole() != "viewer" {
			t.Errorf("%s has become %s", id.GetName(), id.GetRole())
		}
	}
}
