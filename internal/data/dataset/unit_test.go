// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestRangesDoNotDependOnTheListing: the spans are cut anywhere, and come in any order.
func TestRangesDoNotDependOnTheListing(t *testing.T) {
	t.Parallel()
	var objects []remote.Object
	for n := range 500 {
		objects = append(objects, remote.Object{Key: fmt.Sprintf("%03d.jpg", n)})
	}
	cut := func(spans []remote.Span) (ranges []string) {
		c := newRangeCutter(20)
		for _, span := range spans {
			c.addSpan(span)
		}
		for _, files := range c.complete {
			ranges = append(ranges, fmt.Sprint(files))
		}
		if left := len(c.byStart) + len(c.byEnd); left > 0 {
			t.Errorf("%d fragments are left", left)
		}
		slices.Sort(ranges)
		return ranges
	}
	want := cut([]remote.Span{{Objects: objects}})
	if len(want) < 10 {
		t.Fatalf("only %d ranges", len(want))
	}
	for seed := range uint64(50) {
		chance := rand.New(rand.NewPCG(seed, 0))
		var spans []remote.Span
		after := ""
		for rest := objects; len(rest) > 0; {
			count := min(chance.IntN(30), len(rest))
			through := after + "!"
			if count > 0 {
				through = rest[count-1].Key
			}
			spans = append(spans, remote.Span{After: after, Through: through, Objects: rest[:count]})
			after = through
			rest = rest[count:]
		}
		spans = append(spans, remote.Span{After: after})
		chance.Shuffle(len(spans), func(a, b int) { spans[a], spans[b] = spans[b], spans[a] })
		if diff := cmp.Diff(want, cut(spans)); diff != "" {
			t.Fatalf("seed %d:\n%s", seed, diff)
		}
	}
}

func TestFirstRangeCanBeCutEarly(t *testing.T) {
	t.Parallel()
	c := newRangeCutter(1 << 60)
	c.addSpan(remote.Span{After: "c", Objects: []remote.Object{{Key: "d"}}})
	c.addSpan(remote.Span{Through: "a", Objects: []remote.Object{{Key: "a"}}})
	c.cutFirstRange()
	c.addSpan(remote.Span{After: "a", Through: "c", Objects: []remote.Object{{Key: "b"}}})
	if len(c.complete) != 2 || len(c.complete[0]) != 1 || len(c.complete[1]) != 2 {
		t.Errorf("got %v, want a, and then b and d", c.complete)
	}
}

