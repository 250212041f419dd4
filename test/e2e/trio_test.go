// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/testing/porttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestThreeCoordinators is a cluster as its operator makes it: init, two joins by
// token, two workers by token. The leader is killed with SIGKILL twice while an
// array runs. Every index is recorded once, and since no worker was lost, none
// was executed twice.
func TestThreeCoordinators(t *testing.T) {
	t.Parallel()
	size := sized[uint64](1500, 4000)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	c := newCluster(t)
	addrs := map[string]string{"c1": c.addr, "c2": porttest.Addr(t), "c3": porttest.Addr(t)}
	data := func(name string) string { return filepath.Join(c.dir, name) }
	must := func(args ...string) string {
		t.Helper()
		out, errs, code := c.run(nil, args...)
		if code != 0 {
			t.Fatalf("volley %s: exit %d\n%s", strings.Join(args, " "), code, errs)
		}
		return out
	}
	must("coordinator", "init", "--data", data("c1"), "--name", "c1", "--advertise", c.addr, "--context", "test")
	running := map[string]*process{}
	t.Cleanup(func() {
		for name, p := range running {
			p.kill()
			c.report(name, p)
		}
	})
	start := func(name string) {
		running[name] = c.start("coordinator", "--data", data(name), "--listen", addrs[name])
	}
	start("c1")
	identity := filepath.Join(c.dir, "config", "volley", "contexts", "test")
	dial := func(names ...string) *client.Client {
		t.Helper()
		var list []string
		for _, n := range names {
			list = append(list, addrs[n])
		}
		for {
			cl, err := client.Dial(ctx, client.Options{Addr: strings.Join(list, ","), Identity: identity})
			if err == nil {
				t.Cleanup(func() { _ = cl.Close() })
				return cl
			}
			if client.Kind(err) != client.Unreachable {
				t.Fatal(err)
			}
		}
	}
	admin := dial("c1")
	token := func(role string) string {
		t.Helper()
		r, err := admin.CreateToken(ctx, &volleyv1.CreateTokenRequest{Role: role})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetSecret()
	}
	for _, name := range []string{"c2", "c3"} {
		tok := token("coordinator")
		must("coordinator", "join", "--data", data(name), "--name", name, "--join", addrs["c1"], "--token", tok)
		if _, errs, code := c.run(nil, "coordinator", "join", "--data", data(name+"-again"), "--name", name, "--join", addrs["c1"], "--token", tok); code == 0 {
			t.Errorf("a used token was taken: %s", errs)
		}
		start(name)
	}
	leader := func(cl *client.Client, voters int) (who string) {
		t.Helper()
		waittest.UntilContext(ctx, t, "all voters", func() bool {
			r, err := cl.Coordinators(ctx)
			if err != nil {
				t.Fatal(err)
			}
			n := 0
			for _, m := range r.GetCoordinators() {
				if m.GetVoter() && m.GetUnreachable() == "" {
					n++
				}
				if m.GetLeader() {
					who = m.GetId()
				}
			}
			return n == voters
		})
		return who
	}
	cl := dial("c1", "c2", "c3")
	leader(cl, 3)
	for _, w := range []string{"w1", "w2"} {
		args := []string{"worker", "--notices", "none", "--task-user", "none", "--cpus", "8", "--data", data(w), "--name", w, "--join", addrs["c3"] + "," + addrs["c2"] + "," + addrs["c1"]}
		c.mu.Lock()
		c.workers[w] = c.start(append(args, "--token", token("worker"))...)
		c.mu.Unlock()
	}
	spec := &volleyv1.JobSpec{
		Name: "short", Command: []string{"sh", "-c", fmt.Sprintf("echo $VOLLEY_INDEX $VOLLEY_NODE >> %s/short.txt", c.dir)},
		Resources: &volleyv1.Resources{CpuMilli: 1000},
		Space:     &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: size}},
	}
	r, err := cl.Submit(ctx, client.Submission{Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	until := func(want func(*volleyv1.Job) bool) *volleyv1.Job {
		t.Helper()
		for j, err := range cl.Watch(ctx, r.GetJobId(), 20*time.Millisecond) {
			if err != nil {
				t.Fatal(err)
			}
			if want(j) || terminal(j) {
				return j
			}
		}
		t.Fatal("the watch ended")
		return nil
	}
	for kill, share := range []uint64{8, 3} {
		until(func(j *volleyv1.Job) bool { return j.GetCounts().GetSucceeded() > size/share })
		old := leader(cl, 3)
		begin := time.Now()
		running[old].kill()
		if _, err := cl.Coordinators(ctx); err != nil {
			t.Fatal(err)
		}
		t.Logf("kill %d: %s was killed, another serves after %v", kill+1, old, time.Since(begin))
		start(old)
	}
	j := until(terminal)
	if j.GetCounts().GetSucceeded() != size || j.GetLostAttempts() != 0 {
		t.Errorf("job is %v", j)
	}
	lines := c.lines("short.txt")
	if uint64(len(lines)) != size {
		t.Errorf("%d executions of %d", len(lines), size)
	}
	leader(cl, 3)
}
