// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/sharding"
)

// TestTable reads tables through a whole job and compares the points.
func TestTable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		file, text string
		want       []string
	}{
		"types": {
			"p.csv", "a,b,c,d\n1,1e-4,true,x y\n16,2.0,False,\"q \"\"r\"\"\"\n",
			[]string{`{"a":1,"b":1e-4,"c":true,"d":"x y"}`, `{"a":16,"b":2.0,"c":false,"d":"q \"r\""}`},
		},
		"labels": {
			"p.csv", "a;b;c;d;e\n007;1.10;12,50;+49;99999999999999999999\n8;1.9;13;1;2\n",
			[]string{`{"a":"007","b":"1.10","c":"12,50","d":"+49","e":"99999999999999999999"}`, `{"a":"8","b":"1.9","c":"13","d":"1","e":"2"}`},
		},
		"words and null": {"p.csv", "a,b,c\n5,1,Ann\nauto,NULL,Null\n", []string{`{"a":5,"b":1,"c":"Ann"}`, `{"a":"auto","c":"Null"}`}},
		"names": {
			"p.csv", ",a,unit price,index,size,名前,住所,\n0,1,2,3,4,5,6,7\n",
			[]string{`{"_1":0,"a":1,"unit price":2,"unit_price":2,"index":3,"index_":3,"size":4,"名前":5,"住所":6,"_8":7}`},
		},
		"json list": {
			"p.json", `[{"a": [1, "x"], "b": {"c": null}, "d": "007", "e": 9223372036854775808}]`,
			[]string{`{"a":[1,"x"],"b":{"c":null},"d":"007","e":9223372036854775808}`},
		},
		"absent":           {"p.csv", "a,b\n1,\n,2\n", []string{`{"a":1}`, `{"b":2}`}},
		"spaces":           {"p.csv", "a, b\n 1, text \n", []string{`{"a":1,"b":" text "}`}},
		"mark and crlf":    {"p.csv", "\uFEFFa,b\r\n1,x\r\n", []string{`{"a":1,"b":"x"}`}},
		"no final newline": {"p.csv", "a\n1\n2", []string{`{"a":1}`, `{"a":2}`}},
		"lines in a field": {"p.csv", "a,b\n1,\"x\ny\"\n", []string{`{"a":1,"b":"x\ny"}`}},
		"tabs":             {"p.tsv", "a\tb\n1\tx,y\n", []string{`{"a":1,"b":"x,y"}`}},
		"json": {
			"p.jsonl", "{\"a\": 1, \"b\": \"x\"}\n\n  {\"b\": null, \"c\": true, \"a\": -1.5e3}\r\n",
			[]string{`{"a":1,"b":"x"}`, `{"a":-1.5e3,"c":true}`},
		},
		"json numbers": {"p.ndjson", `{"a": 9223372036854775807, "b": 1.0}`, []string{`{"a":9223372036854775807,"b":1.0}`}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := tree(t, map[string]string{c.file: c.text, "job.yaml": "command: [prog, '{a}']\nsweep: {sampler: file, file: " + c.file + "}"})
			l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{})
			if err != nil {
				t.Fatal(err)
			}
			space, err := sharding.NewSpace(l.Spec.GetSpace().GetSweep())
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for i := range space.Len() {
				p, err := space.At(i)
				if err != nil {
					t.Fatal(err)
				}
				b, err := p.MarshalJSON()
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, string(b))
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

func TestTableRefuses(t *testing.T) {
	t.Parallel()
	columns := make([]string, sharding.MaxParams+1)
	for i := range columns {
		columns[i] = fmt.Sprintf("c%d", i)
	}
	for name, c := range map[string]struct{ file, text, want string }{
		"empty":       {"p.csv", "", "p.csv"},
		"many fields": {"p.csv", "a,b\n1,2\n\n3,4,5\n", "p.csv:4: "},
		"twice":       {"p.csv", "a,b, a\n1,2,3\n", `p.csv:1: columns 1 and 3 have the same name "a"`},
		"columns":     {"p.csv", strings.Join(columns, ",") + "\n", "more than 256 columns"},
		"json twice":  {"p.jsonl", `{"a": 1, "a": 2}`, `p.jsonl:1: `},
		"json zero":   {"p.jsonl", `{"a": "\u0000"}`, "p.jsonl:1: a: text contains a NUL byte"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := tree(t, map[string]string{c.file: c.text, "job.yaml": "command: [prog, '{a}']\nsweep: {sampler: file, file: " + c.file + "}"})
			ds := loadErrors(t, filepath.Join(dir, "job.yaml"), Options{}, c.want)
			if len(ds) != 1 || ds[0].Path != "sweep.file" {
				t.Errorf("%v, want one error of sweep.file", ds)
			}
		})
	}
}

