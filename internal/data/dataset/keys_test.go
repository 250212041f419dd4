// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"archive/tar"
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/internal/testing/benchtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// withKeys are the options of a job whose tasks write the table.
var withKeys = BuildOptions{HashValues: true, Keys: true}

func loadWithKeys(t *testing.T, content files, m *volleyv1.Map) loaded {
	t.Helper()
	return load(t, write(t, t.TempDir(), content), proto.CloneOf(m), withKeys)
}

func (l loaded) keys(t *testing.T) []uint64 {
	t.Helper()
	keys := l.read(t, KeysOf(l.data))
	if uint64(len(keys)) != l.Records() {
		t.Fatalf("%d keys for %d records", len(keys), l.Records())
	}
	return keys
}

func specOf(m *volleyv1.Map) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}, Results: &volleyv1.ResultTable{WrittenByTasks: true}}
}

func TestKeysDoNotDependOnFormatOrOtherColumns(t *testing.T) {
	t.Parallel()
	type integers struct {
		ID   int32  `parquet:"id"`
		Shop string `parquet:"shop,dict"`
	}
	type floats struct {
		Shop  string  `parquet:"shop"`
		ID    float64 `parquet:"id"`
		Price int     `parquet:"price"`
	}
	type inFolder struct {
		ID string `parquet:"id"`
	}
	// Tables keep their keys, so these must stay.
	const want = "[aca376f7b52b62d1 85d708535930f96]"
	for name, c := range map[string]struct {
		content files
		m       *volleyv1.Map
	}{
		"CSV":         {files{"a.csv": "id,shop,x\n7,a,1\n\"8\",a,2\n"}, &volleyv1.Map{Over: "a.csv"}},
		"typed CSV":   {files{"a.csv": "shop;id\na;7.0\na;8.00\n"}, &volleyv1.Map{Over: "a.csv", Typed: true}},
		"not read":    {files{"a.csv": "id,shop,x\n7,a,1\n8,a,2\n"}, &volleyv1.Map{Over: "a.csv", Columns: []string{"x"}}},
		"JSON":        {files{"a.jsonl": `{"id":7,"shop":"a"}` + "\n" + `{"shop":"\u0061","id":"8","more":[1]}`}, &volleyv1.Map{Over: "a.jsonl"}},
		"Parquet":     {files{"a.parquet": parquetOf(t, []integers{{7, "a"}, {8, "a"}})}, &volleyv1.Map{Over: "a.parquet"}},
		"floats":      {files{"a.parquet": parquetOf(t, []floats{{"a", 7, 1}, {"a", 8, 1}})}, &volleyv1.Map{Over: "a.parquet", Typed: true, Columns: []string{"price"}}},
		"partition":   {files{"t/shop=a/a.parquet": parquetOf(t, []inFolder{{"7"}, {"8"}})}, &volleyv1.Map{Over: "t", Columns: []string{"id"}}},
		"CSV folders": {files{"t/shop=a/a.csv": "id\n7\n", "t/shop=a/b.csv": "id\n8\n"}, &volleyv1.Map{Over: "t/*/*.csv", Typed: true, IndexColumn: "row"}},
	} {
		plain := loadWithKeys(t, c.content, c.m)
		for _, c.m.KeyColumns = range [][]string{{"id", "shop"}, {"shop", "id"}} {
			l := loadWithKeys(t, c.content, c.m)
			if got := fmt.Sprintf("%x", l.keys(t)); got != want || len(l.built.Warnings()) > 0 {
				t.Errorf("%s: keys %s, want %s; warnings %v", name, got, want, l.built.Warnings())
			}
			l.data.Keys = plain.data.GetKeys()
			if diff := cmp.Diff(plain.data, l.data, protocmp.Transform()); diff != "" {
				t.Errorf("%s: the key has changed the data set:\n%s", name, diff)
			}
		}
	}
}