func TestShardChoice(t *testing.T) {
	t.Parallel()
	shard := func(name, etag string) *volleyv1.Unit {
		return &volleyv1.Unit{Name: name, Etag: etag, Identities: []*volleyv1.IdentityPiece{{Digest: []byte(name + etag)}}}
	}
	samples := func(columns, key []string) *volleyv1.Map {
		return &volleyv1.Map{Format: formatSamples, Columns: columns, KeyColumns: key}
	}
	plain := samples(nil, nil)
	onlyPhotos := samples([]string{"jpg"}, nil)
	byKey := samples(nil, []string{"__key__"})
	rows := &volleyv1.Map{Format: formatParquet}
	rowsByKey := &volleyv1.Map{Format: formatParquet, KeyColumns: []string{"id"}}
	a := shard("a", "1")
	oldB := shard("b", "0")
	gone := shard("gone", "1")
	for name, c := range map[string]struct {
		now  *volleyv1.Map
		adds bool
		run  NotedRun
		want string // for the shards a, b and c: known, read by the submit, or by a task
	}{
		"an empty table":                 {plain, false, NotedRun{}, "ttt"},
		"one is changed, one new":        {plain, false, NotedRun{Map: plain, Units: []*volleyv1.Unit{a, oldB}}, "kst"},
		"one is gone":                    {plain, false, NotedRun{Map: plain, Units: []*volleyv1.Unit{a, gone}}, "ktt"},
		"its samples may have moved":     {onlyPhotos, false, NotedRun{Map: onlyPhotos, Units: []*volleyv1.Unit{a, gone}}, "kss"},
		"nothing can have moved":         {onlyPhotos, false, NotedRun{Map: onlyPhotos, Units: []*volleyv1.Unit{a}}, "ktt"},
		"another source is added":        {onlyPhotos, true, NotedRun{Map: onlyPhotos, Units: []*volleyv1.Unit{gone}}, "ttt"},
		"it may replace keys":            {byKey, true, NotedRun{Map: byKey, Units: []*volleyv1.Unit{gone}}, "sss"},
		"an exact plan":                  {plain, false, NotedRun{Map: plain}, "sss"},
		"rows are appended":              {rows, false, NotedRun{Map: rows, Units: []*volleyv1.Unit{a}}, "ktt"},
		"rows may have moved":            {rows, false, NotedRun{Map: rows, Units: []*volleyv1.Unit{a, gone}}, "kss"},
		"equal rows may be added again":  {rows, true, NotedRun{Map: rows, Units: []*volleyv1.Unit{gone}}, "sss"},
		"another format":                 {rows, true, NotedRun{Map: plain, Units: []*volleyv1.Unit{a}}, "ttt"},
		"it may have the same keys":      {rowsByKey, true, NotedRun{Map: &volleyv1.Map{Format: volleyv1.MapFormat_MAP_FORMAT_CSV}}, "sss"},
		"a trial":                        {plain, false, NotedRun{Map: plain, IsTrial: true}, "ttt"},
		"other columns":                  {onlyPhotos, false, NotedRun{Map: plain, Units: []*volleyv1.Unit{a}}, "ttt"},
		"other columns replace the rows": {onlyPhotos, true, NotedRun{Map: plain, Units: []*volleyv1.Unit{a}}, "stt"},
		"another key":                    {byKey, false, NotedRun{Map: plain, Units: []*volleyv1.Unit{a}}, "stt"},
		"its identities are lost":        {plain, false, NotedRun{Map: plain, Units: []*volleyv1.Unit{shard("c", "1")}}, "tts"},
		"it was damaged":                 {plain, false, NotedRun{Map: plain, Units: []*volleyv1.Unit{{Name: "a", Etag: "1", Error: "cut off"}}}, "ttt"},
	} {
		shards := []*volleyv1.Unit{a, shard("b", "1"), shard("c", "1")}
		choice := newShardChoice(unitSource{m: c.now}, c.adds, shards, TableNotes{Runs: []NotedRun{c.run}, Pieces: map[string]bool{"a1": true}})
		got := ""
		for _, u := range shards {
			switch {
			case choice.known[versionOf(u)] != nil:
				got += "k"
			case choice.mustCompare(u):
				got += "s"
			default:
				got += "t"
			}
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestRecordsOfGoneShardsAreSearchedOnce(t *testing.T) {
	t.Parallel()
	m := &volleyv1.Map{Format: formatParquet}
	kept := &volleyv1.Unit{Name: "kept"}
	added := &volleyv1.Unit{Name: "added"}
	for _, adds := range []bool{false, true} {
		runs := []NotedRun{{Map: m, Units: []*volleyv1.Unit{kept}, Adds: adds}, {Map: m, Units: []*volleyv1.Unit{kept, {Name: "gone"}}}}
		if got := newShardChoice(unitSource{m: m}, false, []*volleyv1.Unit{kept, added}, TableNotes{Runs: runs}).mustCompare(added); got != adds {
			t.Errorf("after a run with adds=%t, the submit reads a new shard: %t", adds, got)
		}
	}
}

func TestAllDamagedFilesAreNamed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, content := range map[string]string{"1.jsonl": "{}\n{\n", "2.jsonl": `{"a": 1}`, "3.jsonl": "{\"a\": 1}\nnothing\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, err := Build(t.Context(), dir, &volleyv1.Map{Over: "*.jsonl", Typed: true}, BuildOptions{})
	damage, ok := errors.AsType[*DamageError](err)
	if !ok || len(damage.Files) != 2 || damage.Files[1].Name != "3.jsonl" {
		t.Errorf("got %v, want 1.jsonl and 3.jsonl", err)
	}
}

func TestUnrelatedSources(t *testing.T) {
	t.Parallel()
	over := func(pattern string, edit func(*volleyv1.Map)) *volleyv1.Map {
		m := &volleyv1.Map{Over: "s3://photos/" + pattern, Format: formatSamples, Data: &volleyv1.DataSet{Units: new(volleyv1.UnitPlan)}}
		if edit != nil {
			edit(m)
		}
		return m
	}
	onlyPhotos := func(m *volleyv1.Map) { m.Columns = []string{"jpg"} }
	for name, c := range map[string]struct {
		now        *volleyv1.Map
		adds, want bool
	}{
		"another day":               {over("tuesday/*.tar", nil), false, true},
		"all days":                  {over("*/*.tar", nil), false, false},
		"a part of the day":         {over("monday/1*.tar", nil), false, false},
		"samples may have moved":    {over("tuesday/*.tar", onlyPhotos), false, false},
		"they are added":            {over("tuesday/*.tar", onlyPhotos), true, true},
		"a list":                    {over("tuesday/1.tar", func(m *volleyv1.Map) { m.OverList = "files.txt" }), true, false},
		"keys of its own":           {over("tuesday/*.tar", func(m *volleyv1.Map) { m.KeyColumns = []string{"__key__"} }), true, false},
		"rows of Parquet":           {over("tuesday/*", func(m *volleyv1.Map) { m.Format = formatParquet }), true, false},
		"a path has many spellings": {over("", func(m *volleyv1.Map) { m.Over = "./tuesday/*.tar" }), true, false},
		"an exact plan":             {over("tuesday/*.tar", func(m *volleyv1.Map) { m.Data = nil }), true, false},
	} {
		if got := AreUnrelated(c.now, over("monday/*.tar", nil), c.adds); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
