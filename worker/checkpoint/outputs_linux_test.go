// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// busyTaskStore lets a task write whenever a block is stored.
type busyTaskStore struct {
	objstore.Store
	onBlock func()
}

func (s *busyTaskStore) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	if strings.HasPrefix(key, "blocks/") {
		s.onBlock()
	}
	return s.Store.Put(ctx, key, body, cond)
}

func restoreWithOutputs(t *testing.T, repo *Repo, lease uint64) (h *History, dir string) {
	t.Helper()
	dir = t.TempDir()
	h, err := repo.Open(t.Context(), "task", Attempt{Lease: lease, WorkDir: dir, Outputs: &Outputs{Dir: dir, List: func(root *os.Root) []string {
		names, _ := fs.Glob(root.FS(), "out*")
		return names
	}}})
	if err == nil {
		if ranks := h.Last().GetRanks(); ranks > 0 {
			h = h.Rank(0, ranks).History
		}
		_, err = h.Restore(t.Context(), dir+"/state")
	}
	if err != nil {
		t.Fatal(err)
	}
	return h, dir
}

func TestOutputsThatAreBeingWritten(t *testing.T) {
	t.Parallel()
	first, second := noise(1, 2*smallFileBytes), noise(2, smallFileBytes)
	for name, tt := range map[string]struct {
		before, written, want string
		flag                  int
		precedesSave          bool
		killed                bool
		duringUpload          func(*os.File)
	}{
		"new model":           {written: second},
		"stream":              {written: second, want: second, precedesSave: true},
		"new log":             {written: "epoch 1\n", want: "epoch 1\n"},
		"model that is saved": {before: first, flag: os.O_TRUNC, written: second, want: first},
		"killed in that":      {before: first, flag: os.O_TRUNC, written: second, want: first, killed: true},
		"killed after that":   {before: second, flag: os.O_TRUNC, written: first, want: first, killed: true},
		"growing":             {before: first, flag: os.O_APPEND, written: "x", want: first + "x", duringUpload: func(f *os.File) { _, _ = f.WriteString("y") }},
		"begun anew":          {before: first, flag: os.O_APPEND, written: "x", want: first, duringUpload: func(f *os.File) { _ = f.Truncate(5) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := &busyTaskStore{openDir(t), func() {}}
			repo := NewRepo(store)
			h, dir := restoreWithOutputs(t, repo, 1)
			if tt.before != "" {
				tree(t, dir, map[string]string{"out": tt.before})
			}
			tree(t, dir, map[string]string{"state/step": "1"})
			c, commitErr := h.Commit(t.Context(), dir+"/state", nil)
			f, openErr := os.OpenFile(dir+"/out", os.O_CREATE|os.O_WRONLY|tt.flag, 0o600)
			_, err := f.WriteString(tt.written)
			later := time.Now().Add(time.Hour) // so that it is recent however slow the test is
			if err := errors.Join(commitErr, openErr, err, os.Chtimes(f.Name(), later, later)); err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if tt.precedesSave {
				h.Last().UntilMs = later.Add(-time.Minute).UnixMilli()
				if birthTime(f.Name()) == 0 { // this file system cannot tell it from a new model
					tt.want = ""
				}
			}
			if tt.killed {
				h.NoteInterrupted(later)
			}
			if tt.duringUpload != nil {
				store.onBlock = func() { tt.duringUpload(f) }
			}
			if err := h.UpdateOutputs(t.Context(), false); err != nil {
				t.Fatal(err)
			}
			if m, err := repo.readManifest(t.Context(), "task", c); err != nil || len(m.GetFiles()) != 1 {
				t.Errorf("a reader with the earlier head gets %v, %v", m.GetFiles(), err)
			}
			_, next := restoreWithOutputs(t, repo, 2)
			if got, _ := os.ReadFile(next + "/out"); string(got) != tt.want {
				t.Errorf("restored %d bytes, want %d", len(got), len(tt.want))
			}
			tree(t, dir, map[string]string{"out-late": "a line\n"})
			if err := h.UpdateOutputs(t.Context(), false); !errors.Is(err, ErrFenced) {
				t.Errorf("the earlier attempt gets %v", err)
			}
		})
	}
}

func TestOutputsDoNotRedirectTheRestore(t *testing.T) {
	t.Parallel()
	repo, elsewhere, next := NewRepo(openDir(t)), t.TempDir(), t.TempDir()
	h, dir := restoreWithOutputs(t, repo, 1)
	tree(t, dir, map[string]string{"state/step": "1", "out": "->" + elsewhere})
	_, commitErr := h.Commit(t.Context(), dir+"/state", nil)
	h, err := repo.Open(t.Context(), "task", Attempt{Lease: 2, WorkDir: next, Outputs: &Outputs{Dir: next}})
	if err := errors.Join(commitErr, err); err != nil {
		t.Fatal(err)
	}
	if _, err := h.Restore(t.Context(), next+"/out/state"); err != nil {
		t.Fatal(err)
	}
	same(t, shown(t, elsewhere), nil)
}

func TestStoreLosesItsContent(t *testing.T) {
	t.Parallel()
	for _, next := range []string{"changed", "unchanged", "outputs first", "rank", "new task"} {
		t.Run(next, func(t *testing.T) {
			t.Parallel()
			store := openDir(t)
			repo := NewRepo(store)
			h, dir := restoreWithOutputs(t, repo, 2)
			save := func(step uint64) {
				if next != "rank" {
					commit(t, h, dir+"/state", nil)
				} else if _, err := h.Rank(0, 1).Commit(t.Context(), dir+"/state", step, nil, time.Hour); err != nil {
					t.Fatal(err)
				}
			}
			files := map[string]string{"state/base": noise(1, smallFileBytes), "out": "best"}
			tree(t, dir, files)
			save(1)
			for o, err := range store.List(t.Context(), "") {
				if err := errors.Join(err, store.Delete(t.Context(), o.Key)); err != nil {
					t.Fatal(err)
				}
			}
			number := uint64(2)
			switch next {
			case "changed":
				tree(t, dir, map[string]string{"state/step": "2"})
			case "outputs first":
				tree(t, dir, map[string]string{"out2": "more"})
				if err := h.UpdateOutputs(t.Context(), false); err != nil {
					t.Fatal(err)
				}
			case "new task":
				h, dir = restoreWithOutputs(t, repo, 2)
				tree(t, dir, files)
				number = 1
			}
			save(2)
			if _, err := repo.Open(t.Context(), "task", Attempt{Lease: 1}); !errors.Is(err, ErrFenced) {
				t.Errorf("an earlier attempt: %v", err)
			}
			if h, _ := restoreWithOutputs(t, NewRepo(store), 3); h.Last().GetNumber() != number {
				t.Errorf("restored %v, want number %d", h.Last(), number)
			}
		})
	}
}
