// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

// linesBeyondBound is about twice what MinKeepBytes holds.
const linesBeyondBound = 600

func bytesOfLog(t *testing.T, dir string) (bytes int64) {
	t.Helper()
	files, err := listFiles(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		info, err := os.Lstat(filepath.Join(dir, f.name))
		if err != nil {
			t.Fatal(err)
		}
		bytes += info.Size()
	}
	return bytes
}

func TestBoundDeletesTheOldestFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := open(t, dir, Options{KeepBytes: MinKeepBytes})
	add(t, l, 1)
	early := l.Head()
	for range linesBeyondBound {
		add(t, l, 1)
		if got := bytesOfLog(t, dir); got > MinKeepBytes+maxText {
			t.Fatalf("the log has %d bytes", got)
		}
	}
	if got := bytesOfLog(t, dir); got < MinKeepBytes/2 {
		t.Errorf("only %d bytes are left", got)
	}
	if r := good(t, dir, l.Head()); r.First == 1 {
		t.Errorf("nothing was deleted: %+v", r)
	}
	if _, err := Verify(dir, early); !errors.Is(err, ErrAnchorTrimmed) {
		t.Errorf("with a deleted anchor: %v", err)
	}

	// What somebody else deletes has no excuse.
	files, _ := listFiles(dir)
	if err := os.Remove(filepath.Join(dir, files[0].name)); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(dir, early, Anchor{files[0].first, genesis}); !errors.Is(err, ErrAnchor) {
		t.Errorf("with an anchor in a lost file: %v", err)
	}
}

func TestBoundAppliesToAnEarlierLog(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		fileBytes, logBytes int64
		isKeptAtFirst       bool
	}{
		"one file within the bound":   {0, MinKeepBytes - maxText, true},
		"many files within the bound": {4096, MinKeepBytes - maxText, true},
		"one large file":              {0, 2 * MinKeepBytes, true},
		"many files":                  {4096, 2 * MinKeepBytes, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			l := open(t, dir, Options{MaxBytes: tt.fileBytes})
			for bytesOfLog(t, dir) < tt.logBytes {
				add(t, l, 1)
			}
			for range 2 {
				if err := l.Close(); err != nil {
					t.Fatal(err)
				}
				l = open(t, dir, Options{KeepBytes: MinKeepBytes})
				if r := good(t, dir); (r.First == 1) != tt.isKeptAtFirst {
					t.Errorf("%d bytes, %+v", bytesOfLog(t, dir), r)
				}
			}
			for range linesBeyondBound / 2 {
				add(t, l, 1)
				if got := bytesOfLog(t, dir); got < MinKeepBytes*3/4 {
					t.Fatalf("only %d bytes are left", got)
				}
			}
			if r := good(t, dir); bytesOfLog(t, dir) > MinKeepBytes+maxText {
				t.Errorf("in the end: %d bytes, %+v", bytesOfLog(t, dir), r)
			}
		})
	}
}

func TestBoundKeepsFilesOfTheUser(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := open(t, dir, Options{KeepBytes: MinKeepBytes})
	first := fileName(1)
	foreigntest.Plant(t, dir, first+".gz", "copy-"+first, "audit-1.jsonl", "archive/"+first, fileName(2), fileName(3)+"/notes")
	link := filepath.Join(dir, fileName(4))
	if err := os.Symlink("archive/"+first, link); err != nil {
		t.Fatal(err)
	}
	add(t, l, linesBeyondBound)
	if _, err := os.Lstat(link); err != nil {
		t.Error(err)
	}
	if _, err := os.Lstat(filepath.Join(dir, first)); err == nil {
		t.Error("the log's own first file has stayed")
	}
}

func TestTooLowABoundIsRefused(t *testing.T) {
	t.Parallel()
	for _, bytes := range []int64{-1, MinKeepBytes - 1} {
		if _, err := Open(t.TempDir(), Options{KeepBytes: bytes}); err == nil {
			t.Errorf("a bound of %d was accepted", bytes)
		}
	}
}
