// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/volley-batch/volley/internal/testing/benchtest"
)

func source(name, data string) Source {
	return Source{Name: name, Data: strings.NewReader(data), Size: int64(len(data))}
}

var twoNames = Options{Head: Head{NoHeader: true, Names: []string{"a", "b"}}}

// readAll returns the records as JSON. It also checks that a stored dialect finds
// each of them again from its mark, in the same line.
func readAll(t testing.TB, src Source, o Options) ([]string, error) {
	t.Helper()
	r, err := Open(src, o)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	var (
		records, objects []string
		marks            []uint64
		lines            []int64
	)
	for {
		marks = append(marks, r.Mark())
		record, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		records, lines = append(records, string(record)), append(lines, r.Line())
	}
	d, err := ParseDialect(r.Dialect().Append(nil))
	if err != nil {
		t.Fatal(err)
	}
	for _, record := range records {
		object, err := d.AppendJSON(nil, []byte(record))
		if err != nil || !json.Valid(object) || !utf8.Valid(object) || bytes.ContainsAny(object, "\r\n") {
			t.Fatalf("%q as JSON: %q, %v", record, object, err)
		}
		if fields, err := d.Fields(nil, []byte(record)); err != nil || d.Columns() != nil && len(fields) != len(d.Columns()) {
			t.Fatalf("%q has the fields %q, %v; columns %q", record, fields, err, d.Columns())
		}
		objects = append(objects, string(object))
	}
	again, err := Reopen(src, d)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	n := len(records)
	for step, i := range []int{0, n / 2, n - 1, 1, n, n / 3, n/3 + 2, 0} {
		if i < 0 || i > n {
			continue
		}
		if step > 0 {
			if err := again.Seek(marks[i]); err != nil {
				t.Fatal(err)
			}
		}
		record, err := again.Next()
		if i == n && !errors.Is(err, io.EOF) {
			t.Fatalf("after the last mark: %q, %v", record, err)
		}
		if i < n && (err != nil || string(record) != records[i] || again.Line() != lines[i]) {
			t.Fatalf("record %d again: %q in line %d, %v; want %q in line %d", i, record, again.Line(), err, records[i], lines[i])
		}
	}
	return objects, nil
}

func gz(text string) string {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	_, _ = io.WriteString(w, text)
	w.Close()
	return b.String()
}

func zst(text string) string {
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<16))
	return string(w.EncodeAll([]byte(text), nil))
}

