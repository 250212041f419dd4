// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func newReader(t *testing.T, l loaded) *Reader {
	t.Helper()
	r := l.NewReader(t.Context())
	t.Cleanup(func() { _ = r.Close() })
	return r
}

func TestReader(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		files  files
		format volleyv1.MapFormat
		// For each record its description, point and JSON; then the name and content of a file of all.
		want string
	}{
		{name: "d.txt", files: files{"d.txt": "a \"b\"\r\n\nc"}, want: `
d.txt:1 {"line":"a \"b\""} {"line":"a \"b\""}
d.txt:3 {"line":"c"} {"line":"c"}
records.txt
a "b"
c
`},
		{name: "*.csv*", format: csv, files: files{"a.csv": "first name,n\n\"x\ny\",007\n", "b.csv": "", "c.csv.gz": gzipped("first name;n\n\nu,v;2\"\n")}, want: `
a.csv:2 {"first name":"x\ny","n":"007"} {"first name":"x\ny","n":"007"}
c.csv.gz:3 {"first name":"u,v","n":"2\""} {"first name":"u,v","n":"2\""}
records.csv
first name,n
"x
y",007
"u,v","2"""
`},
		{name: "*.json*", format: jsonl, files: files{"a.jsonl": `{"id":1,"tags":["x"]}`, "b.json": "[\n{\"ok\": true, \"id\": null},\n{\"id\": 123456789012345678901234}]"}, want: `
a.jsonl:1 {"id":1,"tags":["x"]} {"id":1,"tags":["x"]}
b.json:2 {"ok":true} {"ok":true,"id":null}
b.json:3 {"id":"123456789012345678901234"} {"id":123456789012345678901234}
records.jsonl
{"id":1,"tags":["x"]}
{"ok":true,"id":null}
{"id":123456789012345678901234}
`},
		{name: "in/*.{jpg,png}", files: files{"in/b.x.jpg": "", "in/a.png": "", "in/.c.jpg": "", "in/d.txt": ""}, want: `
in/a.png {"path":"DIR/in/a.png","file":"in/a.png","stem":"a"} {"path":"DIR/in/a.png","file":"in/a.png","stem":"a"}
in/b.x.jpg {"path":"DIR/in/b.x.jpg","file":"in/b.x.jpg","stem":"b.x"} {"path":"DIR/in/b.x.jpg","file":"in/b.x.jpg","stem":"b.x"}
records.txt
DIR/in/a.png
DIR/in/b.x.jpg
`},
	} {
		dir := write(t, t.TempDir(), tt.files)
		for _, o := range []BuildOptions{{}, inPlace} {
			l := load(t, dir, &volleyv1.Map{Over: tt.name, Format: tt.format}, o)
			r, got := newReader(t, l), &strings.Builder{}
			for i := range l.Records() {
				point, err := r.Point(i)
				must(t, err)
				object, err := r.AppendJSON(nil, i)
				must(t, err)
				fmt.Fprintf(got, "\n%s %s %s", r.Describe(i), point.AppendWritten(nil), object)
			}
			fmt.Fprintf(got, "\n%s\n", l.RecordsName())
			must(t, r.WriteRecords(got, []sharding.Run{{Count: 1}, {First: 1, Count: l.Records() - 1}}))
			if diff := cmp.Diff(tt.want, strings.ReplaceAll(got.String(), dir, "DIR")); diff != "" {
				t.Errorf("%s, %+v (-want +got)\n%s", tt.name, o, diff)
			}
			if _, err := r.Point(l.Records()); err == nil {
				t.Errorf("%s: a record after the last one", tt.name)
			}
		}
	}
}

func TestReaderJumps(t *testing.T) {
	t.Parallel()
	const perFile = 200
	content := files{}
	for f, name := range []string{"0.csv", "1.csv.gz", "2.csv"} {
		text := "n,text\n"
		for i := range perFile {
			text += fmt.Sprintf("%d,\"two\nlines\"\n\n", f*perFile+i)
		}
		if content[name] = text; f == 1 {
			content[name] = gzipped(text)
		}
	}
	r := newReader(t, load(t, write(t, t.TempDir(), content), &volleyv1.Map{Over: "*", Format: csv}, inPlace))
	for _, record := range []uint64{599, 0, 0, 199, 200, 33, 32, 31, 64, 100, 96, 399, 250, 400, 432, 598, 1} {
		point, err := r.Point(record)
		must(t, err)
		n, _ := point.Get("n")
		_, line, _ := strings.Cut(r.Describe(record), ":")
		if n.String() != fmt.Sprint(record) || line != fmt.Sprint(2+record%perFile*3) {
			t.Errorf("record %d is %s in line %s", record, point, line)
		}
	}
}

