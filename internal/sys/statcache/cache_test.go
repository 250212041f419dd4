// SPDX-License-Identifier: Apache-2.0

package statcache

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

var (
	changedAt = time.Unix(1_700_000_000, 123_456_789)
	someStamp = Stamp{Size: minBytes, Modified: 5, Changed: changedAt.UnixNano(), Inode: 7}
	someFacts = Facts{Digest: [32]byte{1, 31: 2}, Flags: 3, Mark: 4}
)

func saved(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	c := Open(dir, "project")
	c.Put("/p/a b\n\xff", someStamp, changedAt.Add(time.Hour), someFacts)
	c.Save()
	return dir
}

func TestAnyChangeOfTheStampForgets(t *testing.T) {
	t.Parallel()
	c := Open(saved(t), "project")
	if got, ok := c.Get("/p/a b\n\xff", someStamp); !ok || got != someFacts {
		t.Fatalf("got %v, %v", got, ok)
	}
	for name, change := range map[string]func(*Stamp){
		"size": func(s *Stamp) { s.Size++ }, "modified": func(s *Stamp) { s.Modified-- },
		"changed": func(s *Stamp) { s.Changed++ }, "inode": func(s *Stamp) { s.Inode++ },
	} {
		stamp := someStamp
		change(&stamp)
		if _, ok := c.Get("/p/a b\n\xff", stamp); ok {
			t.Errorf("remembered with another %s", name)
		}
	}
}

func TestYoungFilesAreNotRemembered(t *testing.T) {
	t.Parallel()
	wholeSecond := changedAt.Truncate(time.Second)
	for _, tt := range []struct {
		name    string
		changed time.Time
		age     time.Duration
		want    bool
	}{
		{"read in the tick of its change", changedAt, 10 * time.Millisecond, false},
		{"read after that tick", changedAt, 100 * time.Millisecond, true},
		{"the file server's clock is ahead", changedAt, -time.Minute, false},
		{"times have whole seconds", wholeSecond, 1900 * time.Millisecond, false},
		{"times have whole seconds, and it is older", wholeSecond, 3 * time.Second, true},
	} {
		c := Open("", "project")
		stamp := Stamp{Changed: tt.changed.UnixNano()}
		c.Put("a", stamp, tt.changed.Add(tt.age), someFacts)
		if _, got := c.Get("a", stamp); got != tt.want {
			t.Errorf("%s: remembered is %v", tt.name, got)
		}
	}
}

func TestDamagedCacheIsEmpty(t *testing.T) {
	t.Parallel()
	whole, err := os.ReadFile(Open(saved(t), "project").file)
	if err != nil {
		t.Fatal(err)
	}
	for i := range whole {
		flipped := append([]byte(nil), whole...)
		flipped[i] ^= 1
		if len(decode(whole[:i])) > 0 || len(decode(flipped)) > 0 {
			t.Fatalf("damage at byte %d was not seen", i)
		}
	}
}

func TestWhatIsUnusedGoes(t *testing.T) {
	t.Parallel()
	dir := saved(t)
	first := Open(dir, "project")
	longAgo := time.Now().AddDate(0, 0, -keepDays-2)
	if err := os.Chtimes(first.file, longAgo, longAgo); err != nil {
		t.Fatal(err)
	}
	c := Open(dir, "other project")
	for i := range minFiles + 1 {
		c.Put(fmt.Sprint(i), Stamp{}, changedAt, someFacts)
	}
	c.Save()
	if left, _ := filepath.Glob(dir + "/*"); len(left) != 1 || left[0] != c.file {
		t.Errorf("left %v, want only %s", left, c.file)
	}
	c.today += keepDays + 1
	for i := range minFiles {
		c.Get(fmt.Sprint(i), Stamp{})
	}
	c.Save()
	if got := len(Open(dir, "other project").entries); got != minFiles {
		t.Errorf("%d entries are left, want the %d that were used", got, minFiles)
	}
}

func TestStampSeesAnEditThatKeepsSizeAndTime(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "a")
	write := func(text string) Stamp {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, changedAt, changedAt); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return StampOf(info)
	}
	before := write("1")
	waittest.Until(t, "the file is older than a tick", func() bool { return before.IsSettled(time.Now()) })
	if write("2") == before {
		t.Error("the stamp is the same")
	}
}

func TestOtherFilesOfTheFolderStay(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreigntest.Plant(t, dir, "files-to-send.txt", "files-0123456789abcdef.bak")
	removeUnused(dir, dayOf(time.Now()))
}
