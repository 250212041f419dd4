// SPDX-License-Identifier: Apache-2.0

package hostcache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/sys/dirlock/dirlocktest"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newProcess returns a cache that shares nothing but the directory with others.
func newProcess(t *testing.T, dir string) *Cache {
	c := New(dir, Options{})
	t.Cleanup(c.Close)
	return c
}

// buildTen makes a folder with a file of ten bytes.
func buildTen(path string) error {
	return cmp.Or(os.Mkdir(path, 0o755), os.WriteFile(path+"/file", []byte("0123456789"), 0o644))
}

func acquire(t *testing.T, c *Cache, name string) *Entry {
	t.Helper()
	kind, key, _ := strings.Cut(name, "/")
	e, err := c.Acquire(t.Context(), kind, key, buildTen)
	must(t, err)
	return e
}

func setAge(t *testing.T, path string, age time.Duration) {
	t.Helper()
	must(t, os.Chtimes(path, time.Time{}, time.Now().Add(-age)))
}

func addUnused(t *testing.T, c *Cache, name string, age time.Duration) {
	t.Helper()
	e := acquire(t, c, name)
	e.Release()
	setAge(t, e.markerPath(), age)
}

func wantEntries(t *testing.T, c *Cache, want string) {
	t.Helper()
	var names []string
	for _, e := range c.evictor.list(t.Context()) {
		names = append(names, e.name)
	}
	slices.Sort(names)
	if got := strings.Join(names, " "); got != want {
		t.Errorf("the cache has %q, want %q", got, want)
	}
}

func wantWhole(t *testing.T, e *Entry) {
	t.Helper()
	files, _ := os.ReadDir(e.Path)
	if content, err := os.ReadFile(e.Path + "/file"); string(content) != "0123456789" || len(files) != 1 {
		t.Errorf("the entry has %q among %v: %v", content, files, err)
	}
}

func TestUserDir(t *testing.T) {
	t.Parallel()
	for want, env := range map[string]map[string]string{
		"/h/.cache/volley/host-cache": {"HOME": "/h"},
		"/x/volley/host-cache":        {"HOME": "/h", "XDG_CACHE_HOME": "/x"},
		"/scratch/host-cache":         {"XDG_CACHE_HOME": "/x", DirVariable: "/scratch/"},
		"/h/big/host-cache":           {"HOME": "/h", DirVariable: "~/big"},
		"":                            {},
	} {
		if got := UserDir(func(name string) string { return env[name] }); got != want {
			t.Errorf("%v: %q, want %q", env, got, want)
		}
	}
}

func TestCacheIsPrivate(t *testing.T) {
	t.Parallel()
	c, err := Open(t.Context(), t.TempDir()+"/cache", Options{})
	must(t, err)
	if mode := modeOf(c.Dir()).Perm(); mode != 0o700 {
		t.Errorf("its mode is %v", mode)
	}
	for _, key := range []string{"", "..", "a/b", "a\nb"} {
		if _, err := c.Acquire(t.Context(), "env", key, buildTen); err == nil {
			t.Errorf("the key %q is accepted", key)
		}
	}
}

func TestOneProcessBuildsForAll(t *testing.T) {
	t.Parallel()
	dir, ctx := t.TempDir(), waittest.Context(t)
	var builds atomic.Int32
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() {
			c := newProcess(t, dir)
			e, err := c.Acquire(ctx, "env", "a", func(path string) error {
				builds.Add(1)
				defer newProcess(t, dir).Trim(ctx, 1)
				return buildTen(path)
			})
			if err != nil {
				t.Error(err)
				return
			}
			wantWhole(t, e)
		})
	}
	wg.Wait()
	if builds.Load() != 1 {
		t.Errorf("%d builds", builds.Load())
	}
}

