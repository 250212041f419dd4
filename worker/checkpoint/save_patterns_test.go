// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/longtest"
)

// habits are ways in which programs save. Each writes save n, and nothing else.
var habits = map[string]func(dir string, n uint64) error{
	"one large file, in place": func(dir string, n uint64) error { return overwrite(dir, "model.pt", noise(n, smallFileBytes+1)) },
	"one large file, renamed":  func(dir string, n uint64) error { return replace(dir, "model.pt", noise(n, smallFileBytes+1)) },
	"one small file, in place": func(dir string, n uint64) error { return overwrite(dir, "model.pt", noise(n, smallFileBytes-1)) },
	"one small file, renamed":  func(dir string, n uint64) error { return replace(dir, "model.pt", noise(n, smallFileBytes-1)) },
	"two large files": func(dir string, n uint64) error {
		return errors.Join(overwrite(dir, "model.pt", noise(n, smallFileBytes)), replace(dir, "optim.pt", noise(n+100, smallFileBytes)))
	},
	"a large and a small one": func(dir string, n uint64) error {
		return errors.Join(overwrite(dir, "model.pt", noise(n, smallFileBytes)), overwrite(dir, "step", fmt.Sprint(n)))
	},
	"grows and shrinks": func(dir string, n uint64) error {
		return overwrite(dir, "model.pt", noise(n, smallFileBytes-1+2*int(n%2)))
	},
	"a folder that is replaced": func(dir string, n uint64) error {
		next := filepath.Join(dir, "next")
		return errors.Join(os.Mkdir(next, 0o755), overwrite(next, "model.pt", noise(n, smallFileBytes)),
			os.RemoveAll(filepath.Join(dir, "last")), os.Rename(next, filepath.Join(dir, "last")))
	},
	"a folder for each step": func(dir string, n uint64) error {
		step := filepath.Join(dir, fmt.Sprint("checkpoint-", n))
		return errors.Join(os.Mkdir(step, 0o755), overwrite(step, "model.pt", noise(n, smallFileBytes)),
			os.RemoveAll(filepath.Join(dir, fmt.Sprint("checkpoint-", n-1))))
	},
	"the same length and time": func(dir string, n uint64) error {
		at := time.Unix(1_700_000_000, 0)
		return errors.Join(overwrite(dir, "model.pt", noise(n, smallFileBytes)), os.Chtimes(filepath.Join(dir, "model.pt"), at, at))
	},
}

func overwrite(dir, name, text string) error {
	return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)
}

func replace(dir, name, text string) error {
	return errors.Join(overwrite(dir, name+".tmp", text), os.Rename(filepath.Join(dir, name+".tmp"), filepath.Join(dir, name)))
}

// rest makes a directory look as if nothing had changed in it for long.
func rest(t *testing.T, dir string) {
	t.Helper()
	old := time.Now().Add(-time.Minute)
	if err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Chtimes(path, old, old))
	}); err != nil {
		t.Fatal(err)
	}
}

// TestEachSaveCounts: whatever was sent ahead, each save becomes a checkpoint of its own, and
// nothing does when the program has not saved.
func TestEachSaveCounts(t *testing.T) {
	t.Parallel()
	for name, save := range habits {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, repo := t.TempDir(), NewRepo(openDir(t))
			l := open(t, repo, 1)
			for n := uint64(1); n <= longtest.Size[uint64](3, 4); n++ {
				if err := save(dir, n); err != nil {
					t.Fatal(err)
				}
				rest(t, dir)
				for range 2 {
					if _, err := l.Sync(t.Context(), dir); err != nil {
						t.Fatal(err)
					}
					c, err := l.CommitQuiet(t.Context(), dir)
					if err != nil || c.GetNumber() != n {
						t.Fatalf("after save %d: checkpoint %v, %v", n, c, err)
					}
				}
				got := filepath.Join(t.TempDir(), "got")
				if _, err := repo.Get(t.Context(), l.name, 0, got); err != nil {
					t.Fatal(err)
				}
				same(t, shown(t, got), shown(t, dir))
			}
		})
	}
}
