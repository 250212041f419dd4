// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"archive/tar"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRecordsHaveTheirPosition(t *testing.T) {
	t.Parallel()
	type row struct{ X int }
	content := files{
		"t/p=1/a.csv": "x;y\na;1\n", "t/p=2/a.csv": "x;y\nb;2\n", "a.jsonl": "{}\n{\"x\":1}\n", "a.txt": "a\nb\n", "a.jpg": "", "b.jpg": "",
		"a.parquet": parquetOf(t, []row{{5}, {6}}), "a.tar": tarOf(t, tar.FormatGNU, "1.cls=1", "2.txt=b"),
	}
	for _, c := range []struct {
		m             *volleyv1.Map
		file, lastEnd string
	}{
		{&volleyv1.Map{Over: "t/*/*.csv", Format: csv}, "x;y;row\na;1;0\nb;2;1\n", `{"x":"b","y":"2","row":1}`},
		{&volleyv1.Map{Over: "t/*/*.csv", Typed: true, Columns: []string{"p", "x"}}, "p;x;row\n1;a;0\n2;b;1\n", `{"x":"b","p":"2","row":1}`},
		{&volleyv1.Map{Over: "a.jsonl"}, "{\"row\":0}\n{\"x\":1,\"row\":1}\n", `{"x":1,"row":1}`},
		{&volleyv1.Map{Over: "a.parquet", Typed: true}, "{\"X\":5,\"row\":0}\n{\"X\":6,\"row\":1}\n", `{"X":6,"row":1}`},
		{&volleyv1.Map{Over: "a.tar", Typed: true, Columns: []string{"cls"}}, "{\"__key__\":\"1\",\"cls\":\"1\",\"row\":0}\n{\"__key__\":\"2\",\"row\":1,\"cls\":null}\n", `"row":1,"cls":null}`},
		{&volleyv1.Map{Over: "a.txt"}, "a\nb\n", `{"line":"b","row":1}`},
		{&volleyv1.Map{Over: "*.jpg"}, "a.jpg\nb.jpg\n", `"stem":"b","row":1}`},
	} {
		c.m.IndexColumn = "row"
		r := loadWithKeys(t, content, c.m).NewReader(t.Context())
		last, err := r.AppendJSON([]byte("{"), 1)
		must(t, err)
		point, err := r.Point(1)
		must(t, err)
		must(t, r.Close())
		if position, _ := point.Get("row"); position.String() != "1" || !strings.HasSuffix(string(last), c.lastEnd) {
			t.Errorf("%v: the parameter is %v, and the record %s", c.m, position, last)
		}
		if got := recordsFile(t, content, c.m); got != c.file {
			t.Errorf("%s: the file of records is %q, want %q", c.m.GetOver(), got, c.file)
		}
	}
}

func TestPositionIsPartOfTheIdentity(t *testing.T) {
	t.Parallel()
	before := identitiesOf(t, "a.csv", "x\na\nb\n", &volleyv1.Map{IndexColumn: "row"})
	after := identitiesOf(t, "a.csv", "x\na\nc\nb\n", &volleyv1.Map{IndexColumn: "row"})
	renamed := identitiesOf(t, "a.csv", "x\na\n", &volleyv1.Map{IndexColumn: "n"})
	if before[0] != after[0] || before[1] == after[2] || renamed[0] == before[0] {
		t.Errorf("identities %x, with a row more %x, under another name %x", before, after, renamed)
	}
}

func TestIndexColumnNeedsAFreeName(t *testing.T) {
	t.Parallel()
	for _, m := range []*volleyv1.Map{{Over: "a.csv", IndexColumn: "y", Columns: []string{"x"}}, {Over: "*.csv", IndexColumn: "stem"}} {
		if got := recordsFile(t, files{"a.csv": "x,y\n1,2\n"}, m); !strings.Contains(got, "already; choose another name") {
			t.Errorf("%s: got %s", m.GetIndexColumn(), got)
		}
	}
}
