// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/porttest"
)

// A batch system lends a cluster its only worker and takes it back.
func TestOutputOfTheLastWorkerStaysReadable(t *testing.T) {
	t.Parallel()
	f, addr := newFolder(t), porttest.Addr(t)
	succeed := func(args ...string) string {
		t.Helper()
		out, errs, code := f.volley(args...)
		if code != 0 {
			t.Fatalf("%v: status %d: %s", args, code, errs)
		}
		return out
	}
	succeed("run", "--", "true")
	if _, errs, _ := f.volley("token", "create", "--role", "worker"); !strings.Contains(errs, "`volley coordinator init` makes a cluster") {
		t.Errorf("without a cluster: %s", errs)
	}
	succeed("coordinator", "init", "--data", "c", "--name", "c", "--advertise", addr)
	serve := []string{"coordinator", "--data", "c", "--listen", addr, "--gossip", "off", "--http", "off"}
	coordinator := f.start(serve...)
	if err := os.Mkdir(filepath.Join(f.dir, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	token := strings.TrimSpace(succeed("token", "create", "--role", "worker", "-o", "name"))
	worker := f.start("worker", "--notices", "none", "--gossip", "off", "--http", "off", "--peer", "off", "--task-user", "none",
		"--join", addr, "--token", token, "--name", "lent", "--data", "w", "--store", "store")
	f.write("count.yaml", "array: 2\nrun: echo first; echo task $VOLLEY_INDEX\n")
	succeed("run", "count.yaml")
	worker.stop(t)
	check := func(want string, args ...string) {
		t.Helper()
		if got := succeed(append([]string{"logs"}, args...)...); got != want {
			t.Errorf("logs %v: got %q, want %q", args, got, want)
		}
	}
	check("first\ntask 1\n", "count:1")
	check("0| task 0\n1| task 1\n", "count", "--all", "--tail", "1")

	// The coordinator has the store at another path.
	if err := os.Rename(filepath.Join(f.dir, "store"), filepath.Join(f.dir, "mounted")); err != nil {
		t.Fatal(err)
	}
	if _, errs, code := f.volley("logs", "count:0"); code == 0 || !strings.Contains(errs, "lent") {
		t.Errorf("without the store: status %d: %s", code, errs)
	}
	coordinator.stop(t)
	f.start(append(serve, "--store", "mounted")...)
	check("first\ntask 0\n", "count:0")
}