func TestHalfEntryIsNeverUsed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newProcess(t, t.TempDir())
		_, err := c.Acquire(t.Context(), "env", "a", func(path string) error { return cmp.Or(buildTen(path), context.Canceled) })
		if !errors.Is(err, context.Canceled) {
			t.Errorf("a failed build: %v", err)
		}
		wantEntries(t, c, "")
		// Another machine has died in the middle of a build and of an eviction.
		must(t, os.MkdirAll(c.Path("env", "a")+"/half", 0o755))
		dirlocktest.HoldSilently(t, filepath.Join(c.dir, markersDir, "env/a/lock"))
		dirlocktest.HoldSilently(t, filepath.Join(c.dir, evictionLock))
		wantWhole(t, acquire(t, c, "env/a"))
	})
}

func TestLostFilesAreBuiltAgain(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*Entry) error{
		"power cut":     func(e *Entry) error { return os.Truncate(e.Path+"/file", 3) },
		"empty marker":  func(e *Entry) error { return cmp.Or(os.Remove(e.Path+"/file"), os.Truncate(e.markerPath(), 0)) },
		"deleted entry": func(e *Entry) error { return os.RemoveAll(e.Path) },
		"deleted cache": func(e *Entry) error { return os.RemoveAll(e.cache.dir) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newProcess(t, t.TempDir())
			e := acquire(t, c, "env/a")
			e.Release()
			must(t, os.Chtimes(e.markerPath(), time.Time{}, time.Unix(1, 0))) // before the boot
			must(t, lose(e))
			wantWhole(t, acquire(t, c, "env/a"))
			wantEntries(t, c, "env/a")
		})
	}
}

func TestChangedDataIsBuiltAgain(t *testing.T) {
	t.Parallel()
	c := newProcess(t, t.TempDir())
	acquireData := func() *Entry {
		e, err := c.AcquireData(t.Context(), "data", "a", 10, buildTen)
		must(t, err)
		return e
	}
	first := acquireData()
	must(t, buildTen(first.Path+"/__pycache__"))
	acquireData().Release()
	wantEntries(t, c, "data/a")

	must(t, os.WriteFile(first.Path+"/added", nil, 0o644))
	second := acquireData()
	wantWhole(t, second)
	if modeOf(first.Path+"/added") == 0 {
		t.Error("the entry was replaced while it was held")
	}
	second.Release()
	must(t, os.WriteFile(second.Path+"/file", []byte("9876543210"), 0o644))
	setAge(t, second.Path+"/file", -time.Minute) // the kernel's clock may not have ticked
	wantWhole(t, acquireData())
	wantEntries(t, c, "data/a data/a+")
}

func TestTrim(t *testing.T) {
	t.Parallel()
	c := newProcess(t, t.TempDir())
	foreigntest.Plant(t, c.dir, "mine/model.pt", "data/imagenet/a.jpg", "files/.notes")
	for name, age := range map[string]time.Duration{"env/aged": MaxAge + time.Hour, "env/old": time.Hour, "data/new": 0, "tasks/a": 5 * time.Hour} {
		addUnused(t, c, name, age)
	}
	setAge(t, acquire(t, newProcess(t, c.dir), "env/held").markerPath(), 2*MaxAge)
	for _, step := range []struct {
		bound  int64
		left   string
		isOver bool
	}{
		{0, "data/new env/held env/old tasks/a", false},
		{30, "data/new env/held tasks/a", false},
		{15, "env/held tasks/a", true},
		{5, "env/held", true},
	} {
		if isOver := c.Trim(t.Context(), step.bound); isOver != step.isOver {
			t.Errorf("above %d bytes: %v", step.bound, isOver)
		}
		wantEntries(t, c, step.left)
	}
}

func TestDefaultBoundSparesDataOfTheDay(t *testing.T) {
	t.Parallel()
	c := newProcess(t, t.TempDir())
	addUnused(t, c, "data/huge", 0)
	must(t, marker{Files: 1, Bytes: 2 * maxDefaultBytes}.write(markerPath(c.dir, "data/huge")))
	c.Trim(t.Context(), 0)
	wantEntries(t, c, "data/huge")
	c.evictor.trim(t.Context(), 0, time.Now().Add(2*recentUse))
	wantEntries(t, c, "")
}

