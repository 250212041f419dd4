// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"
	"pgregory.net/rapid"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func outputs(documents ...string) (list []*volleyv1.Child) {
	for _, doc := range documents {
		list = append(list, &volleyv1.Child{Output: doc})
	}
	return list
}

// counts returns an object with n keys, numbered from first.
func counts(first, n int) string {
	var members []string
	for i := range n {
		members = append(members, fmt.Sprintf(`"w%d":1`, first+i))
	}
	return "{" + strings.Join(members, ",") + "}"
}

// recordsOf reads a file as a map does.
func recordsOf(t rapid.TB, name string, file []byte) (records []string) {
	t.Helper()
	r, err := table.Open(table.Source{Name: name, Data: bytes.NewReader(file), Size: int64(len(file))}, table.Options{})
	for err == nil {
		var record []byte
		if record, err = r.Next(); err == nil {
			records = append(records, string(record))
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Fatalf("%s: %v", name, err)
	}
	return records
}

func TestParquetKeepsListsAndObjects(t *testing.T) {
	t.Parallel()
	file := write(t, Parquet, outputs(
		`{"vector":[0.5, 0, -1.25],"spans":[{"at":[1,2],"tag":"a"},null,{"at":[]}],"eval":{"f1":0.5},"mixed":[1,"a"],"either":[1],"weight":"NaN","none":{}}`,
		`{"vector":[],"eval":{"f1":1,"n":2},"either":"a","weight":0.5}`,
	), Options{DataOnly: true})
	if diff := cmp.Diff([]string{
		`{"vector":[0.5,0.0,-1.25],"spans":[{"at":[1,2],"tag":"a"},null,{"at":[],"tag":null}],"eval":{"f1":0.5,"n":null},"mixed":[1,"a"],"either":[1],"weight":"NaN","none":{}}`,
		`{"vector":[],"spans":null,"eval":{"f1":1.0,"n":2},"mixed":null,"either":"a","weight":0.5,"none":null}`,
	}, recordsOf(t, "r.parquet", file)); diff != "" {
		t.Error(diff)
	}
	f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"vector.list.element", "eval.f1", "weight"} {
		if leaf, ok := f.Schema().Lookup(strings.Split(path, ".")...); !ok || leaf.Node.Type().Kind() != parquet.Double {
			t.Errorf("%s is no double in %s", path, f.Schema())
		}
	}
}

// Whatever rows hold, Parquet gives it back, but for the nulls that a struct has for absent keys.
func TestParquetRoundTrip(t *testing.T) {
	t.Parallel()
	var draw func(t *rapid.T, depth int) any
	draw = func(t *rapid.T, depth int) any {
		switch n := rapid.IntRange(0, 3).Draw(t, "length"); rapid.IntRange(0, 2*min(depth, 1)).Draw(t, "shape") {
		case 1:
			list := []any{}
			for range n {
				list = append(list, draw(t, depth-1))
			}
			return list
		case 2:
			object := map[string]any{}
			for range n {
				object[rapid.SampledFrom([]string{"a", "b", "a.b"}).Draw(t, "key")] = draw(t, depth-1)
			}
			return object
		}
		return rapid.SampledFrom([]any{nil, 1.0, 0.5, "", "é", true}).Draw(t, "scalar")
	}
	withoutNulls := cmp.Transformer("withoutNulls", func(m map[string]any) (members [][2]any) {
		for _, key := range []string{"v", "a", "b", "a.b"} {
			if m[key] != nil {
				members = append(members, [2]any{key, m[key]})
			}
		}
		return members
	})
	rapid.Check(t, func(t *rapid.T) {
		var want, got []any
		var documents []string
		for range rapid.IntRange(1, 3).Draw(t, "rows") {
			row := map[string]any{"v": []any{draw(t, 3)}}
			doc, _ := json.Marshal(row)
			want, documents = append(want, row), append(documents, string(doc))
		}
		var file bytes.Buffer
		if _, err := Write(&file, Parquet, rowsOf(outputs(documents...)), Options{DataOnly: true}); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal([]byte("["+strings.Join(recordsOf(t, "r.parquet", file.Bytes()), ",")+"]"), &got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, withoutNulls); diff != "" {
			t.Fatal(diff)
		}
	})
}

func TestDeepNesting(t *testing.T) {
	t.Parallel()
	for _, doc := range []string{
		strings.Repeat(`{"a":`, 2*maxDepth) + "1" + strings.Repeat("}", 2*maxDepth),
		`{"a":` + strings.Repeat("[", 2*maxDepth) + "1" + strings.Repeat("]", 2*maxDepth) + "}",
	} {
		for _, f := range []Format{Parquet, JSONL} {
			if got := recordsOf(t, "r."+string(f), write(t, f, outputs(doc), Options{DataOnly: true})); got[0] != doc {
				t.Errorf("%s: %s", f, got)
			}
		}
		if got := string(write(t, CSV, outputs(doc), Options{DataOnly: true})); !strings.Contains(got, "1") {
			t.Errorf("CSV: %s", got)
		}
	}
}

// Rows whose keys all differ take as much room as their values, within an object or beside the other keys.
func TestSizeGrowsWithTheValues(t *testing.T) {
	t.Parallel()
	for _, rows := range []int{100, maxColumns / 2} {
		for _, pattern := range []string{`{"id":%d,"counts":{%s}}`, `{"id":%d,%s}`, `{"id":%d,"in":[{%s}]}`} {
			var documents []string
			for i := range rows {
				documents = append(documents, fmt.Sprintf(pattern, i, strings.Trim(counts(3*i, 3), "{}")))
			}
			for _, f := range []Format{JSONL, JSON, CSV, Parquet} {
				file := write(t, f, outputs(documents...), Options{DataOnly: true})
				records := recordsOf(t, "r."+string(f), file)
				if last := records[len(records)-1]; len(file) > 200*rows || len(records) != rows || !strings.Contains(last, fmt.Sprint("w", 3*rows-1)) ||
					f == JSONL && last != documents[rows-1] {
					t.Errorf("%d of %s as %s: %d bytes, %d rows, the last %.200s", rows, pattern, f, len(file), len(records), last)
				}
			}
		}
	}
}

// Many keys that the rows share are columns, also if most tasks have failed and have none.
func TestManyCommonKeysAreColumns(t *testing.T) {
	t.Parallel()
	list := outputs(append(make([]string, 50), `{"by":`+counts(0, 100)+`,`+counts(0, 100)[1:])...)
	header, _, _ := strings.Cut(string(write(t, CSV, list, Options{DataOnly: true})), "\n")
	if strings.Count(header, ",") != 199 || !strings.Contains(header, "by.w99,w0") {
		t.Errorf("header %s", header)
	}
}

func TestNamesWithDotsLoseNoValue(t *testing.T) {
	t.Parallel()
	list := outputs(`{"eval":{"f1":0.71},"eval.f1":0.93}`)
	for f, want := range map[Format]string{CSV: "eval.f1,output.eval.f1\n0.71,0.93\n", JSONL: list[0].Output + "\n"} {
		if got := string(write(t, f, list, Options{DataOnly: true})); got != want {
			t.Errorf("%s: %q, want %q", f, got, want)
		}
	}
}