func TestWhatChangesAKey(t *testing.T) {
	t.Parallel()
	shard := func(member string) string { return tarOf(t, tar.FormatGNU, member) }
	for name, c := range map[string]struct {
		before, after files
		m             *volleyv1.Map
		stays         bool
	}{
		"content of a file":   {files{"a.jpg": "1"}, files{"a.jpg": "22"}, &volleyv1.Map{Over: "*.jpg"}, true},
		"folder of a file":    {files{"x/a.jpg": "1"}, files{"y/a.jpg": "1"}, &volleyv1.Map{Over: "*/*.jpg"}, false},
		"folder, by stem":     {files{"x/a.jpg": "1"}, files{"y/a.png": "2"}, &volleyv1.Map{Over: "*/*", KeyColumns: []string{"stem"}}, true},
		"content of a sample": {files{"a.tar": shard("1.cls=1")}, files{"a.tar": shard("1.txt=2")}, &volleyv1.Map{Over: "*.tar", Typed: true}, true},
		"name of a sample":    {files{"a.tar": shard("1.cls=1")}, files{"a.tar": shard("2.cls=1")}, &volleyv1.Map{Over: "*.tar", Typed: true}, false},
		"shard of a sample":   {files{"a.tar": shard("1.cls=1")}, files{"b.tar": shard("1.cls=1")}, &volleyv1.Map{Over: "*.tar", Typed: true, Columns: []string{"cls"}}, false},
		"shard, by __key__":   {files{"a.tar": shard("1.cls=1")}, files{"b.tar": shard("1.cls=2")}, &volleyv1.Map{Over: "*.tar", Typed: true, KeyColumns: []string{"__key__"}}, true},
		"a cell":              {files{"a.csv": "n,x\n1,a\n"}, files{"a.csv": "n,x\n1,b\n"}, &volleyv1.Map{Over: "a.csv"}, false},
		"type of a column":    {files{"a.csv": "n,x\n1,a\n"}, files{"a.csv": "n,x\n0.5,b\n1,a\n"}, &volleyv1.Map{Over: "a.csv", Typed: true}, true},
		"position":            {files{"a.csv": "x\na\n"}, files{"a.csv": "x\nb\na\n"}, &volleyv1.Map{Over: "a.csv", IndexColumn: "row"}, true},
		"cell, by position":   {files{"a.csv": "x\na\n"}, files{"a.csv": "x\nb\n"}, &volleyv1.Map{Over: "a.csv", IndexColumn: "row", KeyColumns: []string{"row"}}, true},
		"leading zeros":       {files{"a.csv": "id\n7\n"}, files{"a.csv": "id\n007\n"}, &volleyv1.Map{Over: "a.csv", KeyColumns: []string{"id"}}, false},
		"swapped values":      {files{"a.csv": "a,b\n1,2\n"}, files{"a.csv": "a,b\n2,1\n"}, &volleyv1.Map{Over: "a.csv", KeyColumns: []string{"a", "b"}}, false},
		"cell, with null key": {files{"a.csv": "id,x\n,a\n"}, files{"a.csv": "id,x\n,b\n"}, &volleyv1.Map{Over: "a.csv", KeyColumns: []string{"id"}}, false},
	} {
		before := loadWithKeys(t, c.before, c.m).keys(t)
		after := loadWithKeys(t, c.after, c.m).keys(t)
		if stays := before[0] == after[len(after)-1]; stays != c.stays {
			t.Errorf("%s: the key stays: %t, want %t", name, stays, c.stays)
		}
	}
}

func TestEqualValuesAreOneKey(t *testing.T) {
	t.Parallel()
	keyOf := func(value string) uint64 {
		content := files{"a.jsonl": `{"x":1,"id":` + value + "}"}
		m := &volleyv1.Map{Over: "a.jsonl", Typed: true, Columns: []string{"x"}, KeyColumns: []string{"id"}}
		if cells, isCSV := strings.CutPrefix(value, "csv:"); isCSV {
			content = files{"a.csv": "x,id\n1," + strings.ReplaceAll(cells, "|", "\n2,") + "\n"}
			m.Over = "a.csv"
		}
		return loadWithKeys(t, content, m).keys(t)[0]
	}
	owners := map[uint64]string{}
	for _, equal := range [][]string{
		{"0.5", "0.50", "5e-1", `"0.5"`, "csv:0.5", "csv:0.50", "csv:.5|NA", "csv:5.000000000000000000e-01"},
		{`"0.50"`, "csv:0.50|0.5.1"},
		{"0.00001", "csv:1e-05"},
		{"7", "7.0", `"7"`, "csv: 7", "csv:7e0"},
		{`"007"`, "csv:007"},
		{"0", "-0.0", "csv:-0"},
		{"9007199254740992"},
		{"9007199254740993", "csv:9007199254740993"},
		{`"1234567890123456.7"`, `"1234567890123456.700"`},
		{`"1234567890123456.8"`},
		{`"Infinity"`, "csv:inf"},
		{"true", "csv:True", "csv:TRUE|false"},
		{`"True"`, "csv:True|story"},
		{`"NA"`, "csv:NA", "csv:NA|DE"},
		{`"2024-01-02T00:00:00"`, "csv:2024-01-02", "csv:2024-01-02 00:00:00.000"},
		{`"2024-01-02T03:04:05.500"`, "csv:2024-01-02 03:04:05.5"},
		{`"2024-01-02T03:04:05Z"`, "csv:2024-01-02 04:04:05+01:00", "csv:2024-01-02 03:04:05+00"},
		{`"2024-01-02T03:04:05"`},
	} {
		key := keyOf(equal[0])
		if other, isTaken := owners[key]; isTaken {
			t.Errorf("%s and %s are one key", other, equal[0])
		}
		owners[key] = equal[0]
		for _, value := range equal[1:] {
			if keyOf(value) != key {
				t.Errorf("%s and %s are two keys", equal[0], value)
			}
		}
	}
}

