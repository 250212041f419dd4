// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// coordinatorAndStore starts a coordinator, and makes a directory in which workers save.
func (f *field) coordinatorAndStore() {
	f.t.Helper()
	f.coordinator()
	if err := os.Mkdir(f.path("store"), 0o700); err != nil {
		f.t.Fatal(err)
	}
}

// counting is a job that counts up to n, with a checkpoint after each step. It tells its
// steps in count.steps, with the lease.
func (f *field) counting(n int) string {
	f.t.Helper()
	return f.countingEvery(n, 100*time.Millisecond)
}

// countingEvery is counting with another pause between the steps.
func (f *field) countingEvery(n int, pause time.Duration) string {
	f.t.Helper()
	return f.submit(fmt.Sprintf(`name: count
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  n=$(cat n 2>/dev/null || echo 0)
  while [ $n -lt %d ]; do
    n=$((n+1)); echo $n > n
    %s checkpoint commit --step $n && echo "$n $VOLLEY_NODE $VOLLEY_LEASE" >> %s
    sleep %v
  done
checkpoint: {every: 1m}
`, n, volley, f.path("count.steps"), pause.Seconds()))
}

// steps are the numbers that were saved, in order, and by how many leases.
func (f *field) steps() (numbers []string, leases map[string]bool) {
	leases = map[string]bool{}
	for _, line := range f.lines("count.steps") {
		words := strings.Fields(line)
		numbers, leases[words[2]] = append(numbers, words[0]), true
	}
	return numbers, leases
}

// TestCheckpointMoves: the machine of a task is cut off from the coordinator, not from the
// store. Another worker goes on from what was saved last, and the first attempt, which is
// still at it, can save nothing more.
func TestCheckpointMoves(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t, "--worker-lease", "3s", "--worker-reconnect", "1s")
	f.coordinatorAndStore()
	f.worker("w1", "--cpus", "1", "--store", f.path("store"))
	const n = 60
	id := f.counting(n)
	f.until("some steps", func() bool { return len(f.lines("count.steps")) >= 10 })
	f.worker("w2", "--cpus", "1", "--store", f.path("store"), "--checkpoint-cache", "1GiB")
	f.isolate("w1")
	f.succeeded(id, 1, 1)
	if blocks, err := filepath.Glob(f.path("w2/blocks/*")); err != nil || len(blocks) == 0 {
		t.Errorf("w2 has kept nothing of what it has restored: %v", err)
	}
	numbers, leases := f.steps()
	if len(leases) != 2 {
		t.Errorf("%d attempts have saved something, want 2: %v", len(leases), f.lines("count.steps"))
	}
	for i, number := range numbers {
		if number != fmt.Sprint(i+1) {
			t.Fatalf("step %d was saved as the %dth: it was lost, or saved twice: %v", i+1, i+1, f.lines("count.steps"))
		}
	}
	if len(numbers) != n {
		t.Errorf("%d steps, want %d", len(numbers), n)
	}
	out := f.volley("checkpoint", "ls", id, "--store", f.path("store"), "-o", "wide")
	if !strings.Contains(out, fmt.Sprint(n)) || !strings.Contains(out, "w2") {
		t.Errorf("volley checkpoint ls:\n%s", out)
	}
	f.volley("checkpoint", "get", id, f.path("out"), "--store", f.path("store"))
	if got := strings.TrimSpace(f.read(filepath.Join("out", "n"))); got != fmt.Sprint(n) {
		t.Errorf("the last checkpoint has %q", got)
	}
}

// TestCheckpointOutlivesAgent: the agent of a task is killed, and the next one saves for
// the same process.
func TestCheckpointOutlivesAgent(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinatorAndStore()
	f.worker("w1", "--cpus", "1", "--store", f.path("store"))
	id := f.counting(40)
	f.until("some steps", func() bool { return len(f.lines("count.steps")) >= 5 })
	f.signal("w1", syscall.SIGKILL)
	if _, err := f.hosts["w1"].Wait(f.hosts["w1"].pid); err != nil {
		t.Fatal(err)
	}
	f.worker("w1")
	f.succeeded(id, 1, 0)
	numbers, leases := f.steps()
	if last := numbers[len(numbers)-1]; last != "40" || len(leases) != 1 {
		t.Errorf("the last step is %s, by %d attempts", last, len(leases))
	}
}

