// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestSavingIsShown: of a task that runs, people see when it was saved and what would have to
// be sent if its machine went.
func TestSavingIsShown(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinator()
	f.worker("w1", "--cpus", "1")
	id := f.submit(fmt.Sprintf(`name: big
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"
  %s checkpoint commit
  exec 3> state
  head -c 12582912 /dev/zero >&3
  until test -e %s; do sleep 0.2; done
checkpoint: {every: 1s}
`, volley, f.path("go")))
	saved := regexp.MustCompile(`saved +\d+(ms|s) ago; .*12 MiB`)
	f.until("what is still to be sent", func() bool { return saved.MatchString(f.volley("show", id)) })
	top := f.volley("top", "--once")
	if !strings.Contains(top, "SAVED") {
		t.Errorf("volley top:\n%s", top)
	}
	f.write("go", "")
	f.volley("wait", id)
	if out := f.volley("show", id); strings.Contains(out, "saved") {
		t.Errorf("of a task that has ended:\n%s", out)
	}
}

// TestRefusalIsShown: the store of a task that runs is taken away. People see it where they see
// when it was saved last, and that it is over.
func TestRefusalIsShown(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinatorAndStore()
	f.worker("w1", "--cpus", "1", "--store", f.path("store"))
	id := f.submit(fmt.Sprintf(`name: refused
run: until test -e %s; do date > "$VOLLEY_CHECKPOINT_DIR/now"; sleep 2; done
checkpoint: {every: 1s}
`, f.path("go")))
	f.until("a checkpoint", func() bool { return strings.Contains(f.volley("show", id), " ago") })
	if err := os.Rename(f.path("store"), f.path("away")); err != nil {
		t.Fatal(err)
	}
	f.until("the refusal", func() bool {
		return strings.Contains(f.volley("show", id), "the store refuses to save more: no such bucket")
	})
	f.until("the same of all tasks", func() bool { return strings.Contains(f.volley("top", "--once"), "refused") })
	if err := os.Rename(f.path("away"), f.path("store")); err != nil {
		t.Fatal(err)
	}
	f.until("its end", func() bool { return !strings.Contains(f.volley("show", id), "refuses") })
	f.write("go", "")
	f.succeeded(id, 1, 0)
}