func TestKeysOfRowsAreStoredOnlyIfIdentitiesDiffer(t *testing.T) {
	t.Parallel()
	l := loadWithKeys(t, files{"a.csv": "path\na.jpg\nb.jpg\n"}, &volleyv1.Map{Over: "a.csv"})
	before := l.keys(t)
	if len(l.data.GetKeys()) > 0 {
		t.Error("the data set has keys beside equal identities")
	}
	for _, content := range []string{"old", "new"} {
		must(t, l.built.AddToIdentities(t.Context(), map[uint64][]byte{1: []byte(content)}))
	}
	if !slices.Equal(l.keys(t), before) || slices.Equal(l.read(t, l.data.GetIdentities()), before) {
		t.Error("a file behind a cell must change the identity, and leave the key")
	}
	isUploaded := slices.ContainsFunc(l.built.Blobs(), func(b Blob) bool { return bytes.Equal(b.Digest, l.data.GetKeys()[0].GetDigest()) })
	if !isUploaded {
		t.Error("the keys are not among the blobs")
	}
	if other := load(t, write(t, t.TempDir(), files{"a.jpg": ""}), &volleyv1.Map{Over: "*.jpg", Typed: true}, BuildOptions{}); len(other.data.GetKeys()) > 0 {
		t.Error("a job without such a table has keys")
	}
}

func TestBadKeys(t *testing.T) {
	t.Parallel()
	type row struct {
		ID *int `parquet:"id"`
	}
	content := files{
		"a.csv": "id,kind,x\n7,cat,1\n8,,2\n7,cat,3\n7,dog,4\n", "a.parquet": parquetOf(t, []row{{new(1)}, {nil}, {new(1)}}),
		"x/a.jpg": "", "y/a.jpg": "", "a.tar": tarOf(t, tar.FormatGNU, "1.cls=1"), "b.tar": tarOf(t, tar.FormatGNU, "1.cls=1"),
	}
	dir := write(t, t.TempDir(), content)
	for _, c := range []struct{ over, key, want string }{
		{"a.csv", "ID", `the data has no column "ID"; its columns are id, kind, x`},
		{"a.parquet", "id x", `the data has no column "x"; its columns are id`},
		{"*/*.jpg", "path", `the name of a file has no column "path"; its columns are file, stem`},
		{"*.tar", "cls", `the name of a sample has no column "cls"; its columns are __url__, __key__`},
		{"a.csv", "id", `records 0 and 2 (counted from 0) both have id="7"; repeated keys in all: 2`},
		{"a.csv", "x kind", `record 1 (counted from 0) has x="2", no kind; such records in all: 1`},
		{"a.parquet", "id", "records 0 and 2 (counted from 0) both have id=1; repeated keys in all: 1|record 1 (counted from 0) has no id"},
		{"*/*.jpg", "stem", `both have stem="a"`},
		{"*.tar", "__key__", `both have __key__="1"`},
	} {
		var got []string
		built, err := Build(t.Context(), dir, &volleyv1.Map{Over: c.over, Typed: true, KeyColumns: strings.Fields(c.key)}, withKeys)
		if err != nil {
			got = append(got, err.Error())
		} else {
			for _, w := range built.Warnings() {
				got = append(got, w.Text)
			}
		}
		must(t, built.Close())
		if !strings.Contains(strings.Join(got, "|"), c.want) {
			t.Errorf("%s by %s: got %q, want %s", c.over, c.key, got, c.want)
		}
	}
}

