// SPDX-License-Identifier: Apache-2.0

package output

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// putAt writes to a stream as if at a time in Unix milliseconds.
func putAt(t *testing.T, slot *Slot, stream Stream, text string, ms int64) {
	t.Helper()
	put(t, slot.files[stream], text)
	if err := os.Chtimes(slot.Path(stream), time.Time{}, time.UnixMilli(ms-fileClockLagMS)); err != nil {
		t.Fatal(err)
	}
}

func wantSizes(t *testing.T, k *Timekeeper, ref Ref, beforeMS []int64, want Sizes) {
	t.Helper()
	got, err := k.Sizes(ref, beforeMS)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("sizes of %s: %v (-want +got):\n%s", ref, err, diff)
	}
}

func notesFiles(t *testing.T, dir string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*"+timesSuffix))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestTimesOfOutput(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openStore(t, dir, Options{})
	k, slot := NewTimekeeper(s), s.Slot(0)
	short, long, next := Ref{1, 0, 1}, Ref{1, 1, 1}, Ref{1, 2, 1}
	attemptOf(t, slot, short, "short\n", "")
	noted := k.noteGrown(nil)
	wantSizes(t, k, short, []int64{1 << 60}, Sizes{All: [2]int64{6, 0}, Before: [][2]int64{{}}})
	if files := notesFiles(t, dir); len(files) > 0 {
		t.Errorf("a short task has left %v", files)
	}

	begin(t, slot, long)
	putAt(t, slot, Stdout, "a\n", 1000)
	putAt(t, slot, Stderr, "b\n", 2000)
	noted = k.noteGrown(noted)
	putAt(t, slot, Stdout, "c\n", 1500) // the clock was set back
	wantSizes(t, k, long, []int64{2001}, Sizes{All: [2]int64{4, 2}, Timed: [2]int64{4, 2}, LastMS: 2001, Before: [][2]int64{{2, 2}}})
	putAt(t, slot, Stdout, "d\n", 3000)
	noted = k.noteGrown(k.noteGrown(noted))
	putAt(t, slot, Stdout, "end\n", 4000)
	end(t, slot)
	begin(t, slot, next)
	putAt(t, slot, Stdout, "next\n", 5000)
	k.noteGrown(noted)
	end(t, slot)

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openStore(t, dir, Options{})
	k = NewTimekeeper(s)
	wantSizes(t, k, long, []int64{1000, 1001, 9000}, Sizes{All: [2]int64{10, 2}, Timed: [2]int64{6, 2}, LastMS: 3000, Before: [][2]int64{{0, 0}, {2, 0}, {6, 2}}})
	wantSizes(t, k, next, []int64{5000}, Sizes{All: [2]int64{5, 0}, Timed: [2]int64{5, 0}, LastMS: 5000, Before: [][2]int64{{}}})
	for _, c := range []struct {
		from, to int64
		want     []Note
	}{{0, 10, []Note{{2, 1000}, {4, 2001}, {6, 3000}}}, {2, 3, []Note{{4, 2001}}}, {6, 10, nil}} {
		got, err := k.Notes(long, Stdout, c.from, c.to)
		if err != nil || !cmp.Equal(got, c.want) {
			t.Errorf("notes from %d to %d: %v, %v; want %v", c.from, c.to, got, err, c.want)
		}
	}
	if err := s.RemoveJob(1); err != nil {
		t.Fatal(err)
	}
	if files := notesFiles(t, dir); len(files) > 0 {
		t.Errorf("the removed job has left %v", files)
	}
}
