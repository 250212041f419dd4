// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestAbandonedScopesAreRemoved(t *testing.T) {
	t.Parallel()
	k := newFakeKernel(t, "cpu memory", "w")
	base := filepath.Join(k.root, "w")
	start := func(id string) *cgroups2 {
		g, err := newCgroups2(k, base, id, discard())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(g.scopes.unlock)
		for range 2 {
			if _, err := g.create(Limits{MemoryBytes: 1 << 30}); err != nil {
				t.Fatal(err)
			}
		}
		return g
	}
	start("idle")
	killed, withTask := start("killed"), start("killed-with-task")
	k.setProcs(filepath.Join(withTask.scope, "2"), []int{1 << 30})
	for _, name := range []string{"volley-of-an-older-program", "other"} {
		if err := k.mkdir(filepath.Join(base, name)); err != nil {
			t.Fatal(err)
		}
	}
	abandon(t, &killed.scopes)
	abandon(t, &withTask.scopes)

	start("new")
	names, _ := k.children(base)
	if diff := cmp.Diff([]string{"other", "volley-idle", "volley-killed-with-task", "volley-new", "volley-of-an-older-program"}, names); diff != "" {
		t.Errorf("the cgroups (-want +got):\n%s", diff)
	}
	if names, _ := k.children(withTask.scope); len(names) != 2 {
		t.Errorf("the scope with a task has %v left", names)
	}
}

// abandon ends the locks at once. A close would not while another test's child has yet to execute its program.
func abandon(t *testing.T, l *scopeLocks) {
	t.Helper()
	for _, dir := range l.held {
		if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_UN); err != nil {
			t.Fatal(err)
		}
	}
}

// TestAbandonedScopeOfThisMachine: the kernel's file system has the locks and the bit too.
//
//test:system
func TestAbandonedScopeOfThisMachine(t *testing.T) {
	t.Parallel()
	var parent string
	switch g := newRunner(t, Options{}).groups.(type) {
	case *cgroups1:
		parent = g.memory.scope
	case *cgroups2:
		parent = g.scope
	default:
		t.Skip("no cgroup is writable")
	}
	var locks [3]scopeLocks
	for n := range locks {
		if err := locks[n].makeScope(kernelFiles{}, filepath.Join(parent, scopeName(fmt.Sprint(n)))); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(locks[n].unlock)
		if n == 1 {
			abandon(t, &locks[n])
		}
	}
	for n, want := range []bool{true, false, true} {
		if _, err := os.Stat(filepath.Join(parent, scopeName(fmt.Sprint(n)))); (err == nil) != want {
			t.Errorf("scope %d: %v; want it kept: %v", n, err, want)
		}
	}
}