func utf16LE(text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

// readCases have the records as JSON with ' for ", or the beginning of the error.
var readCases = []struct {
	name, file, data string
	o                Options
	want             string
}{
	{name: "empty", file: "d.csv"},
	{name: "header only", file: "d.csv", data: "a,b\n"},
	{name: "cells stay text", file: "d.csv", data: "id, v \n007, 1.10", want: `{'id':'007','v':' 1.10'}`},
	{name: "BOM and CRLF", file: "d.csv", data: utf8BOM + "\"a\",b\r\n\r\n1,2\r\n", want: `{'a':'1','b':'2'}`},
	{name: "CR CR LF of Python on Windows", file: "d.csv", data: "a,b\r\r\n1,2\r\r\n", want: `{'a':'1','b':'2'}`},
	{name: "CR", file: "d.csv", data: "a,\"b\nc\"\r1,\"x\ny\"\r3,4\r\n5,6\r", want: `{'a':'1','b\nc':'x\ny'} {'a':'3','b\nc':'4'} {'a':'5','b\nc':'6'}`},
	{name: "quotes", file: "d.csv", data: "a,b\n\"x,\"\"y\"\"\r\n\r\nz\",\"\"\n", want: `{'a':'x,\'y\'\r\n\r\nz','b':''}`},
	{name: "inch signs", file: "d.csv", data: "p,n\n5\" disc,3\n3\" disc,\"4\"\n", want: `{'p':'5\' disc','n':'3'} {'p':'3\' disc','n':'4'}`},
	{name: "open quote", file: "d.csv", data: "a,b\n1,2\n3,\"x\n4,y\n", want: "d.csv:3: a quoted field starts here and is never closed"},
	{name: "text after a quote", file: "d.csv", data: "a,b\n\"5\" disc,1\n", want: "d.csv:2: field 1 has text after its closing quote"},
	{name: "quote closed by another cell", file: "d.csv", data: "a,b\n\"x,1\n\"y\",2\n", want: "d.csv:2: a quoted field starts here, and has text after its closing quote in line 3"},
	{name: "rows of empty cells", file: "d.csv", data: ",\na,b\n1,\n,\n \n\"\",\"\"\n,2\n,\n,,\n", want: `{'a':'1','b':''} {'a':'','b':'2'}`},
	{name: "empty columns at the end", file: "d.csv", data: "a,b,,\n1,2,,\n3,4\n", want: `{'a':'1','b':'2'} {'a':'3','b':'4'}`},
	{name: "delimiter after each row", file: "d.csv", data: "a,b\n1,2,\n3,,\n", want: `{'a':'1','b':'2'} {'a':'3','b':''}`},
	{name: "a comma moves the cells", file: "d.csv", data: "a,b,c\nx,1,\nDoe, J,2,\n", want: "d.csv:3: 4 fields, the header has 3"},
	{name: "decimal commas without quotes", file: "d.csv", data: "a,b\nx,1,5\ny,2,5\n", want: "d.csv:2: 3 fields, the header has 2"},
	{name: "short row", file: "d.csv", data: "a,b\n\"1\n\",2\n3\n", want: "d.csv:4: 1 field, the header has 2"},
	{name: "index of pandas", file: "d.csv", data: ",a,\n0,x,y\n", want: `{'_1':'0','a':'x','_3':'y'}`},
	{name: "duplicate column", file: "d.csv", data: "id,x,id \n1,2,3\n", want: `d.csv:1: columns 1 and 3 have the same name "id"`},
	{name: "too many columns", file: "d.csv", data: "a" + strings.Repeat(",", MaxColumns), want: "d.csv:1: more than 4096 columns"},

	{name: "semicolons", file: "d.csv", data: "name;unit price\nA1;12,50\n", want: `{'name':'A1','unit price':'12,50'}`},
	{name: "comma in their header", file: "d.csv", data: "Artikel;Preis, EUR\nA1;12,50\n", want: `{'Artikel':'A1','Preis, EUR':'12,50'}`},
	{name: "semicolon in a header", file: "d.csv", data: "id,x;y\nA,1;2\n", want: `{'id':'A','x;y':'1;2'}`},
	{name: "quoted semicolons", file: "d.csv", data: "\"a,b\";\"c\"\n\"1\";\"2\"\n", want: `{'a,b':'1','c':'2'}`},
	{name: "tabs", file: "d.csv", data: "a,b\tc\n1,x\t2\n", want: `{'a,b':'1,x','c':'2'}`},
	{name: "pipes", file: "d.csv", data: "a|b\n1|x,y\n", want: `{'a':'1','b':'x,y'}`},
	{name: "sep line", file: "d.csv", data: "sep=;\r\na,b;c\r\nx,y;2\r\n", want: `{'a,b':'x,y','c':'2'}`},
	{name: "lines count the sep line", file: "d.csv", data: "\"sep=;\"\na;b\n1\n", want: "d.csv:3: 1 field"},
	{name: "given delimiter", file: "d.txt", data: "a:b\n1:2\n", o: Options{Delimiter: ":"}, want: `{'a':'1','b':'2'}`},
	{name: "bad delimiter", file: "d.csv", o: Options{Delimiter: "||"}, want: `d.csv: the delimiter "||" is not one ASCII character`},
	{name: "one column", file: "d.csv", data: "tags\na;b\nc;d\n\"\"\n \n\"e,f\"\n", want: `{'tags':'a;b'} {'tags':'c;d'} {'tags':''} {'tags':' '} {'tags':'e,f'}`},
	{name: "one column of decimal commas", file: "d.csv", data: "Preis\n12,50\n7,99\n", want: `{'Preis':'12,50'} {'Preis':'7,99'}`},
	{name: "one column with a comma", file: "d.csv", data: "q\nyes, sir\nno\nwhy\n", want: `{'q':'yes, sir'} {'q':'no'} {'q':'why'}`},
	{name: "title", file: "d.csv", data: "Report\na,b\nx,y\n", want: "d.csv:2: 2 fields, the header has 1"},
	{name: "title above semicolons", file: "d.csv", data: "Report\na;b\nx;1\n", want: "d.csv:2: 2 fields, the header has 1"},
	{name: "title in a sheet", file: "d.csv", data: "Report,,\na,b,c\n1,2,3\n", want: "d.csv:1: this line looks like a title"},
	{name: "header of two rows", file: "d.csv", data: "Who,,Values\nid,name,price\n1,x,2\n3,y,4\n", want: "d.csv:1: this line looks like a title"},
	{name: "the refusal names the key", file: "d.csv", data: "Report,,\na,b,c\n1,2,3\n", want: "d.csv:1: this line looks like a title above the table; write `skip: N`"},
	{name: "titles skipped", file: "d.csv", data: utf8BOM + "\"Sales, 5\" discs\n\nM\xe4rz\na;b\n1,5;2\n", o: Options{Head: Head{Skip: 3}}, want: `{'a':'1,5','b':'2'}`},
	{name: "skipped lines count in errors", file: "d.csv", data: "T\ra,b\r1,2\r3\r", o: Options{Head: Head{Skip: 1}}, want: "d.csv:4: 1 field, the header has 2"},
	{name: "skip in lines", file: "d.txt.gz", data: gz("url\na\nb\n"), o: Options{Head: Head{Skip: 1}}, want: `{'line':'a'} {'line':'b'}`},
	{name: "skip before a JSON list", file: "d.json", data: ")]}'\n[{\"a\":1}]", o: Options{Head: Head{Skip: 1}}, want: `{'a':1}`},
	{name: "skip beyond the end", file: "d.csv", data: "a\n1\n", o: Options{Head: Head{Skip: 3}}, want: "d.csv: `skip` is 3, and the file ends with line 2"},
	{name: "skip in an empty file", file: "d.csv", o: Options{Head: Head{Skip: 3, NoHeader: true}}},
	{name: "no header", file: "d.csv", data: utf8BOM + "\n1;1;\"x\ny\"\n2;;z\n", o: Options{Head: Head{NoHeader: true}}, want: `{'_1':'1','_2':'1','_3':'x\ny'} {'_1':'2','_2':'','_3':'z'}`},
	{name: "no header, one row", file: "d.tsv", data: utf16LE("\ufeffa\tb"), o: Options{Head: Head{NoHeader: true}}, want: `{'_1':'a','_2':'b'}`},
	{name: "no header, a longer row", file: "d.csv", data: "1,2\n3,4,5\n", o: Options{Head: Head{NoHeader: true}}, want: "d.csv:2: 3 fields, the table has 2"},
	{name: "no header in lines", file: "d.txt", data: "a,b\n", o: Options{Head: Head{NoHeader: true}}, want: "d.txt: `header` is for CSV and TSV, and the format is lines"},
	{name: "names", file: "d.csv", data: "1,2,\n3,4,\n", o: Options{Head: Head{NoHeader: true, Names: []string{"a", "b"}}}, want: `{'a':'1','b':'2'} {'a':'3','b':'4'}`},
	{name: "the names decide", file: "d.csv", data: "4,red;blue;x\n", o: twoNames, want: `{'a':'4','b':'red;blue;x'}`},
	{name: "a later row decides", file: "d.csv", data: "c;u,v\nd;w\n", o: twoNames, want: `{'a':'c','b':'u,v'} {'a':'d','b':'w'}`},
	{name: "quotes decide", file: "d.csv", data: "1,\"x;y\"\n", o: twoNames, want: `{'a':'1','b':'x;y'}`},
	{name: "a decimal comma decides", file: "d.csv", data: "x;1,5\n", o: twoNames, want: `{'a':'x','b':'1,5'}`},
	{name: "nothing decides", file: "d.csv", data: "c;u,v\n", o: twoNames, want: "d.csv: the rows can be divided at ',' or at ';'"},
	{name: "one name", file: "d.csv", data: "x, y\nz\n", o: Options{Head: Head{NoHeader: true, Names: []string{"a"}}}, want: `{'a':'x, y'} {'a':'z'}`},
	{name: "a space before a quote", file: "d.csv", data: "a,b,c\n1, \"a, b\", 2\n", want: "d.csv:2: 4 fields, the header has 3; remove the space before the quote"},
	{name: "too few names", file: "d.csv", data: "1,2,3\n", o: Options{Head: Head{NoHeader: true, Names: []string{"a", "b"}}}, want: "d.csv:1: 3 fields, the table has 2"},
	{name: "too many names", file: "d.csv", data: "1\n", o: Options{Head: Head{NoHeader: true, Names: []string{"a", "b"}}}, want: "d.csv:1: 1 field, the table has 2"},
	{name: "names in place of a header", file: "d.csv", data: "x,x\n1,2\n", o: Options{Head: Head{Skip: 1, NoHeader: true, Names: []string{"a", "b"}}}, want: `{'a':'1','b':'2'}`},
	{name: "write.table of R", file: "d.csv", data: "\"a\" \"b\"\n\"1\" 5 \"x y\"\n", want: `{'_1':'1','a':'5','b':'x y'}`},
	{name: "row names without quotes", file: "d.tsv", data: "a\tb\ng1\t1\t2\ng2\t3\t4\n", want: `{'_1':'g1','a':'1','b':'2'} {'_1':'g2','a':'3','b':'4'}`},

	{name: "quotes do not join rows", file: "d.tsv", data: "t\tl\n\"Hello\t0\nbye\"\t1\n", want: `{'t':'\'Hello','l':'0'} {'t':'bye\'','l':'1'}`},
	{name: "as CSV they do", file: "d.tsv", data: "t\tl\n\"Hello\t0\nbye\"\t1\n", o: Options{Format: CSV}, want: `{'t':'Hello\t0\nbye','l':'1'}`},
	{name: "and with a doubled quote", file: "d.tsv", data: "t\tl\n\"5\"\"\t0\nb\"\t1\n", want: `{'t':'5\'\t0\nb','l':'1'}`},
	{name: "quotes do not join cells", file: "d.tsv", data: "t\tl\n\"a\tb\"\n\"No\" he said\t\"\n", want: `{'t':'\'a','l':'b\''} {'t':'\'No\' he said','l':'\''}`},
	{name: "quoted cells of TSV", file: "D.TSV", data: "a\tb\n1\t\"x\ny\"\n\"p\tq\"\t\"5\"\" disc\"\n", want: `{'a':'1','b':'x\ny'} {'a':'p\tq','b':'5\' disc'}`},

	{name: "lines", file: "d.txt", data: "a,b\r\n\n \n\"x\ry", want: `{'line':'a,b'} {'line':' '} {'line':'\'x\ry'}`},
	{name: "lines with CR", file: "d", data: "a\rb\r", want: `{'line':'a'} {'line':'b'}`},
	{name: "JSON lines", file: "d.ndjson", data: "{\"a\": [1, 2]}\r\n \t\n{}", want: `{'a': [1, 2]} {}`},
	{name: "NaN of Python", file: "d.jsonl", data: `{"a": NaN, "b": [-Infinity, -1], "NaN": "Infinity"}`, want: `{'a':'NaN','b':['-Infinity',-1],'NaN':'Infinity'}`},
	{name: "bad JSON", file: "d.jsonl", data: "{}\n{\"é\": 01}\n", want: "d.jsonl:2: invalid JSON in column 8: unexpected '1'"},
	{name: "no object", file: "d.jsonl", data: "{}\n[1]\n", want: "d.jsonl:2: not a JSON object"},
	{name: "duplicate key", file: "d.jsonl", data: "{\"a\":1}\n{\"a\":1,\"\\u0061\":2}", want: `d.jsonl:2: duplicate key "a"`},
	{name: "lines in .json", file: "d.json", data: "{\"a\":1}\n{\"a\":2}\n", want: `{'a':1} {'a':2}`},
	{name: "list", file: "d.json", data: utf8BOM + "\n[\n {\n  \"a\": \"x y\"\n },\n {\"a\": [1, {}]}\n]\n", want: `{'a':'x y'} {'a':[1,{}]}`},
	{name: "empty list", file: "d.json", data: " [ ] "},
	{name: "list cut off", file: "d.json", data: "[{},\n{}", want: "d.json:2: invalid JSON: the list is never closed"},
	{name: "element cut off", file: "d.json", data: "[{},\n{\n\"a\": tr", want: "d.json:3: invalid JSON: the object is not closed"},
	{name: "two lists", file: "d.json", data: "[{}]\n[{}]", want: "d.json:2: text after the end"},
	{name: "list of numbers", file: "d.json", data: "[\n1]", want: "d.json:2: an element of the list is not a JSON object"},
	{name: "columns of pandas", file: "d.json", data: `{"a":{"0":1,"1":2},"b":{"0":3,"1":4}}`, want: "d.json:1: this is one object with a table's columns"},

	{name: "not UTF-8", file: "d.csv", data: "n\nAnn\n\"x\nM\xfcller\"\n", want: "d.csv:4: the text is not UTF-8 (byte 0xFC); name its encoding: for Excel in Western Europe and America write `encoding: windows-1252`"},
	{name: "windows-1252", file: "d.csv", data: "n\nM\xfcller\n\x80\n", o: Options{Encoding: "cp1252"}, want: `{'n':'Müller'} {'n':'€'}`},
	{name: "Shift JIS", file: "d.csv", data: "\x96\xbc\x91\x4f\n\x95\x5c\n", o: Options{Encoding: "Shift_JIS"}, want: `{'名前':'表'}`},
	{name: "not Shift JIS", file: "d.csv", data: "n\n\xfc\n", o: Options{Encoding: "sjis"}, want: "d.csv:2: the text is not sjis"},
	{name: "UTF-8 after all", file: "d.csv", data: "n\nMüller\n", o: Options{Encoding: "latin-1"}, want: "d.csv: the text is UTF-8"},
	{name: "unknown encoding", file: "d.csv", o: Options{Encoding: "ansi"}, want: `d.csv: unknown encoding "ansi"`},
	{name: "UTF-16", file: "d.csv", data: utf16LE("\ufeffa\tb\r\n😀\t\ufffd\r\n"), want: "{'a':'😀','b':'\ufffd'}"},
	{name: "UTF-16 big-endian", file: "d.txt", data: "\xfe\xff\x00a", want: `{'line':'a'}`},
	{name: "UTF-16 cut off", file: "d.txt", data: utf16LE("\ufeffa\nb") + "c", want: "d.txt:2: the text is not utf-16le"},
	{name: "UTF-16 without a mark", file: "d.csv", data: utf16LE("ä,b\n"), want: "d.csv:1: a NUL byte"},

	{name: "gzip members", file: "d.csv.gz", data: gz("a\n1") + gz("\n2\n"), want: `{'a':'1'} {'a':'2'}`},
	{name: "gzip by content", file: "d.csv", data: gz(utf16LE("\ufeffa\n1\n")), want: `{'a':'1'}`},
	{name: "gzip cut off", file: "d.gz", data: strings.TrimSuffix(gz("a\nb"), "\x00"), want: "d.gz: the gzip data end too early"},
	{name: "zstd frames", file: "d.jsonl.zst", data: zst("{}\n") + zst("{\"a\":1}"), want: `{} {'a':1}`},
	{name: "xlsx", file: "d.csv", data: "PK\x03\x04\x14\x00[Content_Types].xml", want: "d.csv: this is a workbook of Excel"},
	{name: "LFS pointer", file: "d.csv", data: LFSPointer + "v1\noid sha256:07\nsize 7\n", want: "d.csv: this is a pointer of Git LFS"},
	{name: "LFS pointer to Parquet", file: "d.parquet", data: LFSPointer + "v1\n", want: "d.parquet: this is a pointer of Git LFS"},
	{name: "indented object", file: "d.json", data: "{\n \"v\": 1,\n \"data\": [\n {\"q\": 1}]\n}\n", want: `d.json:1: this is one JSON object of several lines, where a list of objects is needed; if the records are those under "data"`},
	{name: "long indented object", file: "d.json", data: "{\n \"data\": [" + strings.Repeat("{},\n", bufferSize) + "{}]}", want: "d.json:1: this is one JSON object of several lines"},
	{name: "indented objects", file: "d.jsonl", data: "{\n \"a\": 1\n}\n{\n \"a\": 2\n}\n", want: "d.jsonl:1: the objects of this file have several lines each"},
	{name: "zip", file: "d.csv", data: "PK\x03\x04\x14\x00d.csv", want: "d.csv: this is a zip archive"},
	{name: "bzip2", file: "d.csv.bz2", data: "BZh91AY&SY", want: "d.csv.bz2: this is compressed with bzip2"},
	{name: "xz", file: "d.csv.xz", data: "\xfd7zXZ\x00", want: "d.csv.xz: this is compressed with xz"},
	{name: "tar", file: "d.tar.gz", data: gz(strings.Repeat("\x00", 257) + "ustar\x00"), want: "d.tar.gz: this is a tar archive"},
	{name: "Parquet cut off", file: "d.parquet", data: "PAR1\x15\x04\x15\x00\x00\x00\x00\x00\x00", want: "d.parquet: the end of this Parquet file is missing"},
	{name: "no Parquet", file: "d.parquet", data: "a", want: "d.parquet: this is not a Parquet file"},
}

func TestRead(t *testing.T) {
	t.Parallel()
	for _, c := range readCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			objects, err := readAll(t, source(c.file, c.data), c.o)
			if strings.HasPrefix(c.want, c.file+":") {
				if e, ok := errors.AsType[*Error](err); !ok || !strings.HasPrefix(e.Error(), c.want) {
					t.Errorf("got %s, %v; want %s", objects, err, c.want)
				}
			} else if got := strings.ReplaceAll(strings.Join(objects, " "), `"`, "'"); err != nil || got != c.want {
				t.Errorf("got %s, %v; want %s", got, err, c.want)
			}
		})
	}
}

