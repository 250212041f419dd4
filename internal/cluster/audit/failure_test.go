// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// swap puts another file in the place of the log's, and answers with it.
func (l *Log) swap(f *os.File) *os.File {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.file
	l.file = f
	return old
}

// unwritable is a file that takes nothing, and gives nothing back.
func unwritable(t *testing.T) *os.File {
	t.Helper()
	f, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func objects(t *testing.T, dir string) (list []string) {
	t.Helper()
	for e, err := range Read(dir) {
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, e.Method+" "+e.Object+e.Detail)
	}
	return list
}

// TestDiskFails: what was done while the disk took nothing is in the log once it
// does again, in its order; until then Ready says that nothing more may be done.
func TestDiskFails(t *testing.T) {
	t.Parallel()
	for _, by := range []string{"ready", "append", "close", "time"} {
		t.Run(by, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "audit")
			every := time.Hour
			if by == "time" {
				every = time.Millisecond
			}
			l := open(t, dir, Options{SyncEvery: every})
			do := func(n int, code string) error {
				return l.Append(Entry{Who: "admin/ann", Method: "m", Object: fmt.Sprint(n), Code: code, Sync: n%2 == 0})
			}
			if err := do(1, "OK"); err != nil {
				t.Fatal(err)
			}
			bad := unwritable(t)
			whole := l.swap(bad)
			for n := 2; n <= 4; n++ {
				if err := do(n, "OK"); err == nil {
					t.Fatal("an entry that was not written is taken for one that was")
				}
			}
			if err := do(99, "PermissionDenied"); err == nil {
				t.Error("a refusal that was not written is taken for one that was")
			}
			if l.Ready() == nil || l.Failure() == nil {
				t.Error("the log passes for one that can be written")
			}
			// Half a line, as a disk leaves it that is full in the middle of one.
			if _, err := whole.WriteString(`{"seq":2,"ti`); err != nil {
				t.Fatal(err)
			}
			l.swap(whole)
			_ = bad.Close() // it was read only
			want := []string{"m 1", "m 2", "m 3", "m 4"}
			switch by {
			case "ready":
				if err := l.Ready(); err != nil {
					t.Errorf("after the disk has come back: %v", err)
				}
			case "append":
				if err := do(5, "OK"); err != nil {
					t.Errorf("after the disk has come back: %v", err)
				}
				want = append(want, "m 5")
			case "time":
				deadline := time.After(3 * time.Minute)
				tick := time.NewTicker(time.Millisecond)
				defer tick.Stop()
				for l.Failure() != nil {
					select {
					case <-tick.C:
					case <-deadline:
						t.Fatal("nobody has looked after the disk for three minutes")
					}
				}
			}
			if by != "close" && l.Failure() != nil {
				t.Errorf("still said to fail: %v", l.Failure())
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			got := slices.DeleteFunc(objects(t, dir), func(s string) bool { return strings.HasPrefix(s, "audit.flood") })
			if !slices.Equal(got, want) {
				t.Errorf("in the log: %q, want %q", got, want)
			}
			if flood := len(objects(t, dir)) - len(got); flood != 1 {
				t.Errorf("%d lines about the refusal", flood)
			}
			good(t, dir)
		})
	}
}

// TestSyncFails: a line that may not be on the disk keeps others from being
// done until a sync succeeds, and is not written twice.
func TestSyncFails(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{SyncEvery: time.Hour})
	add(t, l, 1)
	r, w, err := os.Pipe() // takes lines, and cannot be synced
	if err != nil {
		t.Fatal(err)
	}
	whole := l.swap(w)
	if err := l.Append(Entry{Who: "x", Method: "m", Code: "OK", Sync: true}); err == nil {
		t.Error("a line that was not synced passes for one that was")
	}
	if l.Ready() == nil {
		t.Error("ready, and the disk was not")
	}
	l.swap(whole)
	_ = w.Close()
	line, err := io.ReadAll(r)
	if err == nil {
		_, err = whole.Write(line)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Ready(); err != nil {
		t.Error(err)
	}
	add(t, l, 1)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if r := good(t, dir); r.Lines != 3 {
		t.Errorf("%d lines", r.Lines)
	}
}

// TestGap: what does not fit into memory is counted.
func TestGap(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{SyncEvery: time.Hour})
	bad := unwritable(t)
	whole := l.swap(bad)
	for range maxWaiting + 7 {
		_ = l.Append(Entry{Who: "x", Method: "m", Code: "OK"}) // see TestDiskFails
	}
	l.swap(whole)
	_ = bad.Close()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	list := objects(t, dir)
	if n := len(list); n != maxWaiting+1 || list[n-1] != "audit.gap the log could not be written; 7 calls that were made meanwhile are not in it" {
		t.Errorf("%d lines, the last is %q", n, list[n-1])
	}
	good(t, dir)
}
