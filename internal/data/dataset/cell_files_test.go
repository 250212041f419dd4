// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/bundle"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func mapWithFiles(over string, columns ...string) *volleyv1.Map {
	return &volleyv1.Map{Over: over, FileColumns: columns}
}

func TestIdentitiesCoverTheFilesOfCells(t *testing.T) {
	t.Parallel()
	content := files{"t.csv": "image,mask\na,m\nb,\nc,m\nlate,\n", "a": "1", "b": "2", "c": "3", "m": "4"}
	for name, c := range map[string]struct {
		written           files
		byContent, byStat []int
	}{
		"touched":  {files{"a": "1"}, nil, []int{0}},
		"replaced": {files{"b": "5"}, []int{1}, []int{1}},
		"shared":   {files{"m": "5"}, []int{0, 2}, []int{0, 2}},
		"appeared": {files{"late": ""}, []int{3}, []int{3}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := write(t, t.TempDir(), content)
			before := load(t, dir, mapWithFiles("t.csv", "image", "mask"), BuildOptions{})
			must(t, os.Rename(dir, dir+"-moved"))
			dir = write(t, dir+"-moved", c.written)
			for file := range c.written {
				must(t, os.Chtimes(dir+"/"+file, time.Time{}, time.Unix(1, 0)))
			}
			after := load(t, dir, mapWithFiles("t.csv", "mask", "image"), BuildOptions{})
			findChanged := func(pieces func(*volleyv1.DataSet) []*volleyv1.IdentityPiece) (records []int) {
				for record, id := range after.read(t, pieces(after.data)) {
					if before.read(t, pieces(before.data))[record] != id {
						records = append(records, record)
					}
				}
				return records
			}
			got := [][]int{findChanged((*volleyv1.DataSet).GetIdentities), findChanged((*volleyv1.DataSet).GetStatIdentities)}
			if diff := cmp.Diff([][]int{c.byContent, c.byStat}, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestLargeFilesOfCellsAreNotRead(t *testing.T) {
	t.Parallel()
	dir := write(t, t.TempDir(), files{"t.csv": "image\na\na\nb\n", "a": "12345", "b": "12345"})
	for bytes, isRead := range map[int64]bool{9: false, 10: true} {
		m := mapWithFiles("t.csv", "image")
		m.Shard = &volleyv1.Shard{By: &volleyv1.Shard_Bytes{Bytes: 10}}
		data := load(t, dir, m, BuildOptions{HashBytes: bytes}).data
		if (len(data.GetIdentities()) > 0) != isRead || len(data.GetStatIdentities()) == 0 || data.GetTasks() != 2 {
			t.Errorf("with a limit of %d bytes: %v", bytes, data)
		}
	}
}

func TestTasksGetPathsInPlaceOfCells(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ text, column, want string }{
		"t.csv":   {"id;image\r\n1;a b\r\n2;\r\n3;https://example.com/c\r\n", "image", "id;image\n1;DIR/a b\n2;\n3;/copy/2\n"},
		"t.jsonl": {`{"image": "./a b", "n": 1.0}` + "\n" + `{"image":null}` + "\n{}\n", "image", `{"image":"DIR/a b","n":1.0}` + "\n" + `{"image":null}` + "\n{}\n"},
		"t.txt":   {"a b\nfile://DIR/a%20b\nHTTP://example.com/c\n", "line", "DIR/a b\nDIR/a b\n/copy/2\n"},
	} {
		dir := t.TempDir()
		write(t, dir, files{name: strings.ReplaceAll(c.text, "DIR", dir), "a b": "1"})
		r := load(t, dir, mapWithFiles(name, c.column), BuildOptions{}).NewReader(t.Context())
		r.SetLocalPath(func(number uint64) string { return fmt.Sprint("/copy/", number) })
		r.GiveCellPaths()
		var got strings.Builder
		must(t, r.WriteRecords(&got, []sharding.Run{{Count: 3}}))
		if diff := cmp.Diff(strings.ReplaceAll(c.want, "DIR", dir), got.String()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		written, err := r.WrittenPoint(0)
		must(t, err)
		if cell, _ := written.Get(c.column); strings.HasPrefix(cell.String(), dir) {
			t.Errorf("%s: the written cell is %s", name, cell)
		}
		must(t, r.Close())
	}
}

func TestFolderOfRelativeCells(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		present      []string
		folder, want string
	}{
		"the job's":             {[]string{"a", "b"}, "", "a b"},
		"the table's":           {[]string{"d/a", "d/b"}, "", "d/a d/b"},
		"one is missing":        {[]string{"d/b"}, "", `column "image": d/a: no such file d/b`},
		"both":                  {[]string{"a", "d/a", "d/b"}, "", "which has a, or at the table's, which has d/a"},
		"each has one":          {[]string{"a", "d/b"}, "", "which has a, or at the table's, which has d/b"},
		"stated":                {[]string{"a", "d/a", "e/a", "e/b"}, "e", "e/a e/b"},
		"stated, and no other":  {[]string{"a", "d/b"}, ".", `a column "image": b: no such file`},
		"stated, and not there": {nil, "e", "e, does not exist"},
	} {
		content := files{"d/t.csv": "image\na\nb\n"}
		for _, file := range c.present {
			content[file] = file
		}
		dir := write(t, t.TempDir(), content)
		m := mapWithFiles("d/t.csv", "image")
		m.FileFolders = []string{c.folder}
		if got := describeCellFiles(t, dir, m); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// describeCellFiles returns the error of Build, or for each record its files or its error.
func describeCellFiles(t *testing.T, dir string, m *volleyv1.Map) string {
	t.Helper()
	built, err := Build(t.Context(), dir, m, BuildOptions{})
	if err != nil {
		return err.Error()
	}
	defer built.Close()
	set, err := Open(t.Context(), &volleyv1.JobSpec{SubmitDir: dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}, built)
	must(t, err)
	var words []string
	for record := range set.Records() {
		if err := set.CheckCellFiles(record); err != nil {
			words = append(words, err.Error())
		}
		words = slices.AppendSeq(words, set.PathsInPlace(record))
	}
	return strings.ReplaceAll(strings.Join(words, " "), dir+"/", "")
}

func TestCellsThatNameNoFile(t *testing.T) {
	t.Parallel()
	for cell, want := range map[string]string{
		`"d"`:                                 "d: this is a folder",
		`"gs://b/a.jpg"`:                      "only paths, s3://, http:// and https:// are supported",
		`"file://other/a.jpg"`:                "not the URL of a local file",
		`"s3://b"`:                            "is not the name of a bucket",
		`"s3://bucket/folder/"`:               "this is a folder",
		`"` + strings.Repeat("a", 9000) + `"`: "may have 8 KiB",
		`["a"]`:                               `record 0 has ["a"] in the column "image": want one path or URL`,
		`7`:                                   "want one path or URL",
	} {
		dir := write(t, t.TempDir(), files{"d/t.jsonl": `{"image":` + cell + "}\n"})
		if got := describeCellFiles(t, dir, mapWithFiles("d/t.jsonl", "image")); !strings.Contains(got, want) {
			t.Errorf("%.40s: got %q, want %q", cell, got, want)
		}
	}
	dir := write(t, t.TempDir(), files{"t.csv": "id,Image\n1,a\n"})
	for over, want := range map[string]string{"t.csv": "their columns are id, Image", "*.csv": "each file is a record already"} {
		if got := describeCellFiles(t, dir, mapWithFiles(over, "image")); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", over, got, want)
		}
	}
}

func TestFileOfCellChangesAfterTheSubmit(t *testing.T) {
	t.Parallel()
	dir := write(t, t.TempDir(), files{"t.csv": "image\na\nb\n", "a": "1", "b": "2"})
	set := load(t, dir, mapWithFiles("t.csv", "image"), BuildOptions{})
	write(t, dir, files{"a": "longer"})
	if err := set.CheckCellFiles(0); !strings.Contains(fmt.Sprint(err), "has changed") || set.CheckCellFiles(1) != nil {
		t.Errorf("got %v, and want an error only for the first record", err)
	}
}

func TestNodeFetchesOnlyTheFilesOfItsCells(t *testing.T) {
	t.Parallel()
	for _, copyBytes := range []int64{0, -1} { // the table travels as a copy, or in the bundle
		dir := write(t, t.TempDir(), files{"t.csv": "image\nz\nlarge\ngone\n", "z": "one", "large": strings.Repeat("x", 100_000)})
		m := mapWithFiles("t.csv", "image")
		l := load(t, dir, m, BuildOptions{Send: true, CopyBytes: copyBytes})
		index, err := l.CutBundle(t.Context(), nil, bundle.Options{})
		must(t, err)
		m.Data.Bundle = index.Bundle()
		sent := &sentMap{Built: l.built, index: index, movedTo: dir + "-moved"}
		must(t, os.Rename(dir, sent.movedTo))
		set, err := Open(t.Context(), &volleyv1.JobSpec{SubmitDir: dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}, sent)
		must(t, err)
		set, err = set.OnThisNode(t.Context(), func(context.Context, *bundle.Index) (string, error) { return "", os.ErrInvalid })
		must(t, err)
		r := set.NewReader(t.Context())
		row, err := r.AppendJSON(nil, 0)
		must(t, err)
		must(t, r.Close())
		var got strings.Builder
		must(t, set.WriteCopy(t.Context(), 0, &got))
		if string(row)+got.String() != `{"image":"z"}one` || sent.fetchedBytes > 1000 || !set.NeedsFetching() {
			t.Errorf("got %s and %q with %d bytes fetched", row, got.String(), sent.fetchedBytes)
		}
	}
}

func TestKeysLeaveOutTheFilesOfCells(t *testing.T) {
	t.Parallel()
	for _, key := range [][]string{nil, {"id"}} {
		dir := write(t, t.TempDir(), files{"t.csv": "id,image\n1,a\n2,b\n", "a": "1"})
		readKeys := func(o BuildOptions, columns ...string) []uint64 {
			m := mapWithFiles("t.csv", columns...)
			m.KeyColumns = key
			l := load(t, dir, m, o)
			return l.read(t, KeysOf(l.data))
		}
		want := readKeys(BuildOptions{Keys: true})
		for _, o := range []BuildOptions{{Keys: true}, {Keys: true, HashFiles: -1}} {
			if got := readKeys(o, "image"); len(got) != 2 || !slices.Equal(got, want) {
				t.Errorf("key %v, %+v: got %x, want %x", key, o, got, want)
			}
			write(t, dir, files{"a": "other", "b": "new"})
		}
	}
}