// TestBeyondTheBuffer has records on both sides of its end, and longer than it.
func TestBeyondTheBuffer(t *testing.T) {
	t.Parallel()
	var cells, want []string
	for i := range 150 {
		text := strings.Repeat("é", i*7)
		if i == 100 {
			text = strings.Repeat("x", 2*bufferSize)
		}
		cells, want = append(cells, fmt.Sprintf("%d,\"%s\n\"", i, text)), append(want, fmt.Sprintf(`{"i":"%d","t":"%s\n"}`, i, text))
	}
	rows := "i,t\r\n" + strings.Join(cells, "\r\n")
	for name, data := range map[string]string{
		"d.csv": rows, "d.csv.gz": gz(rows), "d.csv.zst": zst(rows), "utf16.csv": utf16LE("\ufeff" + rows),
		"cr.csv": strings.ReplaceAll(rows, "\r\n", "\r"), "d.tsv": strings.ReplaceAll(rows, ",", "\t"),
		"d.jsonl": strings.Join(want, "\n"), "d.json": "[" + strings.Join(want, " ,\n") + "]",
	} {
		if got, err := readAll(t, source(name, data), Options{}); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %d records, %v", name, len(got), err)
		}
	}
}

func TestLateValueInColumnWithoutName(t *testing.T) {
	t.Parallel()
	got, err := readAll(t, source("d.csv", "a,,\n"+strings.Repeat("1,,\n", sampleRows)+"2,x,\n"), Options{})
	if err != nil || got[0] != `{"a":"1","_2":""}` || got[sampleRows] != `{"a":"2","_2":"x"}` {
		t.Errorf("%s, %v", got, err)
	}
}

