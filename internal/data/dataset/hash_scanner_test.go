// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"archive/tar"
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/testing/benchtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func parquetOf[Row any](t testing.TB, rows []Row, options ...parquet.WriterOption) string {
	t.Helper()
	var b bytes.Buffer
	must(t, parquet.Write(&b, rows, options...))
	return b.String()
}

// tarOf packs members that are written as NAME=CONTENT.
func tarOf(t testing.TB, format tar.Format, members ...string) string {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, m := range members {
		name, content, _ := strings.Cut(m, "=")
		must(t, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content)), Format: format}))
		_, err := w.Write([]byte(content))
		must(t, err)
	}
	must(t, w.Close())
	return b.String()
}

// recordsFile returns all records as a task gets them, or the error of the submit.
func recordsFile(t *testing.T, content files, m *volleyv1.Map) string {
	t.Helper()
	dir := write(t, t.TempDir(), content)
	built, err := Build(t.Context(), dir, m, BuildOptions{})
	if err != nil {
		return err.Error()
	}
	defer built.Close()
	set, err := Open(t.Context(), &volleyv1.JobSpec{SubmitDir: dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}, built)
	must(t, err)
	r := set.NewReader(t.Context())
	defer r.Close()
	var out strings.Builder
	must(t, r.WriteRecords(&out, []sharding.Run{{Count: set.Records()}}))
	for _, w := range built.Warnings() {
		out.WriteString(w.Text)
	}
	return strings.ReplaceAll(out.String(), dir+"/", "")
}

