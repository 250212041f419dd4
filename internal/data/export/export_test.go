// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"runtime"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func tasks() []*volleyv1.Child {
	zero, code := int32(0), int32(137)
	ok, failed := volleyv1.JobState_JOB_STATE_SUCCEEDED, volleyv1.JobState_JOB_STATE_FAILED
	return []*volleyv1.Child{
		{
			Index: 0, State: ok, Params: `{"lr":1e-05,"depth":4,"opt":"adam","node":"p"}`, Output: `{"val_loss":0.5,"metrics":{"acc":1,"all":[1,2]},"lr":7,"big":9007199254740993}`,
			Attempts: []*volleyv1.Attempt{{Attempt: 1, StartedAt: 1700000000123, DurationUs: 1500, ExitCode: &zero, Node: "n1", PeakMemoryBytes: 1 << 20}},
		},
		{
			Index: 1, State: failed, Params: `{"lr":1,"depth":8}`, StatusReason: "Essential container in task exited",
			Attempts: []*volleyv1.Attempt{{Attempt: 1, DurationUs: 500_000}, {Attempt: 2, StartedAt: 1700000001000, DurationUs: 2_000_000, ExitCode: &code, Node: "n2", Reason: "OutOfMemoryError: killed, \"hard\""}},
		},
		{Index: 2, State: ok, Params: `{"lr":0.1,"depth":2,"late":true}`, Output: `{"val_loss":1,"metrics":{"acc":0.25},"big":0.5}`, ReusedFrom: "1:7"},
		{Index: 3, State: failed, StatusReason: "Cancelled by user", Params: `{"lr":2,"depth":"auto"}`},
	}
}

func rowsOf(list []*volleyv1.Child) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		for _, c := range list {
			if !yield(c, nil) {
				return
			}
		}
	}
}

var header = []string{
	"index", "lr", "depth", "opt", "param.node", "late", "val_loss", "metrics.acc", "metrics.all", "output.lr", "big",
	"state", "exitCode", "attempts", "durationMs", "peakMemory", "startedAt", "node", "reason", "reusedFrom", "totalDurationMs",
}

func write(t *testing.T, f Format, list []*volleyv1.Child, o Options) []byte {
	t.Helper()
	var b bytes.Buffer
	info, err := Write(&b, f, rowsOf(list), o)
	if err != nil {
		t.Fatal(err)
	}
	if info.Rows != uint64(len(list)) {
		t.Errorf("%d rows, want %d", info.Rows, len(list))
	}
	return b.Bytes()
}

func TestCSV(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{0, 1} { // in memory, and through a file
		got, err := csv.NewReader(bytes.NewReader(write(t, CSV, tasks(), Options{spool: limit}))).ReadAll()
		if err != nil {
			t.Fatal(err)
		}
		want := [][]string{
			header,
			{"0", "1e-05", "4", "adam", "p", "", "0.5", "1", "[1,2]", "7", "9007199254740993", "SUCCEEDED", "0", "1", "1.5", "1048576", "2023-11-14T22:13:20.123Z", "n1", "", "", "1.5"},
			{"1", "1", "8", "", "", "", "", "", "", "", "", "FAILED", "137", "2", "2000", "", "2023-11-14T22:13:21.000Z", "n2", `OutOfMemoryError: killed, "hard"`, "", "2500"},
			{"2", "0.1", "2", "", "", "true", "1", "0.25", "", "", "0.5", "SUCCEEDED", "", "0", "", "", "", "", "", "1:7", ""},
			{"3", "2", "auto", "", "", "", "", "", "", "", "", "FAILED", "", "0", "", "", "", "", "Cancelled by user", "", ""},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("spool %d: %s", limit, diff)
		}
	}
}

