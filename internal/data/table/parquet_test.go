// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func testdata(t testing.TB, name string) string {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestParquetTypes(t *testing.T) {
	t.Parallel()
	got, err := readAll(t, source("known-by-content", testdata(t, "types.parquet")), Options{})
	want := []string{
		`{"u64":18446744073709551615,"f32":0.1,"f16":-1.5,"text":"é\"\n","bytes":"/wA=","decimal":-0.05,"date":"1969-12-31",` +
			`"time":"01:02:03.004","local":"1969-01-01T01:01:01.000005","utc":"1970-01-01T00:00:00.000000001Z",` +
			`"uuid":"00000000-0000-0000-0000-000000000005","json":{"a":1},"lists":[[1],[],null,[2,null]],` +
			`"struct":{"a":1,"b":[{"c":"x"},null]},"map":{"1":"a","2":null}}`,
		`{"u64":0,"f32":"NaN","f16":2.0,"text":"","bytes":"","decimal":"12345678901234567890.10","date":"2024-02-29",` +
			`"time":"00:00:00","local":"2024-01-01T00:00:00","utc":"2001-09-09T01:46:40Z",` +
			`"uuid":null,"json":2,"lists":[],"struct":{"a":null,"b":null},"map":{}}`,
		`{"u64":null,"f32":null,"f16":null,"text":null,"bytes":null,"decimal":null,"date":null,` +
			`"time":null,"local":null,"utc":null,"uuid":null,"json":null,"lists":null,"struct":null,"map":null}`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

// TestParquetPages has several row groups and pages, and runs of booleans, which
// parquet-go decoded wrongly before v0.32.1.
func TestParquetPages(t *testing.T) {
	t.Parallel()
	var want []string
	for i := range 300 {
		list := strings.TrimSuffix(strings.Repeat(fmt.Sprint(i, ","), i%3), ",")
		want = append(want, fmt.Sprintf(`{"i":%d,"b":%t,"l":[%s]}`, i, i%50 < 21, list))
	}
	got, err := readAll(t, source("d.parquet", testdata(t, "pages.parquet")), Options{})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

// TestParquetDamaged wants an error or valid records, and no panic.
func TestParquetDamaged(t *testing.T) {
	t.Parallel()
	data := testdata(t, "types.parquet")
	refused := 0
	for at := 0; at < len(data); at += 29 {
		if _, err := readAll(t, source("d.parquet", data[:at]+"\x07"+data[at+1:]), Options{}); err != nil {
			refused++
		}
	}
	if refused == 0 {
		t.Error("no damage was noticed")
	}
}

func TestParquetRangeIndex(t *testing.T) {
	t.Parallel()
	got, err := readAll(t, source("d.parquet", testdata(t, "pandas.parquet")), Options{})
	want := []string{`{"month":648,"took":3600000,"id":101}`, `{"month":649,"took":-1500,"id":103}`, `{"month":650,"took":null,"id":105}`}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

func TestParquetDurations(t *testing.T) {
	t.Parallel()
	got, err := readAll(t, source("d.parquet", testdata(t, "fastparquet.parquet")), Options{})
	if diff := cmp.Diff([]string{`{"took":"193:00:00","coarse":"00:00:00.694800"}`, `{"took":"-00:00:01.500","coarse":"-00:00:00.000002"}`}, got); diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	for file, want := range map[string][]string{
		"fastparquet.parquet": {`in "coarse" (timedelta64[s]) may arrive too short`},
		"pandas.parquet":      {`for "month" (period[M]):`},
	} {
		r, err := Open(source(file, testdata(t, file)), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Warnings(); !slices.EqualFunc(got, want, func(w *volleyv1.Finding, part string) bool { return strings.Contains(w.Text, part) }) {
			t.Errorf("%s: got %v, want %q", file, got, want)
		}
		_ = r.Close()
	}
}

func TestParquetIntervalsAndLongDecimals(t *testing.T) {
	t.Parallel()
	r, err := Open(source("d.parquet", testdata(t, "intervals.parquet")), Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`{"wait":"PT90.5S","share":0.500000000000000000}`, `{"wait":"P14M2D","share":"0.333333333333333333"}`, `{"wait":"PT0S","share":null}`} {
		if got, err := r.Next(); string(got) != want {
			t.Errorf("%s, %v; want %s", got, err, want)
		}
	}
	findingtest.WantKind(t, finding.CellMisread, r.Warnings()...)
	if w := r.Warnings(); len(w) != 1 || !strings.Contains(w[0].Text, `decimals in "share"`) {
		t.Errorf("warnings: %v", w)
	}
}

// TestParquetPagesWithoutValues takes the compressed nothing out of the pages that are all null, as Java's
// writer does.
func TestParquetPagesWithoutValues(t *testing.T) {
	t.Parallel()
	type row struct {
		Score *float64  `parquet:"score,optional"`
		List  []float64 `parquet:"list,list"`
	}
	var file bytes.Buffer
	w := parquet.NewGenericWriter[row](&file, parquet.Compression(emptyStaysEmpty{&parquet.Snappy}), parquet.DataPageVersion(2), parquet.PageBufferSize(1))
	var want []string
	for i := range 6 {
		page, record := row{}, `{"score":null,"list":[]}`
		if i%3 == 1 {
			page, record = row{new(0.5), []float64{1, 2}}, `{"score":0.5,"list":[1.0,2.0]}`
		}
		if _, err := w.Write([]row{page, page}); err != nil {
			t.Fatal(err)
		}
		want = append(want, record, record)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := parquet.Read[row](bytes.NewReader(file.Bytes()), int64(file.Len())); err == nil {
		t.Error("the library reads such pages now, so nullPages can go")
	}
	got, err := readAll(t, source("d.parquet", file.String()), Options{})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

type emptyStaysEmpty struct{ compress.Codec }

func (c emptyStaysEmpty) Encode(dst, src []byte) ([]byte, error) {
	if len(src) == 0 {
		return dst[:0], nil
	}
	return c.Codec.Encode(dst, src)
}

// TestHashesAgreeWithRows: in files that pyarrow wrote, rows have the same hash if and only if they have the same JSON.
func TestHashesAgreeWithRows(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"types.parquet", "pages.parquet", "pandas.parquet", "intervals.parquet"} {
		open := func(columns ...string) *Reader {
			r, err := Open(source(name, testdata(t, name)), Options{})
			if err != nil {
				t.Fatal(err)
			}
			r.SetView(View{Columns: columns})
			return r
		}
		for _, column := range open().Columns() {
			rows, hashOf, rowOf := open(column), map[string]uint64{}, map[uint64]string{}
			_, err := open(column).HashRecords(func(h HashedRecord) error {
				row, err := rows.Next()
				if hash, seen := hashOf[string(row)]; seen && hash != h.Hash || !seen && rowOf[h.Hash] != "" {
					t.Errorf("%s: %s has the hash of %q", name, row, rowOf[h.Hash])
				}
				hashOf[string(row)], rowOf[h.Hash] = h.Hash, string(row)
				return err
			})
			if err != nil || len(rowOf) == 0 {
				t.Errorf("%s, %s: %d hashes, %v", name, column, len(rowOf), err)
			}
		}
	}
}