func TestHashesOfParquetDependOnValuesOnly(t *testing.T) {
	t.Parallel()
	type plain struct {
		Text  *string
		Lists [][]float32 `parquet:",list"`
		Flag  bool
	}
	type encoded struct {
		Flag  bool
		Lists [][]float32 `parquet:",list"`
		Text  *string     `parquet:",dict"`
	}
	var rows []plain
	var reversed []encoded
	for _, text := range []*string{nil, new(""), new("a")} {
		for _, lists := range [][][]float32{{}, {{}}, {{1, 2}}, {{1}, {2}}, {{2, 1}}, {make([]float32, 500)}} {
			rows = append(rows, plain{text, lists, false}, plain{text, lists, true})
			reversed = slices.Insert(reversed, 0, encoded{true, lists, text}, encoded{false, lists, text})
		}
	}
	want := identitiesOf(t, "a.parquet", parquetOf(t, rows), &volleyv1.Map{Typed: true})
	if n := len(slices.Compact(slices.Sorted(slices.Values(want)))); n != len(rows) {
		t.Errorf("%d different rows have %d identities", len(rows), n)
	}
	if got := fmt.Sprintf("%x", want[len(want)-1]); got != "1ab139331154a854" { // changing it reruns the records of all users
		t.Errorf("the last identity is %s", got)
	}
	got := identitiesOf(t, "b", parquetOf(t, reversed, parquet.MaxRowsPerRowGroup(7), parquet.PageBufferSize(64), parquet.Compression(&parquet.Snappy)), &volleyv1.Map{Typed: true})
	slices.Reverse(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestSamples(t *testing.T) {
	t.Parallel()
	long := "v1.0/" + strings.Repeat("é", 120)
	members := []string{"__meta__/a.txt=", "._a.JPG=x", "a.JPG=\xff", "._a.cls=x", "a.cls=7", "LICENSE=", "v1.0/=", long + ".seg.png="}
	all := `{"__key__":"a","__url__":"s.tar","jpg":"/w==","cls":"7","seg.png":null}` + "\n" +
		`{"__key__":"` + long + `","__url__":"s.tar","seg.png":"","jpg":null,"cls":null}` + "\n"
	whole := tarOf(t, tar.FormatGNU, members...)
	for name, c := range map[string]struct{ content, want string }{
		"GNU":             {whole, all},
		"PAX":             {tarOf(t, tar.FormatPAX, members...), all},
		"gzip":            {gzipped(whole), all},
		"cut in a header": {whole[:1700], "cut off"},
		"cut at a member": {whole[:2560], "cut off"},
		"cut gzip":        {gzipped(whole)[:100], "cut off"},
		"empty":           {"", "cut off"},
		"joined":          {whole + whole, "more data follow"},
		"text":            {strings.Repeat("text\n", 200), "not a tar file"},
		"xz":              {"\xfd7zXZ\x00", "compressed with xz"},
		"twice":           {tarOf(t, tar.FormatGNU, "a.jpg=", "a.JPG="), "two members"},
		"dots in keys":    {tarOf(t, tar.FormatGNU, "cat.1.jpg=", "cat.2.jpg="), "is read as an ending"},
		"unsorted":        {tarOf(t, tar.FormatGNU, "a.jpg=", "b.jpg=", "a.cls="), "are apart"},
	} {
		if got := recordsFile(t, files{"s.tar": c.content}, &volleyv1.Map{Over: "s.tar", Format: formatSamples}); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestSamplesInAnyOrderWithoutBulk(t *testing.T) {
	t.Parallel()
	var members []string
	for i := range 100 {
		members = append(members, fmt.Sprintf("é%d.jpg=image", i), fmt.Sprintf("é%d.cls=%d", i, i))
	}
	content := tarOf(t, tar.FormatPAX, members...)
	for _, content := range []string{content, gzipped(content)} {
		r := load(t, write(t, t.TempDir(), files{"s": content}), &volleyv1.Map{Over: "s", Format: formatSamples}, inPlace).NewReader(t.Context())
		r.SkipBulk()
		for _, i := range []uint64{70, 99, 32, 0, 33} {
			got, err := r.AppendJSON(nil, i)
			if string(got) != fmt.Sprintf(`{"__key__":"é%d","__url__":"s","cls":"%d"}`, i, i) || r.Describe(i) != fmt.Sprintf("s:é%d", i) {
				t.Errorf("sample %d is %s, %s: %v", i, r.Describe(i), got, err)
			}
		}
		must(t, r.Close())
	}
}

func TestUnchangedObjectsAreNotReadAgain(t *testing.T) {
	var version, downloads atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			downloads.Add(1)
		}
		w.Header().Set("ETag", fmt.Sprintf(`"v%d"`, version.Load()))
		http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader(tarOf(t, tar.FormatGNU, fmt.Sprint("a.cls=", version.Load()))))
	}))
	defer server.Close()
	for name, value := range map[string]string{"ENDPOINT_URL_S3": server.URL, "REGION": "us-east-1", "ACCESS_KEY_ID": "test", "SECRET_ACCESS_KEY": "test"} {
		t.Setenv("AWS_"+name, value)
	}
	cache := t.TempDir()
	identify := func(wantsDownload bool) uint64 {
		t.Helper()
		l := load(t, cache, &volleyv1.Map{Over: "s3://bucket/a.tar", Typed: true}, BuildOptions{CopyBytes: -1, CacheDir: cache})
		if n := downloads.Swap(0); n > 0 != wantsDownload {
			t.Errorf("%d downloads", n)
		}
		return l.read(t, l.data.GetIdentities())[0]
	}
	first, cached := identify(true), identify(false)
	entries, _ := filepath.Glob(cache + "/*")
	must(t, os.Truncate(entries[0], 20))
	afterDamage := identify(true)
	version.Add(1)
	if changed := identify(true); cached != first || afterDamage != first || changed == first {
		t.Errorf("identities: first %x, cached %x, after damage %x, changed %x", first, cached, afterDamage, changed)
	}
	must(t, os.Chtimes(entries[0], time.Time{}, time.Unix(1e9, 0)))
	scanCache(cache).trim(5000)
	identify(false)
	version.Store(0)
	identify(true)
}

func BenchmarkBuildParquet(b *testing.B) {
	type row struct {
		ID     int64
		Text   string
		Floats []float32
		Image  []byte
	}
	for name, c := range map[string]struct{ rows, floats, image int }{"short": {rows: 500_000}, "floats=768": {rows: 5000, floats: 768}, "image=100kB": {rows: 500, image: 100_000}} {
		b.Run(name, func(b *testing.B) {
			rows := make([]row, benchtest.Size(c.rows))
			for i := range rows {
				rows[i] = row{int64(i), fmt.Sprint("text number ", i), make([]float32, c.floats), make([]byte, c.image)}
			}
			content := parquetOf(b, rows)
			dir := write(b, b.TempDir(), files{"a.parquet": content})
			b.SetBytes(int64(len(content)))
			b.ReportAllocs()
			for b.Loop() {
				built, err := Build(b.Context(), dir, &volleyv1.Map{Over: "a.parquet", Typed: true, Serve: true}, inPlace)
				must(b, err)
				must(b, built.Close())
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(rows)), "ns/row")
		})
	}
}