// TestCSVQuotes compares cells with those of encoding/csv.
func TestCSVQuotes(t *testing.T) {
	t.Parallel()
	record := []string{"", "a b", "a,b", `a"b"`, "a\nb", "a\rb", " a", "\ta", "\u00a0a", "a ", `\.`, `\.a`, "l¬ì"}
	var got, want bytes.Buffer
	var cols []*column
	for _, name := range record {
		cols = append(cols, &column{name: name})
	}
	newCSV(&got, cols, ',', false)
	if err := csv.NewWriter(&want).WriteAll([][]string{record}); err != nil || got.String() != want.String() {
		t.Errorf("%q, want %q; error %v", &got, &want, err)
	}
}

// TestDamagedDocuments: what is not JSON is text, in the smallest part that can be told.
func TestDamagedDocuments(t *testing.T) {
	t.Parallel()
	for doc, want := range map[string]string{
		`{"a":-x,"b":1e999,"c":tru,"d":01.50}`: `"a":"-x","b":1e999,"c":"tru","d":1.5,`,
		`{"a":1 "b":2}`:                        `"output.":"{\"a\":1 \"b\":2}",`,
		`{"a":"1`:                              `"output.":"{\"a\":\"1",`,
	} {
		if got := string(write(t, JSONL, []*volleyv1.Child{{Output: doc}}, Options{})); !strings.HasPrefix(got, `{"index":0,`+want+`"state"`) {
			t.Errorf("%s gives %s, want %s", doc, got, want)
		}
	}
}

func TestJSONL(t *testing.T) {
	t.Parallel()
	lines := strings.Split(strings.TrimSuffix(string(write(t, JSONL, tasks(), Options{})), "\n"), "\n")
	if len(lines) != 4 {
		t.Fatalf("%d lines", len(lines))
	}
	want := `{"index":0,"lr":0.00001,"depth":4,"opt":"adam","param.node":"p","late":null,"val_loss":0.5,"metrics":{"acc":1,"all":[1,2]},"metrics.acc":1.0,"metrics.all":[1,2],"output.lr":7,"big":9007199254740993,"state":"SUCCEEDED","exitCode":0,"attempts":1,"durationMs":1.5,"peakMemory":1048576,"startedAt":"2023-11-14T22:13:20.123Z","node":"n1","reason":null,"reusedFrom":null,"totalDurationMs":1.5}`
	if diff := cmp.Diff(want, lines[0]); diff != "" {
		t.Error(diff)
	}
	for _, l := range lines {
		var m map[string]any
		if err := json.Unmarshal([]byte(l), &m); err != nil || len(m) != len(header)+1 {
			t.Errorf("%s: %d keys, %v", l, len(m), err)
		}
	}
}