func TestMarksAreBounded(t *testing.T) {
	t.Parallel()
	var l markList
	const records = 2 * maxMarks * markRecords
	for record := range uint64(records) {
		if l.due() {
			l.add(mark{record: record})
		}
		l.passed(1)
	}
	last := uint64(0)
	for _, m := range append(l.marks, mark{record: records}) {
		if gap := m.record - last; gap > 4*markRecords || len(l.marks) >= maxMarks {
			t.Fatalf("%d marks, with %d records before the one at %d", len(l.marks), gap, m.record)
		}
		last = m.record
	}
}

func TestManyFiles(t *testing.T) {
	t.Parallel()
	content := files{}
	for i := range 2*maxCopies + 1 {
		content[fmt.Sprintf("in/%d/%03d.txt", i/50, i)] = fmt.Sprintln(i)
	}
	dir := write(t, t.TempDir(), content)
	asFiles := load(t, dir, &volleyv1.Map{Over: "**/*.txt"}, BuildOptions{})
	asLines := load(t, dir, &volleyv1.Map{Over: "**/*.txt", Format: volleyv1.MapFormat_MAP_FORMAT_LINES}, BuildOptions{})
	if n := len(asLines.data.GetCopies()); n > maxCopies || asLines.data.GetSharedPath() != "" {
		t.Errorf("%d copies and the shared path %q", n, asLines.data.GetSharedPath())
	}
	must(t, os.RemoveAll(filepath.Join(dir, "in"))) // the copies are enough
	r := newReader(t, asLines)
	for i := range uint64(len(content)) {
		name := fmt.Sprintf("in/%d/%03d.txt", i/50, i)
		want := File{Name: name, Path: filepath.Join(dir, name), Size: int64(len(content[name]))}
		if got, _ := asFiles.File(i); got != want || !asFiles.HasFile(want.Path) || asFiles.HasFile(want.Path+"x") {
			t.Errorf("file %d is %+v, want %+v", i, got, want)
		}
		if got, err := r.AppendJSON(nil, i); string(got) != fmt.Sprintf(`{"line":"%d"}`, i) {
			t.Errorf("record %d is %s, %v", i, got, err)
		}
	}
}

func TestKeysThatAreData(t *testing.T) {
	t.Parallel()
	var text []byte
	for i := range 5000 {
		text = fmt.Appendf(text, "{\"id\":%d,\"key %[1]d\":true}\n", i)
	}
	l := load(t, write(t, t.TempDir(), files{"d.jsonl": string(text)}), &volleyv1.Map{Over: "d.jsonl"}, BuildOptions{})
	point, err := newReader(t, l).Point(4999)
	must(t, err)
	if v, _ := point.Get("key_4999"); !l.data.GetOpenColumns() || l.data.GetColumns() != nil || !v.Bool() {
		t.Errorf("open %v with %d columns, last record %s", l.data.GetOpenColumns(), len(l.data.GetColumns()), point)
	}
}

func TestChangedLater(t *testing.T) {
	t.Parallel()
	dir := write(t, t.TempDir(), files{"d.txt": strings.Repeat(strings.Repeat("x", 999)+"\n", 200), "in/a": "", "in/b": "", "in/c": ""})
	lines := load(t, dir, &volleyv1.Map{Over: "d.txt"}, inPlace)
	opened, images := newReader(t, lines), newReader(t, load(t, dir, &volleyv1.Map{Over: "in/*"}, BuildOptions{}))
	check := func(r *Reader, record uint64, want string) {
		t.Helper()
		if _, err := r.Point(record); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("record %d: %v, want %q", record, err, want)
		}
	}
	check(opened, 0, "")
	write(t, dir, files{"d.txt": "short\n", "in/a": "longer"})
	must(t, os.Remove(filepath.Join(dir, "in/b")))
	check(opened, 199, `"d.txt": the file has changed since it was listed for this job: size 6, was 200000`)
	check(newReader(t, lines), 0, "has changed")
	check(images, 0, `"in/a": the file has changed`)
	check(images, 1, `"in/b": cannot be read any more`)
	check(images, 2, "")
	must(t, os.RemoveAll(filepath.Join(dir, "in")))
	check(images, 2, "this node does not have the data")
	images.SkipFileChecks()
	check(images, 1, "")
	must(t, os.Remove(filepath.Join(dir, "d.txt")))
	check(newReader(t, lines), 0, "this node does not have the data")
}