func TestFieldsAndKeys(t *testing.T) {
	t.Parallel()
	r, err := Open(source("d.jsonl", `{"z":1}`+"\n"+`{"s":"\u00e9\n", "n":1.50, "f":NaN, "b":true, "z":null, "l":[1, {"x": NaN}]}`), Options{})
	if err != nil {
		t.Fatal(err)
	}
	var got []Field
	for range 2 {
		record, _ := r.Next()
		if got, err = r.Dialect().Fields(got[:0], record); err != nil {
			t.Fatal(err)
		}
	}
	want := []Field{
		{"s", Text, []byte("é\n")},
		{"n", Number, []byte("1.50")},
		{"f", Number, []byte("NaN")},
		{"b", Bool, []byte("true")},
		{"z", Null, nil},
		{"l", Nested, []byte(`[1,{"x":"NaN"}]`)},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if keys, all := r.Keys(); !all || strings.Join(keys, "") != "zsnfbl" {
		t.Errorf("keys %q, %v", keys, all)
	}
}

// readerAtFunc is a file that need not be in memory.
type readerAtFunc func(p []byte, off int64) (int, error)

func (f readerAtFunc) ReadAt(p []byte, off int64) (int, error) { return f(p, off) }

func TestEndlessRecord(t *testing.T) {
	t.Parallel()
	filler := bytes.Repeat([]byte("x"), bufferSize)
	for name, head := range map[string]string{"d.txt": "a\n", "d.csv": "a\n\"b\n", "d.json": "[\n{\"a\":\""} {
		_, err := readAll(t, Source{name, readerAtFunc(func(p []byte, off int64) (int, error) {
			for n := 0; n < len(p); {
				n += copy(p[n:], filler)
			}
			copy(p, head[min(off, int64(len(head))):])
			return len(p), nil
		}), 1 << 40}, Options{})
		if err == nil || !strings.HasPrefix(err.Error(), name+":2: a record of more than 16 MiB") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestReadErrorIsNoEnd(t *testing.T) {
	t.Parallel()
	for _, cause := range []error{context.Canceled, io.EOF, fmt.Errorf("get: %w", io.EOF)} {
		_, err := readAll(t, Source{"d.txt", readerAtFunc(func(p []byte, _ int64) (int, error) { return copy(p, "a\nb\n"), cause }), 100}, Options{})
		if err == nil || errors.Is(cause, context.Canceled) != errors.Is(err, context.Canceled) {
			t.Errorf("%v: %v", cause, err)
		}
	}
}

// generated returns a file of n rows of about 100 bytes.
func generated(name string, n int) Source {
	head, row, tail := "id,name,city,score,text\n", "%d,user%[1]d,Köln,0.%[1]d,the quick brown fox jumps over the lazy dog and runs far away\n", ""
	const object = `{"id": %d, "name": "user%[1]d", "score": 0.%[1]d, "ok": true, "text": "the quick brown fox jumps"}`
	switch name {
	case "quoted.csv":
		row = `"%d","user%[1]d","Köln","0.%[1]d","the quick brown fox, ""jumps"" over the lazy dog and runs"` + "\n"
	case "d.jsonl":
		head, row = "", object+"\n"
	case "d.json":
		head, row, tail = "[", object+",\n", "{}]"
	}
	b := []byte(head)
	for i := range n {
		b = fmt.Appendf(b, row, i)
	}
	return source(name, string(b)+tail)
}

var generatedNames = []string{"d.csv", "quoted.csv", "d.jsonl", "d.json", "d.txt"}

func TestNextDoesNotAllocate(t *testing.T) {
	for _, name := range generatedNames {
		r, err := Open(generated(name, 2000), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if n := testing.AllocsPerRun(1500, func() { _, err = r.Next() }); n > 0 || err != nil {
			t.Errorf("%s: %v allocations, %v", name, n, err)
		}
	}
}

func BenchmarkNext(b *testing.B) {
	for _, name := range generatedNames {
		b.Run("file="+name, func(b *testing.B) {
			src := generated(name, benchtest.Size(200_000))
			b.SetBytes(src.Size)
			b.ReportAllocs()
			for b.Loop() {
				r, err := Open(src, Options{})
				for err == nil {
					_, err = r.Next()
				}
				if !errors.Is(err, io.EOF) {
					b.Fatal(err)
				}
			}
		})
	}
}

// FuzzRead has the checks of readAll: whatever is accepted is valid, and is found
// again.
func FuzzRead(f *testing.F) {
	for _, c := range readCases {
		f.Add([]byte(c.data), uint8(DetectFormat(c.file)))
	}
	f.Fuzz(func(t *testing.T, data []byte, format uint8) {
		_, _ = ParseDialect(data)
		_, err := readAll(t, source("d", string(data)), Options{Format: Format(format) % Parquet})
		if _, ok := errors.AsType[*Error](err); err != nil && !ok {
			t.Fatalf("%T: %v", err, err)
		}
	})
}

// FuzzWritten reads what encoding/csv has written, and compares JSON with
// encoding/json.
func FuzzWritten(f *testing.F) {
	f.Add("a\"b", "x,\n;y", "{\"a\":[1e5,\"\\u00e9 long enough for a word\"]}")
	f.Fuzz(func(t *testing.T, a, b, c string) {
		if text := a + " " + b + " " + c; !utf8.ValidString(text) || strings.Contains(text, "\x00") {
			return
		}
		for _, comma := range ",;" {
			var file strings.Builder
			w := csv.NewWriter(&file)
			w.Comma = comma
			_ = w.WriteAll([][]string{{"i", "a", "b"}, {"1", a, b}, {"2", c, a}})
			objects, err := readAll(t, source("d.csv", file.String()), Options{})
			var got []map[string]string
			_ = json.Unmarshal([]byte("["+strings.Join(objects, ",")+"]"), &got)
			if diff := cmp.Diff([]map[string]string{{"i": "1", "a": a, "b": b}, {"i": "2", "a": c, "b": a}}, got); diff != "" {
				t.Fatalf("%q: %v\n%s", file.String(), err, diff)
			}
		}
	})
}

// Text is checked a buffer at a time. A bad byte is named with its line wherever it is in one.
func TestBadTextInLongFile(t *testing.T) {
	t.Parallel()
	const line = `{"a":"éééééééééééééééééééééééééééééééééééééééééééééé"}` + "\n"
	perBuffer := bufferSize / len(line)
	for bad, want := range map[string]string{"\xfc": "the text is not UTF-8", "\x00": "a NUL byte"} {
		for _, before := range []int{perBuffer, perBuffer + 1, perBuffer + 2, 2*perBuffer + 9} {
			text := strings.Repeat(line, before) + strings.Replace(line, "é", bad, 1) + line
			_, err := readAll(t, Source{Name: "d.jsonl", Data: strings.NewReader(text), Size: int64(len(text))}, Options{})
			if want := fmt.Sprintf("d.jsonl:%d: %s", before+1, want); err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	}
}