func TestHoldsEndWithTheirProcess(t *testing.T) {
	t.Parallel()
	c := newProcess(t, t.TempDir())
	here, elsewhere := newProcess(t, c.dir), newProcess(t, c.dir)
	acquire(t, here, "env/here")
	acquire(t, elsewhere, "env/elsewhere")
	foreign := filepath.Join(c.dir, holdersDir, "other"+hostPrefix())
	must(t, cmp.Or(here.holder.lock.Close(), elsewhere.holder.lock.Close(), os.Rename(elsewhere.holder.dir, foreign)))
	c.Trim(t.Context(), 1)
	wantEntries(t, c, "env/elsewhere") // its lock may only be invisible
	setAge(t, foreign, 2*deadAfter)
	c.Trim(t.Context(), 1)
	wantEntries(t, c, "")
}

func TestLogOfHoldsStaysShort(t *testing.T) {
	t.Parallel()
	c := newProcess(t, t.TempDir())
	acquire(t, c, "env/a")
	var keys []string
	for i := range 2 * spareLogLines {
		keys = append(keys, fmt.Sprint(i))
	}
	must(t, c.Hold(t.Context(), "files", keys...))
	c.Release("files", keys...)
	if log, err := os.ReadFile(filepath.Join(c.holder.dir, holderLog)); string(log) != "+env/a\n" {
		t.Errorf("the log has %d bytes: %v", len(log), err)
	}
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	c := newProcess(t, t.TempDir())
	c.evictor.freeBytes = func(string) int64 { return 30 - 10*int64(len(c.evictor.list(t.Context()))) }
	for name, age := range map[string]time.Duration{"env/old": time.Hour, "env/new": 0, "tasks/a": 5 * time.Hour} {
		addUnused(t, c, name, age)
	}
	_, err := c.AcquireData(t.Context(), "data", "huge", 5<<20, buildTen)
	host, _ := os.Hostname()
	for _, want := range []string{c.dir + " on " + host, "5 MiB to store", DirVariable} {
		if !IsNoSpace(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v lacks %q", err, want)
		}
	}
	wantEntries(t, c, "env/new env/old tasks/a") // no eviction would have helped
	_, err = c.AcquireData(t.Context(), "data", "small", 10, buildTen)
	must(t, err)
	wantEntries(t, c, "data/small env/new tasks/a")

	c.opts.Fallback = newProcess(t, t.TempDir())
	refusals := 0
	for range 2 {
		e, err := c.Acquire(t.Context(), "env", "large", func(path string) error {
			if strings.HasPrefix(path, c.dir) {
				refusals++
				return syscall.EDQUOT
			}
			return buildTen(path)
		})
		must(t, err)
		wantWhole(t, e)
	}
	if refusals != 2 {
		t.Errorf("%d builds within the quota, want one before and one after the eviction", refusals)
	}
	wantEntries(t, c, "data/small tasks/a")
}

func TestTrimPrograms(t *testing.T) {
	t.Parallel()
	bin := t.TempDir() + "/volley/bin/"
	own, old, recent := strings.Repeat("a", 24), strings.Repeat("b", 24), strings.Repeat("c", 24)
	ages := map[string]time.Duration{own: 2 * MaxAge, old: 2 * MaxAge, recent: time.Hour, "tools": 2 * MaxAge}
	for name, age := range ages {
		must(t, os.MkdirAll(bin+name, 0o755))
		must(t, os.WriteFile(bin+name+"/volley", nil, 0o700))
		setAge(t, bin+name, age)
	}
	foreigntest.Plant(t, bin, strings.Repeat("d", 24)+"/wrapper.sh")
	TrimPrograms(bin + own + "/volley")
	for name := range ages {
		if isGone := modeOf(bin+name) == 0; isGone != (name == old) {
			t.Errorf("%s is gone: %v", name, isGone)
		}
	}
}