func TestKeysOfFilesEqualThoseOfBuild(t *testing.T) {
	t.Parallel()
	dir := write(t, t.TempDir(), files{"in/a.jpg": "1", "in/b.jpg": "22", "a.csv": "x\n1\n"})
	old := &volleyv1.Map{Over: "in/*.jpg", Typed: true}
	oldBlobs := load(t, dir, old, BuildOptions{HashValues: true}).built
	now := load(t, dir, &volleyv1.Map{Over: dir + "/in/*.jpg", Typed: true}, withKeys)
	pieces, blobs, err := KeysOfFiles(t.Context(), specOf(old), stored{oldBlobs})
	must(t, err)
	want, err := readBlob(t.Context(), now.built, now.data.GetKeys()[0].GetDigest(), "keys")
	must(t, err)
	if diff := cmp.Diff(now.data.GetKeys(), pieces, protocmp.Transform()); diff != "" || !bytes.Equal(blobs[string(pieces[0].GetDigest())], want) {
		t.Errorf("other pieces or blobs than those of Build:\n%s", diff)
	}
	rows := &volleyv1.Map{Over: "a.csv"}
	rowBlobs := load(t, dir, rows, withKeys).built
	if pieces, _, err := KeysOfFiles(t.Context(), specOf(rows), rowBlobs); pieces != nil || err != nil {
		t.Errorf("a table has the pieces %v, and the error %v", pieces, err)
	}

	wanted := sharding.NewBitmap(2)
	wanted.Add(sharding.Run{First: 1, Count: 1})
	later := specOf(&volleyv1.Map{Over: "in/*.jpg"})
	merged, _, err := AddRemovedFiles(t.Context(), oldBlobs, later, specOf(old), wanted)
	must(t, err)
	defer merged.Close()
	if got := (loaded{built: merged}).read(t, later.GetSpace().GetMap().GetData().GetKeys()); !slices.Equal(got, now.keys(t)[1:]) {
		t.Errorf("a removed file has the keys %x", got)
	}
}

func TestKeysOfUnchangedObjectsAreNotReadAgain(t *testing.T) {
	type row struct{ A, B int }
	objects := files{"/bucket/a.tar": tarOf(t, tar.FormatGNU, "1.cls=1", "2.cls=1"), "/bucket/a.parquet": parquetOf(t, []row{{1, 2}, {3, 4}})}
	var downloads atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			downloads.Add(1)
		}
		w.Header().Set("ETag", `"v1"`)
		http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader(objects[r.URL.Path]))
	}))
	defer server.Close()
	for name, value := range map[string]string{"ENDPOINT_URL_S3": server.URL, "REGION": "us-east-1", "ACCESS_KEY_ID": "test", "SECRET_ACCESS_KEY": "test"} {
		t.Setenv("AWS_"+name, value)
	}
	options := BuildOptions{CopyBytes: -1, CacheDir: t.TempDir(), Keys: true}
	seen := map[uint64]bool{}
	for _, c := range []struct{ name, key string }{{"a.tar", ""}, {"a.tar", "__key__"}, {"a.parquet", ""}, {"a.parquet", "A"}, {"a.parquet", "B"}} {
		readKeys := func() []uint64 {
			return load(t, options.CacheDir, &volleyv1.Map{Over: "s3://bucket/" + c.name, Typed: true, KeyColumns: strings.Fields(c.key)}, options).keys(t)
		}
		first := readKeys()
		downloads.Store(0)
		if cached := readKeys(); !slices.Equal(first, cached) || downloads.Load() > 0 || seen[first[0]] {
			t.Errorf("%v: keys %x, then %x after %d downloads", c, first, cached, downloads.Load())
		}
		seen[first[0]] = true
	}
}

func BenchmarkBuildKeys(b *testing.B) {
	type row struct {
		ID   int    `parquet:"id"`
		Text string `parquet:"text"`
	}
	rows := make([]row, benchtest.Size(1_000_000))
	content := files{}
	text := []byte("id,text\n")
	for i := range rows {
		rows[i] = row{i, fmt.Sprint("the text of record ", i)}
		text = fmt.Appendf(text, "%d,%s\n", i, rows[i].Text)
		if i%5 == 0 {
			content[fmt.Sprintf("in/%d/%d.jpg", i/5000, i)] = ""
		}
	}
	content["a.csv"] = string(text)
	content["a.parquet"] = parquetOf(b, rows)
	dir := write(b, b.TempDir(), content)
	for over, key := range map[string]string{"a.csv": "id", "a.parquet": "id", "in": "stem"} {
		for _, keys := range []string{"none", "default", key, "kept"} {
			b.Run(fmt.Sprintf("over=%s/keys=%s", over, keys), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					m := &volleyv1.Map{Over: over, Typed: true}
					if keys == key {
						m.KeyColumns = []string{key}
					}
					o := BuildOptions{Keys: keys != "none"}
					if keys == "kept" {
						o.Kept = &KeptColumns{Names: []string{key}}
					}
					built, err := Build(b.Context(), dir, m, o)
					must(b, err)
					must(b, built.Close())
				}
			})
		}
	}
}
