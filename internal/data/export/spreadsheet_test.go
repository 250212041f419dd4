// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/table"
)

func TestFormulasAreEscaped(t *testing.T) {
	t.Parallel()
	list := outputs(`{"=A1":"=SUM(1,2)","n":-1.5,"flag":"-x","who":"@name"}`)
	for _, tt := range []struct {
		format  Format
		raw     bool
		want    string
		escaped uint64
	}{
		{CSV, false, "'=A1,n,flag,who\n\"'=SUM(1,2)\",-1.5,-x,@name\n", 2},
		{TSV, false, "'=A1\tn\tflag\twho\n'=SUM(1,2)\t-1.5\t-x\t@name\n", 2},
		{CSV, true, "=A1,n,flag,who\n\"=SUM(1,2)\",-1.5,-x,@name\n", 0},
	} {
		var got strings.Builder
		info, err := Write(&got, tt.format, rowsOf(list), Options{DataOnly: true, Raw: tt.raw})
		if err != nil || got.String() != tt.want || info.Escaped != tt.escaped {
			t.Errorf("%s, raw %t: %q with %d escaped, %v", tt.format, tt.raw, &got, info.Escaped, err)
		}
	}
}

func TestWorkbookHasTypedCells(t *testing.T) {
	t.Parallel()
	list := tasks()[:1]
	list[0].Params, list[0].Output = `{"id":"007"}`, `{"n":5,"x":0.25,"ok":true,"f":"=1+1","big":9007199254740993,"l":[1],"o":{"t":" _x000D_\n"}}`
	file := write(t, XLSX, list, Options{})
	got, _, err := table.ReadSheet(table.Source{Data: bytes.NewReader(file), Size: int64(len(file))}, table.Options{})
	want := "\n" + `{"index":0,"id":"007","n":5,"x":0.25,"ok":true,"f":"=1+1","big":"9007199254740993","l":"[1]","o.t":" _x000D_\n","state":"SUCCEEDED","exitCode":0,` +
		`"attempts":1,"durationMs":1.5,"peakMemory":1048576,"startedAt":"2023-11-14T22:13:20.123","node":"n1","reason":null,"reusedFrom":null,"totalDurationMs":1.5}`
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	_, err = Write(io.Discard, XLSX, rowsOf(outputs(`{"text":"`+strings.Repeat("x", 32768)+`"}`)), Options{})
	if err == nil || !strings.Contains(err.Error(), `row 2, column "text"`) {
		t.Errorf("a text that no cell holds: %v", err)
	}
}

func TestNameOfFileGivesFormat(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]Format{
		"": Table, "r.txt": Table, "/dev/stdout": Table, "r.CSV": CSV, "r.tsv.gz": TSV, "r.ndjson.zst": JSONL, "r.json": JSON, "r.yml": YAML,
		"a.csv/r.parquet": Parquet, "r.xlsx": XLSX, "r.xls": "", "r.xlsm": "", "r.csv.bz2": "",
	} {
		if got, err := FormatOfFile(name); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: %q, %v", name, got, err)
		}
	}
	for _, name := range []string{"r.jsonl.gz", "r.jsonl.zst"} {
		file := write(t, JSONL, outputs(`{"a":1}`), Options{DataOnly: true, FileName: name})
		if got := recordsOf(t, name, file); file[0] == '{' || len(got) != 1 || got[0] != `{"a":1}` {
			t.Errorf("%s: %q has %q", name, file, got)
		}
	}
}