// TestCheckpointOfEnded: a task ends while its worker has no agent. What it has come to is
// stored by the next one.
func TestCheckpointOfEnded(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinatorAndStore()
	f.worker("w1", "--cpus", "1", "--store", f.path("store"))
	id := f.submit(fmt.Sprintf(`name: ends
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  echo first > said
  touch %[1]s/begun
  while [ ! -e %[1]s/go ]; do sleep 0.2; done
  echo last > said
  touch %[1]s/ended
checkpoint: {every: 1h}
`, f.dir))
	f.until("the task", func() bool { _, err := os.Stat(f.path("begun")); return err == nil })
	f.kill("w1")
	f.write("go", "")
	f.until("its end", func() bool { _, err := os.Stat(f.path("ended")); return err == nil })
	f.during(200 * time.Millisecond) // the supervisor sees it
	f.worker("w1")
	f.succeeded(id, 1, 0)
	f.volley("checkpoint", "get", id, f.path("out"), "--store", f.path("store"))
	if got := f.read(filepath.Join("out", "said")); got != "last\n" {
		t.Errorf("its last checkpoint has %q", got)
	}
}

// TestCheckpointOfCleared: an agent dies while it removes what it has stored of a task that
// has ended. What is left of that is no checkpoint.
func TestCheckpointOfCleared(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinatorAndStore()
	f.worker("w1", "--cpus", "1", "--store", f.path("store"))
	n := sized(4000, 8000)
	id := f.submit(fmt.Sprintf(`name: many
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  seq %d | split -l 1 -a 4 -
  pwd > %[2]s/place.new && mv %[2]s/place.new %[2]s/place
checkpoint: {every: 1h}
`, n, f.dir))
	f.until("the task", func() bool { _, err := os.Stat(f.path("place")); return err == nil })
	place := strings.TrimSpace(f.read("place"))
	f.until("the removal", func() bool {
		d, err := os.ReadDir(place)
		return err != nil || len(d) < n
	})
	f.signal("w1", syscall.SIGKILL)
	if _, err := f.hosts["w1"].Wait(f.hosts["w1"].pid); err != nil {
		t.Fatal(err)
	}
	f.worker("w1")
	f.succeeded(id, 1, 0)
	f.volley("checkpoint", "get", id, f.path("out"), "--store", f.path("store"))
	if d, err := os.ReadDir(f.path("out")); err != nil || len(d) != n {
		t.Errorf("its last checkpoint has %d files, want %d; %v", len(d), n, err)
	}
	if left, err := os.ReadDir(filepath.Dir(place)); len(left) > 0 {
		t.Errorf("it has left %v; %v", left, err)
	}
}

// TestNoticeMovesTask: the machine of a task is told that it goes in a minute. The task is
// stopped with what it has come to and goes on elsewhere, uncharged; when the notice is taken
// back the worker takes work again.
func TestNoticeMovesTask(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinatorAndStore()
	f.worker("w1", "--cpus", "1", "--store", f.path("store"), "--notice-file", f.path("notice"))
	const n = 50
	id := f.counting(n)
	f.until("some steps", func() bool { return len(f.lines("count.steps")) >= 10 })
	f.worker("w2", "--cpus", "1", "--store", f.path("store"))
	f.write("notice", "60s")
	f.until("the other attempt", func() bool { _, leases := f.steps(); return len(leases) == 2 })
	if out := f.volley("nodes"); !strings.Contains(out, "DRAINING") {
		t.Errorf("the node that goes takes work:\n%s", out)
	}
	f.volley("wait", id)
	// The step that was under way is saved with the end of the task, which cannot tell it.
	numbers, _ := f.steps()
	for i := range numbers[1:] {
		last, _ := strconv.Atoi(numbers[i])
		if next, _ := strconv.Atoi(numbers[i+1]); next <= last || next > last+2 {
			t.Fatalf("step %d comes after step %d: %v", next, last, f.lines("count.steps"))
		}
	}
	if out := f.volley("show", id+":0", "-o", "json"); !strings.Contains(out, "Host EC2 (instance w1) terminated.") {
		t.Errorf("the first attempt has another reason:\n%s", out)
	}
	if err := os.Remove(f.path("notice")); err != nil {
		t.Fatal(err)
	}
	f.until("the node to take work again", func() bool { return !strings.Contains(f.volley("nodes"), "DRAINING") })

	// An operator can have it believe so as well, and is told when that is in vain.
	f.volley("node", "preempt", "w1", "--in", "1s")
	f.until("the node to hear that it goes", func() bool { return strings.Contains(f.volley("nodes"), "DRAINING") })
	f.until("the node to find that it stays", func() bool { return !strings.Contains(f.volley("nodes"), "DRAINING") })
	f.volley("node", "preempt", "w1", "--in", "8m")
	f.until("the node to hear that it goes", func() bool { return strings.Contains(f.volley("nodes"), "DRAINING") })
	if out := f.volley("nodes"); !strings.Contains(out, "in 7m5") {
		t.Errorf("it goes in 8m:\n%s", out)
	}
	f.volley("node", "resume", "w1")
	if out := f.volley("nodes"); strings.Contains(out, "DRAINING") {
		t.Errorf("it was taken back, and the node takes no work:\n%s", out)
	}
	if out, code := f.runs("c", volley, "node", "preempt", "w9"); code == 0 {
		t.Errorf("a node that nobody knows: %s", out)
	}
}
