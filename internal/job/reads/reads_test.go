// SPDX-License-Identifier: Apache-2.0

package reads

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestMerge(t *testing.T) {
	t.Parallel()
	first := Merge(nil, &volleyv1.Reads{Paths: []*volleyv1.PathUse{{Path: "b", Uses: Read, Stamp: 7}, {Path: "a", Uses: Missed}, {Path: "a", Uses: Written}}})
	if len(first.Paths) != 2 || FindUse(first, "a").GetUses() != Missed|Written || Merge(first, first) != first {
		t.Errorf("merged: %v", first)
	}
	second := Merge(first, &volleyv1.Reads{Paths: []*volleyv1.PathUse{{Path: "b", Uses: Read, Stamp: 8}}})
	if FindUse(second, "b").GetStamp() != Varies || FindUse(first, "b").GetStamp() != 7 {
		t.Errorf("after another state of b: %v, and the earlier record is %v", second, first)
	}
	many := &volleyv1.Reads{}
	for i := range maxPaths {
		many.Paths = append(many.Paths, &volleyv1.PathUse{Path: strconv.Itoa(i), Uses: Read})
	}
	full := Merge(first, many)
	if len(full.Paths) != maxPaths || full.Gaps != Unknown().Gaps {
		t.Errorf("past the limit: %d paths, gaps %d", len(full.Paths), full.Gaps)
	}
}

func TestOnlyProgram(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"exec .venv/bin/python train.py \\\n --lr {lr} > log\n": "python",
		"python a.py && make": "",
		"python a.py data/*":  "",
		"python a.py $(ls)":   "",
	} {
		got := OnlyProgram(&volleyv1.JobSpec{Run: line})
		if got != want {
			t.Errorf("%q: %q, want %q", line, got, want)
		}
	}
}

func TestEntriesStampsAreMerged(t *testing.T) {
	t.Parallel()
	seen := func(stamp, entries uint64) *volleyv1.PathUse {
		return &volleyv1.PathUse{Path: "d", Uses: Listed, Stamp: stamp, EntriesStamp: entries}
	}
	for name, tt := range map[string]struct {
		a, b *volleyv1.PathUse
		want uint64
	}{
		"litter came between two tasks":        {seen(7, 70), seen(8, 70), 70},
		"data came between two tasks":          {seen(7, 70), seen(8, 80), Varies},
		"an older worker saw the same state":   {seen(7, 70), seen(7, 0), 70},
		"an older worker saw another state":    {seen(7, 70), seen(8, 0), Varies},
		"a use that says nothing of the state": {seen(Varies, 70), seen(0, 0), 70},
	} {
		for _, got := range []*volleyv1.PathUse{CombineUses(tt.a, tt.b), CombineUses(tt.b, tt.a)} {
			if got.GetEntriesStamp() != tt.want {
				t.Errorf("%s: %v, want the entries %d", name, got, tt.want)
			}
		}
	}
}

func TestEntryStamper(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var stamper EntryStamper
	for _, step := range []struct {
		name, text string
		counts     bool
	}{{".DS_Store", "1", false}, {"a.csv", "1", true}, {"a.csv~", "1", false}, {"a.csv", "22", true}, {".zarray", "", true}} {
		before := stamper.Stamp(dir)
		if err := os.WriteFile(filepath.Join(dir, step.name), []byte(step.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if after := stamper.Stamp(dir); before == 0 || (after != before) != step.counts {
			t.Errorf("%+v: the stamp was %x, and is %x", step, before, after)
		}
	}
	if stamp := stamper.Stamp(filepath.Join(dir, "a.csv")); stamp != 0 {
		t.Errorf("a file has the stamp %x", stamp)
	}
}
