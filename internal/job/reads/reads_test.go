// SPDX-License-Identifier: Apache-2.0

package reads

import (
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