// TestClaimsAreBounded: the blobs of a client cannot make their reader take more memory than its own do.
func TestClaimsAreBounded(t *testing.T) {
	t.Parallel()
	l := load(t, write(t, t.TempDir(), files{"a.txt": "a\n"}), &volleyv1.Map{Over: "a.txt"}, BuildOptions{})
	for _, excess := range []int{0, 1} {
		x := *l.index
		x.marks = make([]mark, maxMarks+excess)
		if _, err := parseIndex(bytes.Join(x.encode(), nil), 1); (err != nil) != (excess > 0) {
			t.Errorf("an index with %d marks: error %v", len(x.marks), err)
		}
		records := maxPieceRecords + excess
		digest, err := l.built.blobs.put(make([]byte, records*pieceEntry))
		must(t, err)
		if _, _, err := ReadPiece(t.Context(), l.built, &volleyv1.IdentityPiece{Digest: digest, Records: uint32(records)}); (err != nil) != (excess > 0) {
			t.Errorf("a piece of %d records: error %v", records, err)
		}
	}
}

// FuzzIndex: whatever parses can be used.
func FuzzIndex(f *testing.F) {
	dir := write(f, f.TempDir(), files{"a.csv": "x\n" + strings.Repeat("1\n", 70), "b.csv": "x\n2\n"})
	for _, m := range []*volleyv1.Map{{Over: "*"}, {Over: "*", Format: csv}} {
		b, err := readBlob(f.Context(), load(f, dir, m, BuildOptions{}).built, m.GetData().GetIndex(), "index")
		must(f, err)
		for n := range b {
			if _, err := parseIndex(b[:n], 2); err == nil {
				f.Errorf("%d of %d bytes are an index", n, len(b))
			}
		}
		f.Add(b)
	}
	f.Fuzz(func(_ *testing.T, b []byte) {
		x, err := parseIndex(b, 2)
		if err != nil {
			return
		}
		for i := range x.files.n {
			x.files.at(i)
		}
		if last := x.records() - 1; len(x.tables) > 0 {
			x.markBefore(x.fileOf(last), last)
		}
	})
}

func TestRecordsSuitStandardReaders(t *testing.T) {
	t.Parallel()
	for name, texts := range map[string][2]string{
		"d.tsv": {"id\tt\n1\t\"Open\n2\t12\"\n3\t\"A\" b\n4\t\"q\"\n", "id\tt\n1\t\"\"\"Open\"\n2\t12\"\n3\t\"A\" b\n4\t\"q\"\n"},
		"d.csv": {"note\nred, green\nblue\n\"a,b\"\n", "note\n\"red, green\"\nblue\n\"a,b\"\n"},
	} {
		l := load(t, write(t, t.TempDir(), files{name: texts[0]}), &volleyv1.Map{Over: name}, BuildOptions{})
		var got strings.Builder
		must(t, newReader(t, l).WriteRecords(&got, []sharding.Run{{Count: l.Records()}}))
		if got.String() != texts[1] {
			t.Errorf("%s: %q, want %q", name, got.String(), texts[1])
		}
	}
}

