// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"archive/tar"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestOnlySelectedColumnsCount(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		content func(id, other string) string
		want    string
	}{
		"a.csv":   {func(id, other string) string { return "id;other;txt\n" + id + ";" + other + ";t\n" }, "txt;id\nt;a\n"},
		"a.jsonl": {func(id, other string) string { return `{"id": "` + id + `", "other": "` + other + `", "txt": [1]}` }, `{"id":"a","txt":[1]}` + "\n"},
		"a.tar": {func(id, other string) string {
			return tarOf(t, tar.FormatGNU, "k.id="+id, "k.other="+other, "k.txt=t")
		}, `{"__key__":"k","id":"a","txt":"t"}` + "\n"},
		"a.parquet": {func(id, other string) string {
			return parquetOf(t, []struct {
				ID    string `parquet:"id"`
				Other string `parquet:"other"`
				Text  string `parquet:"txt"`
			}{{id, other, "t"}})
		}, `{"id":"a","txt":"t"}` + "\n"},
	} {
		for _, typed := range []bool{false, true} {
			with := func(columns ...string) *volleyv1.Map {
				return &volleyv1.Map{Over: name, Format: formatOfEnding(name), Typed: typed, Columns: columns}
			}
			identity := func(id, other string) uint64 {
				return identitiesOf(t, name, c.content(id, other), with("txt", "id"))[0]
			}
			if first := identity("a", "x"); first != identity("a", "y") || first == identity("b", "x") {
				t.Errorf("%s, typed %t: the identity depends on other columns than the selected", name, typed)
			}
			if got := recordsFile(t, files{name: c.content("a", "x")}, with("txt", "id")); got != c.want {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
			if got := recordsFile(t, files{name: c.content("a", "x")}, with("ID")); !strings.Contains(got, "id, other, txt") {
				t.Errorf("%s: a wrong name gives %q", name, got)
			}
		}
	}
}

func TestAnotherTypeIsAnotherRecord(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ first, sameType, otherType string }{
		"a.csv":     {"n\n1\n", "n\n1\n-2\n", "n\n1\n007\n"},
		"a.json":    {`[{"n":[1]}]`, `[{"n":[1]},{"n":null}]`, `[{"n":[1]},{"n":[0.5]}]`},
		"a.parquet": {parquetOf(t, []struct{ N int32 }{{1}}), parquetOf(t, []struct{ N *int32 }{{new(int32(1))}, {}}), parquetOf(t, []struct{ N uint32 }{{1}})},
	} {
		identity := func(text string) uint64 { return identitiesOf(t, name, text, &volleyv1.Map{Typed: true})[0] }
		if first, same, other := identity(c.first), identity(c.sameType), identity(c.otherType); first != same || first == other {
			t.Errorf("%s: the first record is %x, with the same type %x, with another %x", name, first, same, other)
		}
	}
}

func TestDefaultShardsAreWholeBatches(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ records, batch, rows uint64 }{{200, 32, 32}, {100_000, 100, 1000}, {1e7, 50_000, 50_000}} {
		var b sharding.LayoutBuilder
		NewShardCutter(&volleyv1.Map{Serve: true, Batch: uint32(c.batch)}, c.records, &b).AddRun(sharding.Run{Count: c.records})
		if got := b.Layout().Positions(0, 1).Count; got != c.rows {
			t.Errorf("%+v: a shard has %d records", c, got)
		}
	}
}
