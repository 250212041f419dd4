// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/netns"
)

// join is the opposite of isolate.
func (f *field) join(name string) {
	for other := range f.hosts {
		if other != name {
			f.net.Set(f.hosts[name].Addr(), f.hosts[other].Addr(), netns.Link{})
			f.net.Set(f.hosts[other].Addr(), f.hosts[name].Addr(), netns.Link{})
		}
	}
}

// TestInterruptionsAreCounted: the machine of a task goes, and then that of its second attempt
// dies. The coordinator has recorded the checkpoints, says what was done again, and knows it
// after its own death as well.
func TestInterruptionsAreCounted(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t, "--worker-lease", "3s", "--worker-reconnect", "1s")
	f.coordinatorAndStore()
	f.worker("w1", "--cpus", "1", "--store", f.path("store"))
	id := f.submit(fmt.Sprintf(`name: slow
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  echo $VOLLEY_ATTEMPT >> attempts
  %[1]s checkpoint commit --step $VOLLEY_ATTEMPT
  echo $VOLLEY_ATTEMPT >> %[2]s/saved
  while [ ! -e %[2]s/go ]; do sleep 0.2; done
checkpoint: {every: 1h}
`, volley, f.dir))
	f.until("the first checkpoint", func() bool { return len(f.lines("saved")) == 1 })
	f.until("the word of it", func() bool { return f.task(id).GetSaved().GetNumber() == 1 })
	f.worker("w2", "--cpus", "1", "--store", f.path("store"))
	f.during(2 * time.Second) // which the machine costs
	f.volley("node", "preempt", "w1", "--in", "100s")
	f.until("the second attempt", func() bool { return len(f.lines("saved")) == 2 })
	f.until("the word of its checkpoint", func() bool { return f.task(id).GetSaved().GetAttempt() == 2 })
	first := f.job(id).GetInterruptions()
	if first.GetCount() != 1 || first.GetRepeatedMs() < 1900 || first.GetRepeatedMs() > f.job(id).GetTaskMs() {
		t.Errorf("after the notice: %v of %d ms", first, f.job(id).GetTaskMs())
	}
	number := f.task(id).GetSaved().GetNumber()
	f.kill("c")
	f.coordinator()
	if got := f.task(id).GetSaved(); got.GetNumber() != number || got.GetAttempt() != 2 || number < 2 {
		t.Errorf("checkpoint %d, after the death of the coordinator %v", number, got)
	}
	if out := f.volley("show", id+":0"); !strings.Contains(out, fmt.Sprintf("checkpoint %d, of 20", number)) {
		t.Errorf("volley show of the task:\n%s", out)
	}
	f.write("go", "")
	f.succeeded(id, 1, 1)
	if out := f.volley("show", id); !strings.Contains(out, "interrupted once by a lost machine: ") || !strings.Contains(out, "of work was repeated (") {
		t.Errorf("volley show:\n%s", out)
	}
}

// TestZombieSavesInVain: a worker that is cut off from the coordinator still reaches the store,
// and nobody has fenced its task off yet. What it tells of that later is refused; the next
// attempt goes on from there all the same.
func TestZombieSavesInVain(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t, "--worker-lease", "8s", "--worker-reconnect", "1s")
	f.coordinatorAndStore()
	f.worker("w1", "--cpus", "1", "--store", f.path("store"))
	const n = 150
	id := f.counting(n)
	f.until("some steps", func() bool { return len(f.lines("count.steps")) >= 5 })
	f.isolate("w1")
	cut := len(f.lines("count.steps"))
	f.until("the end of its lease", func() bool { return f.job(id).GetLostAttempts() == 1 })
	known := f.task(id).GetSaved().GetNumber()
	// Soon after that the task is held. It had the time of the lease to save something since
	// the cut, which a busy machine needs.
	f.until("a step of a zombie", func() bool { return len(f.lines("count.steps")) > cut })
	if now := f.task(id).GetSaved().GetNumber(); now != known || known == 0 || known > uint64(cut)+1 {
		t.Errorf("checkpoint %d is recorded, then %d; %d were saved before the cut", known, now, cut)
	}
	f.join("w1")
	f.until("its reports to be refused", func() bool { return f.job(id).GetStaleResults() > 0 })
	f.succeeded(id, 1, 1)
	if got := f.task(id).GetSaved(); got.GetNumber() != n || got.GetAttempt() != 2 {
		t.Errorf("in the end there is %v, want checkpoint %d of attempt 2", got, n)
	}
	// The step at which the first attempt was killed may be saved and not told.
	if numbers, leases := f.steps(); len(numbers) < n-1 || len(numbers) > n || len(leases) != 2 {
		t.Errorf("%d steps of %d attempts, want %d of 2", len(numbers), len(leases), n)
	}
}

// TestFewerThanRecorded: what somebody has deleted, and what lies on another node, is not
// waited for.
func TestFewerThanRecorded(t *testing.T) {
	t.Parallel()
	job := fmt.Sprintf(`name: fails
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  echo x >> lines
  %[1]s checkpoint commit
  echo $(cat lines | wc -l) >> %%[1]s/saw
  [ -e %%[1]s/well ] && exit 0
  [ -e %%[1]s/%%[2]s ] && exit 1
  while :; do sleep 0.1; done
`, volley)
	t.Run("deleted", func(t *testing.T) {
		t.Parallel()
		f := newField(bounded(t), t)
		f.coordinatorAndStore()
		f.worker("w1", "--cpus", "1", "--store", f.path("store"))
		f.write("fail", "")
		id := f.submit(fmt.Sprintf(job, f.dir, "fail") + "retry: {attempts: 2}\ncheckpoint: {}\n")
		f.runs("c", volley, "wait", id)
		if got := f.task(id).GetSaved().GetNumber(); got != 2 {
			t.Errorf("checkpoint %d, want 2", got)
		}
		f.volley("checkpoint", "rm", id, "--store", f.path("store"))
		f.write("well", "")
		f.volley("rerun", id)
		f.volley("wait", id)
		if saw := strings.Join(f.lines("saw"), " "); saw != "1 2 1" {
			t.Errorf("attempts found %s lines, want 1 2 1", saw)
		}
	})
	t.Run("on another node", func(t *testing.T) {
		t.Parallel()
		f := newField(bounded(t), t)
		f.coordinator()
		f.worker("w1", "--cpus", "1")
		id := f.submit(fmt.Sprintf(job, f.dir, "none") + "checkpoint: {}\n")
		f.until("the word of its checkpoint", func() bool { return f.task(id).GetSaved().GetNumber() == 1 })
		f.worker("w2", "--cpus", "1")
		f.write("well", "")
		f.volley("node", "preempt", "w1", "--in", "100s")
		f.volley("wait", id)
		if saw := strings.Join(f.lines("saw"), " "); saw != "1 1" {
			t.Errorf("attempts found %s lines, want 1 1", saw)
		}
	})
}
