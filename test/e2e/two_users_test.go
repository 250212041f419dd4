// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestSecondUserStartsNext: Ann has 10,000 tasks, and Bob comes with `volley run` of two. When one task
// of hers ends, both of his start before another of hers. Her tasks end when the test says so, and all
// tasks log their start, so no time is measured.
func TestSecondUserStartsNext(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		// short is how many of her first tasks end at once. Her worker gets a backlog by their durations.
		slots, short int
	}{
		{"long tasks", 4, 0},
		{"short tasks with a backlog", 1, 100},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := newTwoUsers(t, tt.slots)
			c.write("ann.yaml", fmt.Sprintf("name: many\narray: 10000\nrun: echo ann >> %s; [ $VOLLEY_INDEX -lt %d ] || read line < %s\n", c.log, tt.short, c.gate.Name()))
			c.write("bob.yaml", fmt.Sprintf("name: two\narray: 2\nrun: echo bob >> %s\n", c.log))
			c.must("ann", "submit", "ann.yaml")
			before := tt.short + tt.slots
			waittest.Until(t, "Ann's tasks in all slots", func() bool {
				return len(c.starts()) == before && c.counts("many").GetRunning() == uint64(tt.slots)
			})
			t.Logf("her worker has a backlog of %d tasks", c.counts("many").GetStarting())

			bob := c.startAs("bob", "run", "bob.yaml")
			waittest.Until(t, "Bob's job in line, and Ann's backlog taken back", func() bool {
				return c.counts("two") != nil && c.counts("many").GetStarting() == 0
			})
			if _, err := c.gate.WriteString("\n"); err != nil {
				t.Fatal(err)
			}
			waittest.Until(t, "two more starts", func() bool { return len(c.starts()) >= before+2 })
			if got := c.starts()[before:]; !slices.Equal(got[:2], []string{"bob", "bob"}) {
				t.Fatalf("after one of Ann's tasks has ended, those of %v have started; want both of Bob's first", got)
			}
			if <-bob.done; !bob.cmd.ProcessState.Success() {
				t.Errorf("Bob's volley run: %v\n%s", bob.cmd.ProcessState, bob.log)
			}
			waittest.Until(t, "Ann's next task", func() bool { return len(c.starts()) > before+2 })
		})
	}
}

// twoUsers is a cluster of one worker, to which ann and bob have logged in.
type twoUsers struct {
	*cluster
	// log has a line for each start of a task. gate is a named pipe, from which tasks read a line to end.
	log  string
	gate *os.File
}

func newTwoUsers(t *testing.T, slots int) *twoUsers {
	t.Helper()
	c := &twoUsers{cluster: newCluster(t)}
	c.log = c.write("starts", "")
	gate := filepath.Join(c.dir, "gate")
	err := unix.Mkfifo(gate, 0o600)
	if err == nil {
		c.gate, err = os.OpenFile(gate, os.O_RDWR, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.gate.Close() })

	c.must("root", "coordinator", "init", "--data", filepath.Join(c.dir, "coordinator"), "--name", "c1", "--advertise", c.addr)
	c.startCoordinator()
	waittest.Until(t, "coordinator", func() bool {
		_, _, code := c.runAs(nil, "root", "coordinator", "status")
		return code == 0
	})
	token := func(args ...string) string {
		return strings.TrimSpace(c.must("root", append([]string{"token", "create", "-o", "name", "--role"}, args...)...))
	}
	w := c.start("worker", "--notices", "none", "--task-user", "none", "--data", filepath.Join(c.dir, "w1"), "--name", "w1",
		"--cpus", fmt.Sprint(slots), "--join", c.addr, "--token", token("worker"))
	c.mu.Lock()
	c.workers["w1"] = w
	c.mu.Unlock()
	for _, user := range []string{"ann", "bob"} {
		c.must(user, "login", c.addr, "--token", token("submitter", "--name", user))
	}
	return c
}

func (c *twoUsers) must(user string, args ...string) string {
	c.t.Helper()
	out, errs, code := c.runAs(nil, user, args...)
	if code != 0 {
		c.t.Fatalf("%s: volley %s: exit %d\n%s", user, strings.Join(args, " "), code, errs)
	}
	return out
}

// startAs starts a command of a user, which is killed at the end of the test.
func (c *twoUsers) startAs(user string, args ...string) *process {
	c.t.Helper()
	p := &process{cmd: exec.Command(volley, args...), log: new(logBuffer), done: make(chan struct{})}
	p.cmd.Env, p.cmd.Dir = append(c.env(), "XDG_CONFIG_HOME="+filepath.Join(c.dir, user)), c.dir
	p.cmd.Stdout, p.cmd.Stderr = p.log, p.log
	if err := p.cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	go func() {
		_ = p.cmd.Wait()
		close(p.done)
	}()
	c.t.Cleanup(p.kill)
	return p
}

// starts lists the users of the tasks that have started, in order.
func (c *twoUsers) starts() []string {
	c.t.Helper()
	text, err := os.ReadFile(c.log)
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.Fields(string(text))
}

// counts are those of the tasks of a job; nil: there is no job of that name.
func (c *twoUsers) counts(name string) *volleyv1.Counts {
	c.t.Helper()
	out, _, code := c.runAs(nil, "root", "show", name, "-o", "json")
	if code != 0 {
		return nil
	}
	var shown struct {
		Job struct{ Counts json.RawMessage }
	}
	counts := &volleyv1.Counts{}
	err := json.Unmarshal([]byte(out), &shown)
	if err == nil {
		err = protojson.Unmarshal(shown.Job.Counts, counts)
	}
	if err != nil {
		c.t.Fatalf("volley show %s: %v\n%s", name, err, out)
	}
	return counts
}