func TestTableLimits(t *testing.T) {
	t.Parallel()
	text := "a\n" + strings.Repeat("1\n", MaxTableRows+1)
	_, _, err := readPointsFile(t.Context(), table.Source{Name: "t.csv", Data: strings.NewReader(text), Size: int64(len(text))}, table.Options{})
	if want := "t.csv:1000002: more than 1000000 rows"; err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
	if msg, bad := tooManyCells(1_000_000, 100); !bad || !strings.Contains(msg, "1000000 rows of 100 columns") {
		t.Errorf("10^8 cells: %q, %v", msg, bad)
	}
}

// commandsOf loads a sweep over the file p.csv and returns its first word after the program for each point.
func commandsOf(t *testing.T, text, word, keys string) []string {
	t.Helper()
	dir := tree(t, map[string]string{"p.csv": text, "job.yaml": "command: [prog, '" + word + "']\nsweep: {sampler: file, file: p.csv, " + keys + "}"})
	l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	space, err := sharding.NewSpace(l.Spec.GetSpace().GetSweep())
	if err != nil {
		t.Fatal(err)
	}
	template, err := sharding.ParseTemplate(l.Spec.GetCommand()[1])
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range space.Points(0) {
		b, err := template.AppendPoint(nil, p, nil)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(b))
	}
	return got
}

func TestTableCellsInCommands(t *testing.T) {
	t.Parallel()
	const rows = "id,size,on\n007,1e-4,True\n8,2.0,False\n0x10,3,true\n"
	for name, c := range map[string]struct {
		text, word, keys string
		want             []string
	}{
		"as written":         {rows, "{id} {size_} {on}", "", []string{"007 1e-4 True", "8 2.0 False", "0x10 3 true"}},
		"text as a number":   {rows, "{id}", "exclude: id > 7", []string{"007"}},
		"text as text":       {rows, "{id}", `exclude: 'id == "007" or id startsWith "0x"'`, []string{"8"}},
		"booleans":           {rows, "{id}", "exclude: on == true", []string{"8"}},
		"name of a built-in": {rows, "{id}", "exclude: size >= 2", []string{"007"}},
		"delimiter":          {"a,b|c\n1,2|3\n", "{a,b}", "delimiter: '|'", []string{"1,2"}},
		"encoding":           {"caf\xe9\n\x80\n", "{café}", "encoding: windows-1252", []string{"€"}},
		"titles":             {"Runs\n\na,b\n1,2\n", "{b}", "skip: 2", []string{"2"}},
		"no header":          {"1,2\n3,4\n", "{_2}", "header: false", []string{"2", "4"}},
		"names":              {"1,2\n3,4\n", "{a b} {c}", "header: [a b, c]", []string{"1 2", "3 4"}},
		"format":             {`{"a": [1, 2]}`, "{a}", "format: jsonl", []string{"[1,2]"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if diff := cmp.Diff(c.want, commandsOf(t, c.text, c.word, c.keys)); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

func TestPointsWithDecimalCommas(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"lr;batch\n1;32\n0,01;64\n0,1;8\n": `t.csv:3: lr: tasks get "0,01" as text, with its comma`,
		"lr\n0,01\n0,1\n":                  `t.csv:2: lr: tasks get "0,01" as text, with its comma`,
		"lr;batch\n0.01;64\n":              "",
		"layers;batch\n64,32,16;8\n":       "",
		"layers,batch\n\"64,32\",8\n":      "",
	} {
		_, warnings, err := readPointsFile(t.Context(), table.Source{Name: "t.csv", Data: strings.NewReader(text), Size: int64(len(text))}, table.Options{})
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if len(warnings) != min(1, len(want)) || (want != "" && !strings.Contains("t.csv:"+finding.Value(warnings[0], table.LineValue)+": "+finding.Sentence(warnings[0]), want)) {
			t.Errorf("%q: got %v, want %q", text, warnings, want)
		}
	}
}
