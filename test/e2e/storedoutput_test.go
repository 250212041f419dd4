// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// holds says whether the files below a directory have all the texts.
func holds(t *testing.T, dir string, texts ...string) bool {
	t.Helper()
	var all strings.Builder
	if err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil //nolint:nilerr // it was replaced by a larger one just now
		}
		if b, err := os.ReadFile(path); err == nil {
			all.Write(b)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, text := range texts {
		if !strings.Contains(all.String(), text) {
			return false
		}
	}
	return true
}

// TestLogsWithoutTheirWorker: the machine that ran the tasks is lost with its disk. Another one
// with the same store answers `volley logs`, with the same lines.
func TestLogsWithoutTheirWorker(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	c := newCluster(t)
	store := filepath.Join(c.dir, "store")
	if err := os.Mkdir(store, 0o700); err != nil {
		t.Fatal(err)
	}
	c.startCoordinator()
	c.startWorker("w1", "--cpus", "2", "--store", store)
	c.client(ctx)
	long := c.submit(c.write("long.yaml", "name: long\nrun: |\n  echo \"attempt $VOLLEY_ATTEMPT begins.\"\n  [ $VOLLEY_ATTEMPT = 1 ] && exec sleep 1000\n  exit 0\n"))
	const n = 40
	id := c.submit(c.write("talk.yaml", fmt.Sprintf(`name: talk
array: %d
run: |
  for i in 1 2 3; do echo "task $VOLLEY_INDEX, line $i."; done
  echo "complaint $VOLLEY_INDEX." >&2
`, n)))
	if job := c.waitFor(ctx, id, terminal); job.GetCounts().GetSucceeded() != n {
		t.Fatalf("%v", job)
	}
	last := []string{"attempt 1 begins."}
	for i := range n {
		last = append(last, fmt.Sprintf("task %d, line 3.", i), fmt.Sprintf("complaint %d.", i))
	}
	waittest.Until(t, "output in the store", func() bool { return holds(t, filepath.Join(store, "output"), last...) })

	c.killWorker("w1")
	c.killSupervisor("w1")
	if err := os.RemoveAll(filepath.Join(c.dir, "w1")); err != nil {
		t.Fatal(err)
	}
	out, errs, code := c.run(nil, "logs", id+":3")
	if code != 0 || !strings.HasSuffix(out, "task 3, line 3.\n") || errs != "complaint 3.\n" {
		t.Errorf("without any worker: exit %d\n%s%s", code, out, errs)
	}

	c.startWorker("w2", "--cpus", "2", "--store", store)
	waittest.Until(t, "answer from the other worker", func() bool {
		_, _, code := c.run(nil, "logs", id+":3")
		return code == 0
	})
	var all strings.Builder
	for i := range n {
		want := ""
		for line := range 3 {
			want += fmt.Sprintf("task %d, line %d.\n", i, line+1)
			fmt.Fprintf(&all, "%d| task %d, line %d.\n", i, i, line+1)
		}
		if i%10 != 0 {
			continue // a process each; the others are in all
		}
		out, errs, code := c.run(nil, "logs", fmt.Sprintf("%s:%d", id, i))
		if complaint := fmt.Sprintf("complaint %d.\n", i); code != 0 || out != want || errs != complaint {
			t.Errorf("task %d: exit %d\n%s%s", i, code, out, errs)
		}
	}
	if out, errs, code := c.run(nil, "logs", id, "--all", "--stdout"); code != 0 || out != all.String() {
		t.Errorf("all: exit %d\n%s%s", code, out, errs)
	}
	if out, errs, code := c.run(nil, "logs", id+":7", "--stdout", "--tail", "1"); code != 0 || out != "task 7, line 3.\n" {
		t.Errorf("tail: exit %d\n%s%s", code, out, errs)
	}
	// The one that ran when its machine went: what it had said, and then what it says elsewhere.
	if out, errs, code := c.run(nil, "logs", long, "--attempt", "1"); code != 0 || out != "attempt 1 begins.\n" {
		t.Errorf("the long task: exit %d\n%s%s", code, out, errs)
	}
	if job := c.waitFor(ctx, long, terminal); job.GetCounts().GetSucceeded() != 1 {
		t.Errorf("%v", job)
	}
	if out, errs, code := c.run(nil, "logs", long, "--attempt", "1"); code != 0 || out != "attempt 1 begins.\n" {
		t.Errorf("its first attempt, when the second has ended: exit %d\n%s%s", code, out, errs)
	}
	if out, errs, code := c.run(nil, "checkpoint", "gc", "--store", store); code != 0 || !strings.Contains(out, "of existing jobs, 0 B of deleted ones removed") {
		t.Errorf("gc: exit %d\n%s%s", code, out, errs)
	}
	if !holds(t, filepath.Join(store, "output"), last[1:]...) {
		t.Error("gc has deleted output of a job that is known")
	}
}
