// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestUrgentJobPreempts: a job of a higher tier starts on a full cluster. The task that makes way saves its
// work, is charged no attempt, and goes on afterwards.
func TestUrgentJobPreempts(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinator()
	f.worker("w1", "--cpus", "1")
	f.volley("queue", "set", "urgent", "--tier", "10")
	dir := t.TempDir()
	begun, release := filepath.Join(dir, "begun"), filepath.Join(dir, "release")
	long := f.submit(`name: long
checkpoint: {}
retry: {attempts: 1}
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  if [ -e step ]; then echo "goes on from $(cat step)"; exit 0; fi
  trap 'echo 41 > step; exit 143' TERM
  touch ` + begun + `
  while :; do sleep 0.1; done
`)
	waittest.File(t, begun)
	urgent := f.submit("name: quick\nqueue: urgent\nrun: until [ -e " + release + " ]; do sleep 0.2; done\n")
	want := "it was preempted for job " + urgent + " of queue urgent and goes on from its checkpoint"
	waittest.Until(t, "the urgent task runs", func() bool { return len(f.task(urgent).GetAttempts()) > 0 })
	if out := strings.Join(strings.Fields(f.volley("why", long)), " "); !strings.Contains(out, want) {
		t.Errorf("volley why does not say %q:\n%s", want, out)
	}
	if err := os.WriteFile(release, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	f.volley("wait", long)
	attempts := f.task(long).GetAttempts()
	if len(attempts) != 2 || attempts[0].GetStatusReason() != "Preempted for job "+urgent+" of queue urgent" {
		t.Errorf("attempts: %v", attempts)
	}
	if out := f.volley("logs", long); !strings.Contains(out, "goes on from 41") {
		t.Errorf("the second attempt printed %q", out)
	}
}
