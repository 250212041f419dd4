// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/sharding"
)

func TestToManifest(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"a.csv": "first name,size\nAda,1\nBo,2\nCy,3\n", "a.tsv": "x\ty\n1\t2\n", "a.jsonl": "{\"x\": [1, 2]}\n{\"y\": 1.50}\n", "a.txt": "a\nb\n",
		"a.json": `[{"x": 1}]`, "bars.csv": "x|y\n1|2\n", "blank.csv": "x,y\n1,2\n,\n", "utf16.txt": "\xff\xfea\x00",
	})
	for _, c := range []struct {
		run, keys string
		// want is the run line, or with 0 tasks a part of the error.
		want  string
		tasks uint64
	}{
		{"echo {first name} {size} {{size_}}", "over: a.csv", "echo {first_name} {size} {{size_}}", 3},
		{"cat {records}", "over: a.csv, shard: {rows: 2}", "cat {records}", 2},
		{"echo {y}", "over: a.tsv", "echo {y}", 1},
		{"echo {x} {y}", "over: a.jsonl", "echo {x} {y}", 2},
		{"echo {line}", "over: a.txt", "echo {line}", 2},
		{"cat {path}", "over: 'a.t*'", "cat {path}", 2},
		{"echo {size_}", "over: a.csv, shard: {rows: 1}", "has no {size_}", 0},
		{"echo {line}", "over: a.txt, onError: skip", "onError", 0},
		{"echo {x}", "over: a.json", "JSON lists", 0},
		{"echo {x}", "over: bars.csv", "other records", 0},
		{"echo {x}", "over: blank.csv", "other records", 0},
		{"echo {line}", "over: utf16.txt", "that version", 0},
	} {
		l := loadIn(t, dir, "run: "+c.run+"\nmap: {"+c.keys+"}\n", Options{})
		before := proto.CloneOf(l.Spec)
		err := ToManifest(t.Context(), l)
		if c.tasks == 0 {
			if err == nil || !strings.Contains(err.Error(), c.want) || !proto.Equal(l.Spec, before) {
				t.Errorf("%s: error %v and spec %v, want %q and no change", c.keys, err, l.Spec, c.want)
			}
			continue
		}
		m := l.Spec.GetSpace().GetMap()
		if _, parseErr := sharding.ParseManifest(m.GetManifest()); err != nil || parseErr != nil || m.GetData() != nil ||
			l.Spec.GetRun() != c.want || l.Size != c.tasks || uint64(len(m.GetShardDigests())) != 8*c.tasks {
			t.Errorf("%s: %d tasks of %v, errors %v and %v; want %d of %q", c.keys, l.Size, l.Spec, err, parseErr, c.tasks, c.want)
		}
	}
}
