// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"archive/tar"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestKeptColumnsThatDoNotTellRecordsApart(t *testing.T) {
	t.Parallel()
	type image struct {
		Bytes []byte `parquet:"bytes"`
		Path  string `parquet:"path"`
	}
	type photo struct {
		Image image     `parquet:"image"`
		Kind  string    `parquet:"kind"`
		Shape []float32 `parquet:"shape,list"`
	}
	cats := []photo{{image{Bytes: []byte("a")}, "cat", []float32{1}}, {image{Bytes: []byte("b")}, "cat", []float32{2}}}
	dir := write(t, t.TempDir(), files{
		"a.csv":           "score,text,kind,n,photo_id\n0.1,a fox,cat,1,100001\n0.2,a hen,dog,1,100002\n0.3,a cow,cat,2,100003\n",
		"twice.csv":       "id,x\n1,a\n1,a\n2,a\n",
		"scores.jsonl":    `{"kind":"a","score":0.5}` + "\n" + `{"kind":"a","score":0.7}`,
		"cats.parquet":    parquetOf(t, cats),
		"t/p=1/a.parquet": parquetOf(t, cats[:1]), "t/p=2/a.parquet": parquetOf(t, cats[1:]),
		"x/a.jpg": "", "y/a.jpg": "", "x/b.jpg": "",
		"a.tar": tarOf(t, tar.FormatGNU, "1.cls=1", "2.cls=1"), "b.tar": tarOf(t, tar.FormatGNU, "1.cls=2"),
	})
	const byDefault = "default"
	for _, c := range []struct{ over, columns, keep, want string }{
		{"a.csv", "", byDefault, ""},
		{"a.csv", "", "text", ""},
		{"a.csv", "", "kind n", ""},
		{"a.csv", "", "kind row", ""},
		{"a.csv", "", "missing", ""},
		{"a.csv", "kind", byDefault, ""},
		{"a.csv", "", "kind", `[0 2] kind="cat" [photo_id]`},
		{"a.csv", "text", "", `[0 1]  [photo_id]`},
		{"twice.csv", "", "id", ""},
		{"twice.csv", "", "x", `[1 2] x="a" [id]`},
		{"scores.jsonl", "", "kind", `[0 1] kind="a" []`},
		{"cats.parquet", "", byDefault, ""},
		{"cats.parquet", "", "image", ""},
		{"cats.parquet", "", "", "[0 1]  []"},
		{"cats.parquet", "image kind", byDefault, `[0 1] kind="cat" []`},
		{"t", "", "p", ""},
		{"t", "", "kind", `[0 1] kind="cat" [p]`},
		{"*/*.jpg", "", byDefault, ""},
		{"x/*.jpg", "", "stem", ""},
		{"*/*.jpg", "", "stem", `[0 2] stem="a" [file]`},
		{"*.tar", "", byDefault, ""},
		{"a.tar", "", "cls", `[0 1] cls="1" [__key__]`},
		{"*.tar", "", "", `[0 1]  [__key__ __url__]`},
		{"*.tar", "cls", byDefault, `[0 2] __key__="1" [__url__]`},
	} {
		m := &volleyv1.Map{Over: c.over, Typed: true, Columns: strings.Fields(c.columns)}
		if strings.Contains(c.keep, "row") {
			m.IndexColumn = "row"
		}
		kept := &KeptColumns{Names: strings.Fields(c.keep)}
		if c.keep == byDefault {
			kept.Names = nil
		}
		got := ""
		if a := load(t, dir, m, BuildOptions{Kept: kept}).built.Ambiguity; a != nil {
			got = fmt.Sprintf("%v %s %v", a.Records, a.Values, a.Remedy)
		}
		if got != c.want || strings.Contains(m.GetData().GetSchema(), "isAmbiguous") != (got != "") {
			t.Errorf("%s with the columns %q and keep %q: got %s, want %s; schema %s", c.over, c.columns, c.keep, got, c.want, m.GetData().GetSchema())
		}
	}
}

func TestOnlyTheBeginningsOfCostlyFilesAreCompared(t *testing.T) {
	t.Parallel()
	const records = 1 << 22
	const size = 1 << 32
	all := []sharding.Run{{Count: maxComparedRecords}}
	for _, c := range []struct {
		format   table.Format
		isRemote bool
		want     []sharding.Run
	}{
		{table.Parquet, false, all},
		{table.WebDataset, false, []sharding.Run{{Count: 1 << 17}, {First: records, Count: 1 << 17}}},
		{table.Parquet, true, []sharding.Run{{Count: 1 << 14}, {First: records, Count: 1 << 14}}},
	} {
		x := &index{dialects: []table.Dialect{{Format: c.format}}, tables: []tableFile{{records: records}, {first: records, records: records}}}
		x.files.add(listedFile{size: size})
		x.files.add(listedFile{size: size})
		if diff := cmp.Diff(c.want, chooseComparedRuns(x, 2*size, c.isRemote)); diff != "" {
			t.Errorf("%v:\n%s", c.format, diff)
		}
	}
}
