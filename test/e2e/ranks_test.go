// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// inFolder runs commands in an empty folder with these files.
func inFolder(t *testing.T, files map[string]string) *example {
	t.Helper()
	e := &example{t: t, dir: t.TempDir()}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(e.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return e
}

// TestAllreduce runs the example of a multi-node job on one machine: the ranks
// find each other, and what they add up is right.
//
//test:quick
func TestAllreduce(t *testing.T) {
	t.Parallel()
	const file = "examples/allreduce/allreduce.yaml"
	e := newExample(t, "allreduce", "allreduce")
	e.want(file, e.run(0, file), counts{State: "SUCCEEDED", Total: 4, Succeeded: 4})
	logs := strings.Split(strings.TrimSpace(e.volley(0, "logs", "allreduce")), "\n")
	if len(logs) != 4 {
		t.Fatalf("the ranks said %q", logs)
	}
	for rank, line := range logs {
		n := strconv.Itoa(rank)
		if !strings.HasPrefix(line, "["+n+"] rank "+n+" of 4: 10 sums of 1000000 elements are right") {
			t.Errorf("rank %d said %q", rank, line)
		}
	}
	if line := e.volley(0, "logs", "allreduce#2"); !strings.HasPrefix(line, "rank 2 of 4: ") {
		t.Errorf("rank 2 alone said %q", line)
	}
	rows := e.results("allreduce")
	if len(rows) != 4 || rows[0].number(t, "ranks") != 4 {
		t.Errorf("results %v", rows)
	}
	// It is done, as a whole.
	e.want(file, e.run(0, file), counts{State: "SUCCEEDED", Total: 4, Succeeded: 4, Skipped: 4})
}

// rankFile: rank 2 fails once all of them have begun.
const rankFile = `name: gang
workdir: .
run: |
  echo "rank $RANK of $WORLD_SIZE, attempt $VOLLEY_ATTEMPT"
  echo "complaint of $RANK" >&2
  : > $VOLLEY_JOB_NAME.$RANK
  if [ $VOLLEY_ATTEMPT = 1 ]; then
    for r in 0 1 2 3; do until [ -e $VOLLEY_JOB_NAME.$r ]; do sleep 0.2; done; done
    if [ $RANK = 2 ]; then exit 7; fi
    exec sleep 1000
  fi
multiNode: {nodes: 2, ranksPerNode: 2, shareWorkers: true}
resources: {cpu: 0.1}
retry: {attempts: 2}
`

// TestRanks runs a job whose rank 2 fails: all ranks run again, and what is said
// of it names that rank.
func TestRanks(t *testing.T) {
	t.Parallel()
	e := inFolder(t, map[string]string{"gang.yaml": rankFile, "once.yaml": strings.Replace(strings.Replace(rankFile, "attempts: 2", "attempts: 1", 1), "gang", "once", 1), "apart.yaml": "run: 'true'\nmultiNode: {nodes: 2}\n"})
	out := e.volley(0, "run", "gang.yaml", "-o", "json")
	var got struct{ Total, Succeeded, Nodes, RanksPerNode, Attempt int }
	if err := json.Unmarshal([]byte(out), &got); err != nil || got.Total != 4 || got.Succeeded != 4 || got.Nodes != 2 || got.RanksPerNode != 2 || got.Attempt != 2 {
		t.Errorf("run ended with %s: %v", out, err)
	}
	lines := func(attempt string, prefix bool) string {
		var b strings.Builder
		for i := range 4 {
			n := strconv.Itoa(i)
			if prefix {
				b.WriteString("[" + n + "] ")
			}
			b.WriteString("rank " + n + " of 4, attempt " + attempt + "\n")
		}
		return b.String()
	}
	for _, tt := range []struct {
		want string
		args []string
	}{
		{lines("2", true), []string{"logs", "gang"}},
		{lines("2", true), []string{"logs", "gang", "-n", "5"}},
		{lines("1", true), []string{"logs", "gang", "--attempt", "1"}},
		{lines("2", false), []string{"logs", "gang", "--no-prefix", "--stdout"}},
		{"rank 3 of 4, attempt 2\n", []string{"logs", "1#3"}},
		{"1#0\n1#1\n1#2\n1#3\n", []string{"ls", "gang", "-o", "name"}},
	} {
		if diff := cmp.Diff(tt.want, e.volley(0, tt.args...)); diff != "" {
			t.Errorf("volley %s (-want +got):\n%s", strings.Join(tt.args, " "), diff)
		}
	}
	for _, want := range []string{"attempt 2, 2 nodes with 2 ranks each", "2 nodes, 2 ranks each, may share a worker", "RANK", "4 attempts repeated"} {
		if text := e.volley(0, "show", "gang"); !strings.Contains(text, want) {
			t.Errorf("show has no %q:\n%s", want, text)
		}
	}
	if text := e.volley(0, "show", "gang#2"); !strings.Contains(text, "rank 1#2") || !strings.Contains(text, "     1     7") {
		t.Errorf("show of rank 2:\n%s", text)
	}
	e.volley(4, "logs", "gang#9")
	e.volley(2, "cancel", "gang#1")
	e.volley(2, "results", "gang#1")

	failed := e.volley(1, "run", "once.yaml")
	if !strings.Contains(failed, "failed 2#2: exit code 7\n  | complaint of 2") || strings.Contains(failed, "failed 2#0") {
		t.Errorf("the end of a job whose rank 2 failed:\n%s", failed)
	}
	if cause, others := strings.Index(failed, "     1  exit code 7"), strings.Index(failed, "     3  Stopped: rank 2"); cause < 0 || others < cause {
		t.Errorf("the failures are\n%s", failed)
	}
	e.volley(1, "wait", "once")

	// Nobody else could run it: it is not waited for, and what would help is said.
	out, errs := e.both(1, "run", "apart.yaml")
	if !strings.Contains(out, "job 3 can never start: it needs 2 nodes") || !strings.Contains(errs, "--set multiNode.shareWorkers=true") {
		t.Errorf("two nodes on one worker:\n%s\n%s", out, errs)
	}
}

// TestFollowRanks follows all ranks of a job on two workers at once, over the end
// of one attempt, while one of them writes a line that does not end.
func TestFollowRanks(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	c := newCluster(t)
	c.startCoordinator()
	cl := c.client(ctx)
	c.startWorker("w1")
	c.startWorker("w2")
	file := c.write("gang.yaml", `name: gang
workdir: .
run: |
  if [ $RANK = 0 ] && [ $VOLLEY_ATTEMPT = 1 ]; then printf 'no end'; else echo "begins $VOLLEY_ATTEMPT"; fi
  until [ -e go ]; do sleep 0.2; done
  if [ $RANK = 1 ] && [ $VOLLEY_ATTEMPT = 1 ]; then exit 1; fi
  if [ $VOLLEY_ATTEMPT = 1 ]; then exec sleep 1000; fi
  echo "ends $VOLLEY_ATTEMPT"
multiNode: {nodes: 2, ranksPerNode: 2}
resources: {cpu: 0.1}
retry: {attempts: 2}
`)
	id := c.submit(file)
	logs := c.start("logs", "-f", "gang")
	t.Cleanup(logs.kill)
	waittest.UntilContext(ctx, t, "the ranks have begun", func() bool {
		text := logs.log.String()
		return strings.Contains(text, "[1] begins 1") && strings.Contains(text, "[2] begins 1") && strings.Contains(text, "[3] begins 1")
	})
	// What a task says may be there before the report that it runs.
	c.waitFor(ctx, id, func(j *volleyv1.Job) bool { return j.GetCounts().GetRunning() == 4 })
	for _, tt := range []struct {
		args  []string
		wants []string
	}{
		{[]string{"ls"}, []string{"gang", "RUNNING", "2×2"}},
		{[]string{"show", "gang"}, []string{"attempt 1, 2 nodes with 2 ranks each", "4 running", "RANK"}},
		{[]string{"show", "gang#1"}, []string{"rank 1#1", "RUNNING", "why"}},
		{[]string{"why", "gang#1"}, []string{"job 1#1", "RUNNING"}},
	} {
		text, _, code := c.run(nil, tt.args...)
		for _, want := range tt.wants {
			if code != 0 || !strings.Contains(text, want) {
				t.Errorf("volley %s: exit status %d, no %q in\n%s", strings.Join(tt.args, " "), code, want, text)
			}
		}
	}
	c.write("go", "")
	select {
	case <-logs.done:
	case <-ctx.Done():
		t.Fatalf("logs -f does not end:\n%s", logs.log)
	}
	got := strings.Split(strings.TrimSpace(logs.log.String()), "\n")
	slices.Sort(got)
	want := []string{
		"[0] begins 2", "[0] ends 2", "[0] no end", "[1] begins 1", "[1] begins 2", "[1] ends 2",
		"[2] begins 1", "[2] begins 2", "[2] ends 2", "[3] begins 1", "[3] begins 2", "[3] ends 2",
	}
	if diff := cmp.Diff(want, got); diff != "" || logs.cmd.ProcessState.ExitCode() != 0 {
		t.Errorf("exit status %d, the lines (-want +got):\n%s", logs.cmd.ProcessState.ExitCode(), diff)
	}
	job := c.waitFor(ctx, id, func(j *volleyv1.Job) bool { return client.Terminal(j.State) })
	if job.State != volleyv1.JobState_JOB_STATE_SUCCEEDED || job.GangAttempt != 2 || job.Nodes != 2 {
		t.Errorf("the job ended as %v", job)
	}
	// The ranks of a node are on one worker, and each node on another.
	nodes := make([]string, 4)
	for task, err := range cl.Children(ctx, &volleyv1.ListChildrenRequest{JobId: id}) {
		if err != nil {
			t.Fatal(err)
		}
		nodes[task.Index] = task.Attempts[len(task.Attempts)-1].Node
	}
	if nodes[0] != nodes[1] || nodes[2] != nodes[3] || nodes[0] == nodes[2] {
		t.Errorf("the ranks ran on %q", nodes)
	}
}

// TestHeat does what the README of the example says: it has the only machine go under three
// ranks, and compares the result with that of a run that nothing has happened to.
func TestHeat(t *testing.T) {
	t.Parallel()
	const file = "examples/heat/heat.yaml"
	e := newExample(t, "heat", "heat")
	e.want(file, e.run(0, file), counts{State: "SUCCEEDED", Total: 3, Succeeded: 3})
	want := e.volley(0, "results", "heat", "-o", "csv")
	second := waittest.Command(t, volley, "run", path.Base(file), "--fresh")
	second.Dir = e.dir
	second.Env = append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(e.dir, "config"), "VOLLEY_ADDR=")
	if err := second.Start(); err != nil {
		t.Fatal(err)
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "a checkpoint", func() bool {
		cmd := waittest.Command(t, volley, "checkpoint", "ls", "2", "-o", "name")
		cmd.Dir = e.dir
		out, _ := cmd.Output()
		return len(out) > 0
	})
	e.volley(0, "node", "preempt", host, "--in", "0s")
	if err := second.Wait(); err != nil {
		t.Fatalf("volley run: %v", err)
	}
	if log := e.volley(0, "logs", "heat"); !strings.Contains(log, "begins at step") || strings.Contains(log, "begins at step 0 ") {
		t.Errorf("the last attempt began anew:\n%.300s", log)
	}
	sum := regexp.MustCompile(`[0-9a-f]{64}`)
	if got := e.volley(0, "results", "heat", "-o", "csv"); sum.FindString(got) == "" || sum.FindString(got) != sum.FindString(want) {
		t.Errorf("another result:\n%s\n%s", got, want)
	}
}
