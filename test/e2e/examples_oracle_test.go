// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/porttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestOracle: tasks that pay for each answer lose their machines by notice, which costs nothing,
// and by kill -9, which costs the answer that each of them was waiting for.
func TestOracle(t *testing.T) {
	t.Parallel()
	const file, tasks, kills, atOnce = "examples/oracle/oracle.yaml", 20, 2, 4
	// Each answer is a checkpoint. With fewer of them the model is slower, so that the job outlasts the faults.
	questions, takes := sized(400, 2000), sized("60ms", "5ms")
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	e := newExample(t, "oracle", "oracle")
	e.keepLines("questions.txt", questions)
	address := porttest.Addr(t)
	model := exec.CommandContext(ctx, filepath.Join(e.dir, "oracle"), "serve", "-listen", address, "-takes", takes)
	model.Stderr = os.Stderr
	pipe, err := model.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := model.Start(); err != nil {
		t.Fatal(err)
	}
	said := bufio.NewReader(pipe)
	if line, err := said.ReadString('\n'); err != nil {
		t.Fatalf("the model says %q: %v", line, err)
	}
	paid := func() (answers, again int) {
		resp, err := http.Get("http://" + address)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if _, serr := fmt.Sscanf(string(text), "%d questions answered, %d answers paid again", &answers, &again); err != nil || serr != nil {
			t.Fatalf("%q: %v, %v", text, err, serr)
		}
		return answers, again
	}
	answered := func(n int) func() bool {
		return func() bool { answers, _ := paid(); return answers >= n }
	}

	c := newCluster(t)
	store := filepath.Join(c.dir, "store")
	if err := os.Mkdir(store, 0o700); err != nil {
		t.Fatal(err)
	}
	c.startCoordinator()
	start := func(name string) { c.startWorker(name, "--cpus", fmt.Sprint(atOnce/4), "--store", store) }
	start("w1")
	start("w2")
	c.client(ctx)
	out, errs, code := c.run(nil, "submit", filepath.Join(e.dir, path.Base(file)),
		"--set", "env.ORACLE_URL=http://"+address, "--set", fmt.Sprint("map.shard.rows=", questions/tasks), "-o", "name")
	if code != 0 {
		t.Fatalf("submit: exit %d\n%s%s", code, out, errs)
	}
	id := strings.TrimSpace(out)

	for i, node := range []string{"w1", "w2"} {
		waittest.UntilContext(ctx, t, "answers before a notice", answered(questions*(i+1)/10))
		if out, errs, code := c.run(nil, "node", "preempt", node, "--in", "1s"); code != 0 {
			t.Fatalf("preempt: exit %d\n%s%s", code, out, errs)
		}
	}
	waittest.UntilContext(ctx, t, "answers after the notices", answered(questions*35/100))
	if _, again := paid(); again > 0 {
		t.Errorf("%d answers were paid again for a notice", again)
	}
	for i, node := range []string{"w1", "w2"} {
		waittest.UntilContext(ctx, t, "answers before a kill", answered(questions*(35+20*i)/100))
		c.killWorker(node)
		c.killSupervisor(node)
		start(node)
	}
	if job := c.waitFor(ctx, id, terminal); job.GetCounts().GetSucceeded() != tasks {
		t.Fatalf("%v", job)
	}
	answers, again := paid()
	t.Logf("%d answers, %d of them paid again for %d kills of %d tasks at most", answers, again, kills, atOnce)
	if answers != questions || again > kills*atOnce {
		t.Errorf("%d answers, %d paid again; want %d, and %d at most", answers, again, questions, kills*atOnce)
	}

	out, errs, code = c.run(nil, "logs", id, "--all", "--stdout", "--no-prefix")
	if code != 0 {
		t.Fatalf("logs: exit %d\n%s", code, errs)
	}
	seen := map[string]bool{}
	for line := range strings.Lines(out) {
		var a struct{ Question, Answer string }
		var n int
		err := json.Unmarshal([]byte(line), &a)
		if _, serr := fmt.Sscanf(a.Question, "What is the square of %d?", &n); err != nil || serr != nil || a.Answer != fmt.Sprint(n*n) || seen[a.Question] {
			t.Fatalf("%q: %v, %v, or wrong, or again", line, err, serr)
		}
		seen[a.Question] = true
	}
	if len(seen) != questions {
		t.Errorf("%d answers in the output, want %d", len(seen), questions)
	}
	if err := model.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if _, err := said.ReadString('\n'); err != nil {
		t.Error(err)
	}
	if err := model.Wait(); err != nil {
		t.Error(err)
	}
}