// In JSON a value is what the task reported, whatever others in its column are.
func TestOwnTypes(t *testing.T) {
	t.Parallel()
	list := []*volleyv1.Child{
		{Output: `{"v":1,"n":[1,{"a":null}],"e":{}}`},
		{Output: `{"v":"1","n":[]}`},
		{Output: `{"v":true,"n":"[1]"}`},
		{Output: `{"v":2.0,"n":{"deep":1}}`},
		{Output: `{"v":123456789012345678901}`},
		{Output: `{"v":[1.50]}`},
	}
	var got []string
	for l := range strings.SplitSeq(string(write(t, JSONL, list, Options{})), "\n") {
		before, _, _ := strings.Cut(l, `,"state"`)
		got = append(got, before)
	}
	want := []string{
		`{"index":0,"v":1,"n":[1,{"a":null}],"e":{}`, `{"index":0,"v":"1","n":[],"e":null`,
		`{"index":0,"v":true,"n":"[1]","e":null`, `{"index":0,"v":2.0,"n":{"deep":1},"e":null`,
		`{"index":0,"v":123456789012345678901,"n":null,"e":null`, `{"index":0,"v":[1.50],"n":null,"e":null`, "",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	records, err := csv.NewReader(bytes.NewReader(write(t, CSV, list, Options{}))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	cells := [][]string{}
	for _, r := range records {
		cells = append(cells, r[1:5])
	}
	if diff := cmp.Diff([][]string{
		{"v", "n", "e", "n.deep"},
		{"1", `[1,{"a":null}]`, "{}", ""},
		{"1", "[]", "", ""},
		{"true", "[1]", "", ""},
		{"2", "", "", "1"},
		{"123456789012345678901", "", "", ""},
		{"[1.50]", "", "", ""},
	}, cells); diff != "" {
		t.Error(diff)
	}
}

// JSON and YAML are one array of what the lines are, but for the objects, which they spread.
func TestArrays(t *testing.T) {
	t.Parallel()
	for _, list := range [][]*volleyv1.Child{nil, tasks()[:1], tasks()} {
		want := []any{}
		for l := range strings.Lines(string(write(t, JSONL, list, Options{}))) {
			var v map[string]any
			if err := json.Unmarshal([]byte(l), &v); err != nil {
				t.Fatal(err)
			}
			delete(v, "metrics")
			want = append(want, v)
		}
		for f, b := range map[Format][]byte{JSON: write(t, JSON, list, Options{}), YAML: write(t, YAML, list, Options{})} {
			if f == YAML {
				var err error
				if b, err = yaml.YAMLToJSON(b); err != nil {
					t.Fatal(err)
				}
			}
			var got any
			if err := json.Unmarshal(b, &got); err != nil {
				t.Fatalf("%s: %v", f, err)
			}
			if diff := cmp.Diff(any(want), got); diff != "" {
				t.Errorf("%s of %d: %s", f, len(list), diff)
			}
		}
	}
}

func TestParquet(t *testing.T) {
	t.Parallel()
	list := tasks()
	list[0].Output = strings.Replace(list[0].Output, `"metrics":{"acc":1,"all":[1,2]}`, `"metrics.acc":1,"metrics.all":"[1,2]"`, 1)
	list[2].Output = strings.Replace(list[2].Output, `"metrics":{"acc":0.25}`, `"metrics.acc":0.25`, 1)
	b := write(t, Parquet, list, Options{spool: 1})
	f, err := parquet.OpenFile(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	var names, types []string
	for _, c := range f.Root().Columns() {
		names = append(names, c.Name())
		types = append(types, c.Type().String())
	}
	if diff := cmp.Diff(header, names); diff != "" {
		t.Fatal(diff)
	}
	i, d, s := "INT(64,true)", "DOUBLE", "STRING"
	wantTypes := []string{i, d, s, s, s, "BOOLEAN", d, d, s, i, s, s, i, i, d, i, "TIMESTAMP(isAdjustedToUTC=true,unit=MILLIS)", s, s, s, d}
	if diff := cmp.Diff(wantTypes, types); diff != "" {
		t.Error(diff)
	}
	var got [][]string
	r := parquet.NewReader(f)
	defer r.Close()
	buf := make([]parquet.Row, 3)
	for {
		n, err := r.ReadRows(buf)
		for _, row := range buf[:n] {
			var cells []string
			for _, v := range row {
				if v.IsNull() {
					cells = append(cells, "null")
				} else {
					cells = append(cells, v.String())
				}
			}
			got = append(got, cells)
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	const n = "null"
	want := [][]string{
		{"0", "1e-05", "4", "adam", "p", n, "0.5", "1", "[1,2]", "7", "9007199254740993", "SUCCEEDED", "0", "1", "1.5", "1048576", "1700000000123", "n1", n, n, "1.5"},
		{"1", "1", "8", n, n, n, n, n, n, n, n, "FAILED", "137", "2", "2000", n, "1700000001000", "n2", `OutOfMemoryError: killed, "hard"`, n, "2500"},
		{"2", "0.1", "2", n, n, "true", "1", "0.25", n, n, "0.5", "SUCCEEDED", n, "0", n, n, n, n, n, "1:7", n},
		{"3", "2", "auto", n, n, n, n, n, n, n, n, "FAILED", n, "0", n, n, n, n, "Cancelled by user", n, n},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestParquetHasCommonEncodings(t *testing.T) {
	t.Parallel()
	b := write(t, Parquet, tasks(), Options{})
	part, err := parquetpart.Open(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	if part.HasRareEncodings() {
		t.Error("the file has an encoding that some common reader refuses")
	}
}

// Column names come from users: they need not be Go identifiers, nor differ
// by more than case.
func TestParquetNames(t *testing.T) {
	t.Parallel()
	doc := `{"a b":1,"A b":2,"学":3,"a,b":4,"":5,"x.y":6,"x":{"y":7},"0":8}`
	b := write(t, Parquet, []*volleyv1.Child{{Params: doc, Output: doc}}, Options{})
	f, err := parquet.OpenFile(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	if n := len(f.Root().Columns()); n != 1+8+8+10 || f.NumRows() != 1 {
		t.Errorf("%d columns, %d rows", n, f.NumRows())
	}
}

func TestTable(t *testing.T) {
	t.Parallel()
	list := tasks()[:2]
	list[0].Attempts[0].StartedAt, list[1].Attempts[1].StartedAt = 0, 0 // local time zones differ
	list[0].Output = `{"val_loss":0.5}`
	want := "" +
		"index     lr  depth  opt   param.node  val_loss  state      exit  attempts  duration  all attempts  memory  node  reason\n" +
		"    0  1e-05      4  adam  p                0.5  SUCCEEDED     0         1     1.5ms         1.5ms   1 MiB  n1    -\n" +
		"    1      1      8  -     -                  -  FAILED      137         2        2s          2.5s       -  n2    OutOfMemoryError: killed, \"hard\"\n"
	if diff := cmp.Diff(want, string(write(t, Table, list, Options{}))); diff != "" {
		t.Error(diff)
	}
	list[0].Output = `{"val_loss":` + strings.Repeat("9", 400) + `}`
	if got := string(write(t, Table, list, Options{Width: 150})); !strings.Contains(got, "999…  SUCCEEDED") {
		t.Errorf("a long value hides what follows:\n%s", got)
	}
	empty := string(write(t, Table, nil, Options{}))
	if !strings.HasPrefix(empty, "index  state") || strings.Count(empty, "\n") != 1 {
		t.Errorf("no rows: %q", empty)
	}
}

func TestEmpty(t *testing.T) {
	t.Parallel()
	if got := string(write(t, CSV, nil, Options{})); got != "index,state,exitCode,attempts,durationMs,peakMemory,startedAt,node,reason,reusedFrom,totalDurationMs\n" {
		t.Errorf("CSV: %q", got)
	}
	if got := write(t, JSONL, nil, Options{}); len(got) != 0 {
		t.Errorf("JSONL: %q", got)
	}
	b := write(t, Parquet, nil, Options{})
	f, err := parquet.OpenFile(bytes.NewReader(b), int64(len(b)))
	if err != nil || f.NumRows() != 0 {
		t.Errorf("Parquet: %v", err)
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	gone := errors.New("gone")
	_, err := Write(io.Discard, CSV, func(yield func(*volleyv1.Child, error) bool) {
		_ = yield(tasks()[0], nil) && yield(nil, gone)
	}, Options{})
	if !errors.Is(err, gone) {
		t.Errorf("stream: %v", err)
	}
	for _, f := range []Format{Table, JSON, YAML, CSV, JSONL, Parquet, XLSX} {
		if _, err := Write(full{}, f, rowsOf(tasks()), Options{}); !errors.Is(err, errFull) {
			t.Errorf("%s on a full disk: %v", f, err)
		}
	}
	_, err = Write(io.Discard, CSV, rowsOf(outputs(counts(0, maxColumns+1))), Options{})
	if err == nil || !strings.Contains(err.Error(), "10000 different names") {
		t.Errorf("too many columns: %v", err)
	}
	if _, err := ParseFormat("xml"); err == nil {
		t.Error("xml is a format")
	}
}

var errFull = errors.New("no space left on device")

type full struct{}

func (full) Write([]byte) (int, error) { return 0, errFull }

// Memory does not grow with the rows.
func TestMemoryIsBounded(t *testing.T) {
	const n = 40_000
	gen := func(yield func(*volleyv1.Child, error) bool) {
		for i := range uint64(n) {
			c := &volleyv1.Child{Index: i, State: volleyv1.JobState_JOB_STATE_SUCCEEDED, Params: fmt.Sprintf(`{"path":"%0600d"}`, i)}
			if !yield(c, nil) {
				return
			}
		}
	}
	var peak uint64
	written, nextLook := 0, 0
	w := writerFunc(func(p []byte) (int, error) {
		written += len(p)
		if written < nextLook {
			return len(p), nil
		}
		nextLook = written + 1<<20
		runtime.GC() // on a busy machine, garbage would count too
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		peak = max(peak, m.HeapInuse)
		return len(p), nil
	})
	runtime.GC()
	var before runtime.MemStats
	runtime.ReadMemStats(&before)
	info, err := Write(w, CSV, gen, Options{spool: 1 << 20})
	if err != nil || info.Rows != n {
		t.Fatal(info, err)
	}
	// The rows are 24 MiB of text, and more as messages.
	if grown := int64(peak) - int64(before.HeapInuse); grown > 16<<20 {
		t.Errorf("the heap grew by %d MiB", grown>>20)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func FuzzFlatten(f *testing.F) {
	f.Add(`{"a":1,"b":{"c":[1,{"d":null}]}}`, `{"a":"x"}`)
	f.Add(`nope`, `[1e999]`)
	f.Add("{\"\xff\":\"\xff\"}", `{"index":1,"param.index":2}`)
	f.Fuzz(func(t *testing.T, params, output string) {
		list := []*volleyv1.Child{{Params: params, Output: output}, {Params: output, Output: params}}
		for _, c := range list {
			c.Params, c.Output = strings.ToValidUTF8(c.Params, "?"), strings.ToValidUTF8(c.Output, "?")
		}
		for _, format := range []Format{JSON, YAML, CSV, JSONL, Parquet} {
			var b bytes.Buffer
			if _, err := Write(&b, format, rowsOf(list), Options{}); err != nil {
				t.Fatalf("%s: %v", format, err)
			}
		}
	})
}

func TestReasonOfAnInterruptedTask(t *testing.T) {
	t.Parallel()
	c := &volleyv1.Child{State: volleyv1.JobState_JOB_STATE_FAILED, Attempts: []*volleyv1.Attempt{{Reason: why.Revoked, StatusReason: "Interrupted by user"}}}
	if got, want := failureReason(c), "Interrupted by user, while it ran"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestRepeatedFields: what every row repeats of its record appears once; what some row changes, in full.
func TestRepeatedFields(t *testing.T) {
	t.Parallel()
	const done = volleyv1.JobState_JOB_STATE_SUCCEEDED
	got := write(t, CSV, []*volleyv1.Child{
		{Index: 0, State: done, Params: `{"id":"7","x":"1.50","l":[1,2],"label":"cat"}`, Output: `{"id": 7, "x": 1.5, "l": [1, 2], "label": "cat", "p": {"a": 1}}`},
		{Index: 1, State: done, Params: `{"id":"8","x":"2","l":[],"label":"cat"}`, Output: `{"id": "8", "label": "dog"}`},
	}, Options{Rows: Records})
	want := "index,id,x,l,label,output.label,p.a,state,error\n0,7,1.50,\"[1,2]\",cat,cat,1,SUCCEEDED,\n1,8,2,[],cat,dog,,SUCCEEDED,\n"
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
