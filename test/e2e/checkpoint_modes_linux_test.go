// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// called is a job that counts up to n, and writes its directory only when it is called: by
// itself at a signal, or by a hook. It tells where each attempt begins in NAME.starts.
func (f *field) called(name, mode, every string, n int) string {
	f.t.Helper()
	return f.submit(fmt.Sprintf(`name: %[2]s
run: |
  n=$(cat "$VOLLEY_CHECKPOINT_DIR/n" 2>/dev/null || echo 0)
  echo "$VOLLEY_LEASE $n" >> %[1]s/%[2]s.starts
  trap 'echo $n > "$VOLLEY_CHECKPOINT_DIR/n"; echo $n >> %[1]s/%[2]s.saved' USR2
  while [ $n -lt %[4]d ]; do
    n=$((n+1)); echo $n > next; mv next now
    sleep 0.1
  done
checkpoint:
  every: %[5]s
  %[3]s
`, f.dir, name, mode, n, every))
}

// TestCheckpointModes: tasks write their directories when they are called for it, from time
// to time and before they are stopped.
func TestCheckpointModes(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]func(saved string) string{
		"signal": func(string) string { return "mode: signal\n  signal: USR2" },
		"hook": func(saved string) string {
			return "mode: hook\n  hook: cp now \"$VOLLEY_CHECKPOINT_DIR/n\" && cat \"$VOLLEY_CHECKPOINT_DIR/n\" >> " + saved
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newField(bounded(t), t)
			f.coordinatorAndStore()
			f.worker("w1", "--cpus", "2", "--store", f.path("store"), "--notice-file", f.path("notice"))
			often := f.called("often", mode(f.path("often.saved")), "1s", 1000)
			last := f.called("last", mode(f.path("last.saved")), "1h", 150)
			f.until("checkpoints from time to time", func() bool {
				return len(f.lines("often.saved")) >= 2 && strings.Contains(f.volley("checkpoint", "ls", often, "--store", f.path("store"), "-o", "wide"), "w1")
			})
			f.volley("cancel", often, "--terminate")
			if saved := f.lines("last.saved"); len(saved) > 0 {
				t.Errorf("saved before it was due: %v", saved)
			}
			f.worker("w2", "--cpus", "1", "--store", f.path("store"))
			f.write("notice", "100s")
			f.volley("wait", last)
			starts, saved := f.lines("last.starts"), f.lines("last.saved")
			if len(starts) != 2 || len(saved) == 0 {
				t.Fatalf("attempts began with %v, and saved %v; want two", starts, saved)
			}
			if _, at, _ := strings.Cut(starts[1], " "); at != saved[0] || at == "0" {
				t.Errorf("the second attempt began at %s, the first had saved %s", at, saved[0])
			}
			if c := f.task(last); c.GetAttempts()[0].GetStatusReason() != "Host EC2 (instance w1) terminated." {
				t.Errorf("the first attempt: %v", c.GetAttempts()[0])
			}
		})
	}
}

// TestHookFails: what a hook has to say is in the log of its task, which goes on.
func TestHookFails(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinator()
	f.worker("w1", "--cpus", "1")
	id := f.submit(`name: fails
run: while [ ! -e ` + f.path("end") + ` ]; do sleep 0.2; done
checkpoint: {every: 1s, mode: hook, hook: 'touch "$VOLLEY_CHECKPOINT_DIR/half"; kill -0 $VOLLEY_PID && echo no room here >&2; exit 3'}
`)
	f.until("the hook's complaint", func() bool {
		out, _ := f.runs("c", volley, "logs", id) // it may not have started
		return strings.Contains(out, "no room here")
	})
	if !strings.Contains(f.read("w1.log"), "exit code 3") {
		t.Error("the worker does not say that the hook has failed")
	}
	f.write("end", "")
	f.succeeded(id, 1, 0)
}
