// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// TestCommitAtPause: a task writes two files that belong together, again and again, and never
// rests for a second. Each checkpoint of it has both of one burst, whole, also when the store is
// slower than the task.
func TestCommitAtPause(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer cancel()
	writer.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			begin := time.Now()
			text := fmt.Appendf(nil, "%d %s", n, noise(uint64(n), 100<<10))
			if err := os.WriteFile(filepath.Join(dir, "model"), text, 0o600); err != nil {
				t.Error(err)
			}
			_ = clock.Sleep(ctx, 5*time.Millisecond)
			if err := os.WriteFile(filepath.Join(dir, "new"), text, 0o600); err != nil {
				t.Error(err)
			}
			if err := os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, "state")); err != nil {
				t.Error(err)
			}
			// On a machine that is busy all of it is slower, the pauses as well.
			_ = clock.Sleep(ctx, max(300*time.Millisecond, 10*time.Since(begin)))
		}
	})
	repo := NewRepo(touching{openDir(t), func() { _ = clock.Sleep(ctx, 400*time.Millisecond) }})
	l := open(t, repo, 1)
	for made, tries := 0, 0; made < 3; tries++ {
		c, err := l.CommitAtPause(t.Context(), dir)
		if errors.Is(err, ErrNeverQuiet) && tries < 100 {
			continue
		}
		if err != nil {
			t.Fatalf("after %d tries: %v", tries, err)
		}
		if c == nil {
			continue // the task has not begun
		}
		made++
		out := filepath.Join(t.TempDir(), "out")
		if _, err := repo.Get(t.Context(), l.name, 0, out); err != nil {
			t.Fatal(err)
		}
		model, err := os.ReadFile(filepath.Join(out, "model"))
		if err != nil {
			t.Fatal(err)
		}
		state, err := os.ReadFile(filepath.Join(out, "state"))
		if err != nil || len(model) < 100<<10 || string(model) != string(state) {
			t.Errorf("checkpoint %d has %d and %d bytes of different bursts, or a part of one: %v", c.GetNumber(), len(model), len(state), err)
		}
	}
}

// TestMomentOfMany: the directory has so many files that to list them takes longer than it pauses.
//
//test:system
//test:norace
func TestMomentOfMany(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for i := range 20 {
		sub := filepath.Join(dir, "data", fmt.Sprint(i))
		if err := os.MkdirAll(sub, 0o755); err != nil {
			t.Fatal(err)
		}
		for n := range 500 {
			name := filepath.Join(sub, fmt.Sprint(n))
			if err := os.WriteFile(name, []byte(name), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer cancel()
	writer.Go(func() {
		for n := 1; ctx.Err() == nil; n++ {
			text := fmt.Append(nil, n)
			err := errors.Join(os.WriteFile(filepath.Join(dir, "a"), text, 0o600), os.WriteFile(filepath.Join(dir, "new"), text, 0o600),
				os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, "b")))
			if err != nil {
				t.Error(err)
			}
			_ = clock.Sleep(ctx, 100*time.Millisecond)
		}
	})
	repo := NewRepo(openDir(t))
	l := open(t, repo, 1)
	for tries := 1; ; tries++ {
		c, err := l.CommitAtPause(t.Context(), dir)
		if errors.Is(err, ErrNeverQuiet) && tries < 100 {
			continue // its files are as new as the test
		}
		if err != nil || c.GetFiles() < 20*501+2 {
			t.Fatalf("after %d tries: %v, %v", tries, c, err)
		}
		t.Logf("%d tries", tries)
		break
	}
	out := filepath.Join(t.TempDir(), "out")
	if _, err := repo.Get(t.Context(), l.name, 0, out); err != nil {
		t.Fatal(err)
	}
	a, err := os.ReadFile(filepath.Join(out, "a"))
	b, berr := os.ReadFile(filepath.Join(out, "b"))
	if err != nil || berr != nil || string(a) != string(b) {
		t.Errorf("%q and %q: %v, %v", a, b, err, berr)
	}
}

// TestNoMoment: what is open for writing may be half of it, and what changes without a pause has
// no moment.
func TestNoMoment(t *testing.T) {
	t.Parallel()
	t.Run("open", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		f, err := os.Create(filepath.Join(dir, "half"))
		if err == nil {
			_, err = f.WriteString("half")
		}
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if c, err := open(t, NewRepo(openDir(t)), 1).CommitAtPause(t.Context(), dir); !errors.Is(err, ErrNeverQuiet) {
			t.Errorf("%v, %v", c, err)
		}
	})
	t.Run("always", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		ctx, cancel := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer cancel()
		writer.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if err := os.WriteFile(filepath.Join(dir, "n"), fmt.Append(nil, n), 0o600); err != nil {
					t.Error(err)
				}
				_ = clock.Sleep(ctx, time.Millisecond)
			}
		})
		// When the machine is busy with others the task may pause after all; then it is whole.
		if c, err := open(t, NewRepo(openDir(t)), 1).CommitAtPause(t.Context(), dir); c != nil && c.GetBytes() == 0 || err != nil && !errors.Is(err, ErrNeverQuiet) {
			t.Errorf("%v, %v", c, err)
		}
	})
}