func TestHeadsAndPartitions(t *testing.T) {
	t.Parallel()
	partitions, named := BuildOptions{Partitions: true}, BuildOptions{Head: table.Head{Skip: 1, NoHeader: true, Names: []string{"a", "b"}}}
	for _, tt := range []struct {
		name   string
		files  files
		format volleyv1.MapFormat
		o      BuildOptions
		// The records as JSON, then a file of all; or a part of the error.
		want string
	}{
		{"no header", files{"a": "title\n1,2\n", "b": "title\n3,4\n"}, csv, named, `{"a":"1","b":"2"}{"a":"3","b":"4"}` + "1,2\n3,4\n"},
		{"the first file decides", files{"a": "title\na;x\n", "b": "title\nc;u,v\n"}, csv, named, `{"a":"a","b":"x"}{"a":"c","b":"u,v"}` + "a;x\nc;u,v\n"},
		{"a later file decides", files{"0": "", "a": "title\nc;u,v\n", "b": "title\na;x\n"}, csv, named, `{"a":"c","b":"u,v"}{"a":"a","b":"x"}` + "c;u,v\na;x\n"},
		{"no file decides", files{"a": "title\nc;u,v\n", "b": "title\na;x,y\n"}, csv, named, "a: the rows can be divided at ',' or at ';'"},
		{"two delimiters", files{"a": "title\n1,2\n", "b": "title\n3;4\n"}, csv, named, "b:2: 1 field, the table has 2"},
		{"other columns", files{"a": "1,2\n", "b": "3,4,5\n"}, csv, BuildOptions{Head: table.Head{NoHeader: true}}, "b:1: 3 columns, a has 2"},
		{"only a title", files{"a": "title\n"}, csv, named, "nothing follows the lines that `skip` leaves out"},
		{"files have no head", files{"a": "title\n"}, 0, named, "map.header: each file is a record"},
		{
			"CSV",
			files{"y=1/c=a%2Cb/f": "n\n5\n", "y=2/c=" + nullPartition + "/f": "n\n5\n"},
			csv, partitions,
			`{"n":"5","y":"1","c":"a,b"}{"n":"5","y":"2","c":""}` + "n,y,c\n5,1,\"a,b\"\n5,2,\n",
		},
		{
			"a column without a name",
			files{"y=1/f": "n,\n5,\n", "y=2/f": "n,\n5,x\n"},
			csv, partitions,
			`{"n":"5","y":"1"}{"n":"5","_2":"x","y":"2"}` + "n,_2,y\n5,,1\n5,x,2\n",
		},
		{
			"JSON",
			files{"y=1/m=01/f": "{ } ", "y=" + nullPartition + "/m=10/f": `{"n":5}`},
			jsonl, partitions,
			`{ "y":1,"m":"01"}{"n":5,"y":null,"m":10}` + `{ "y":1,"m":"01"}` + "\n" + `{"n":5,"y":null,"m":10}` + "\n",
		},
		{
			"one record has the key",
			files{"y=1/f": `{"v":"y"}`, "y=2/f": `{"y":7}`},
			jsonl, partitions,
			`{"v":"y","y":1}{"y":7}` + `{"v":"y","y":1}` + "\n" + `{"y":7}` + "\n",
		},
		{"the files have the column", files{"y=1/f": "y\n01\n"}, csv, partitions, `{"y":"01"}` + "y\n01\n"},
		{"a partition less", files{"a=1/f": "n\n5\n", "f": "n\n5\n"}, csv, partitions, `"f": it lacks the partition "a", which a=1/f has`},
		{"a partition more", files{"f": "n\n5\n", "y=1/f": "n\n5\n"}, csv, partitions, `it has the partition "y", and f has not`},
		{"a partition twice", files{"y=1/y=2/f": "n\n5\n"}, csv, partitions, `two of its directories have the partition "y"`},
		{"no text", files{"y=%FF/f": "n\n5\n"}, csv, partitions, "is not text in UTF-8"},
		{"no partition", files{"y=1": "n\n5\n"}, csv, partitions, "`partitions` needs 1 to 64 directories"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir, m := write(t, t.TempDir(), tt.files), &volleyv1.Map{Over: "**/*", Format: tt.format}
			if tt.want[0] != '{' {
				if _, err := Build(t.Context(), dir, m, tt.o); err == nil || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want %s", err, tt.want)
				}
				return
			}
			l := load(t, dir, m, tt.o)
			r, got := newReader(t, l), &strings.Builder{}
			for i := range l.Records() {
				object, err := r.AppendJSON(nil, i)
				must(t, err)
				point, err := r.Point(i)
				must(t, err)
				if y, ok := point.Get("y"); ok != (tt.o.Partitions && !strings.Contains(string(object), "null")) {
					t.Errorf("%s has the parameter y: %v, %v", object, y, ok)
				}
				got.Write(object)
			}
			must(t, r.WriteRecords(got, []sharding.Run{{Count: l.Records()}}))
			if diff := cmp.Diff(tt.want, got.String()); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
			if ids := l.read(t, l.data.GetIdentities()); len(ids) == 2 && ids[0] == ids[1] {
				t.Error("the records have one identity")
			}
		})
	}
}

func TestIdentityKnowsOfTheHeader(t *testing.T) {
	t.Parallel()
	identity := func(text string, head table.Head) uint64 {
		l := load(t, write(t, t.TempDir(), files{"d.csv": text}), &volleyv1.Map{Over: "d.csv"}, BuildOptions{Head: head})
		return l.read(t, l.data.GetIdentities())[0]
	}
	plain := identity("a,b\n1,2\n", table.Head{})
	if identity("title\na,b\n1,2\n", table.Head{Skip: 1}) != plain {
		t.Error("a title changes the records")
	}
	if identity("1,2\n", table.Head{NoHeader: true, Names: []string{"a", "b"}}) == plain {
		t.Error("a program that got no header would not run again with one")
	}
}

func TestEmptyParquetPart(t *testing.T) {
	t.Parallel()
	part, err := os.ReadFile("../table/testdata/types.parquet")
	must(t, err)
	m := &volleyv1.Map{Over: "*", Format: volleyv1.MapFormat_MAP_FORMAT_PARQUET}
	if l := load(t, write(t, t.TempDir(), files{"0": "", "1": string(part)}), m, BuildOptions{}); l.Records() != 3 {
		t.Errorf("%d records, want 3", l.Records())
	}
}
