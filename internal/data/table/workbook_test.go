// SPDX-License-Identifier: Apache-2.0

package table

import (
	"archive/zip"
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/xuri/excelize/v2"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
)

const firstSheet = "Sheet1"

// workbook returns a file whose first sheet has the rows, after an edit, which may be nil.
func workbook(t *testing.T, rows [][]any, edit func(*excelize.File) error) Source {
	t.Helper()
	f := excelize.NewFile()
	var err error
	for i, row := range rows {
		cell, _ := excelize.CoordinatesToCellName(1, i+1)
		err = errors.Join(err, f.SetSheetRow(firstSheet, cell, &row))
	}
	if edit != nil {
		err = errors.Join(err, edit(f))
	}
	var file bytes.Buffer
	if err := errors.Join(err, f.Write(&file), f.Close()); err != nil {
		t.Fatal(err)
	}
	return source("d.xlsx", file.String())
}

func TestSheet(t *testing.T) {
	t.Parallel()
	small := [][]any{{"id", "kind"}, {1, "a"}, {2, nil}}
	const ofSmall = "\n" + `{"id":1,"kind":"a"}` + "\n" + `{"id":2,"kind":null}`
	addSheet := func(f *excelize.File) error {
		_, err := f.NewSheet("More")
		return errors.Join(err, f.SetSheetCol("More", "A1", &[]any{"x", 5}))
	}
	for _, tt := range []struct {
		name          string
		rows          [][]any
		edit          func(*excelize.File) error
		o             Options
		want, message string
	}{
		{
			name: "types", rows: [][]any{{"n", "two\nlines", "id", "ok", "day"}, {0.30000000000000004, " a\n\"b\"", "007", true, time.Date(2024, 2, 29, 12, 30, 0, 0, time.UTC)}},
			want: "\n" + `{"n":0.3,"two lines":" a\n\"b\"","id":"007","ok":true,"day":"2024-02-29T12:30:00"}`,
		},
		{name: "margins and empty rows", rows: [][]any{{}, {nil, "id"}, {nil, 5}, {nil, " "}, {nil, 6}}, want: "\n\n" + `{"id":5}` + "\n\n" + `{"id":6}`},
		{name: "title", rows: [][]any{{"Runs"}, {}, {"a", "b"}, {1, 2}}, message: "d.xlsx:1: this line looks like a title"},
		{name: "skip", rows: [][]any{{"Runs"}, {}, {nil, "a"}, {nil, 1}}, o: Options{Head: Head{Skip: 2}}, want: "\n\n\n" + `{"a":1}`},
		{name: "no header", rows: [][]any{{1, "a"}}, o: Options{Head: Head{NoHeader: true, Names: []string{"n", "k"}}}, want: `{"n":1,"k":"a"}`},
		{name: "same names", rows: [][]any{{"a", "a"}, {1, 2}}, message: "have the same name"},
		{name: "empty"},
		{name: "number as text", rows: [][]any{{"n"}, {"1,200"}, {5}}, want: "\n" + `{"n":"1,200"}` + "\n" + `{"n":5}`, message: `d.xlsx:2: the cell A2 is the text "1,200"`},
		{name: "several sheets", rows: small, edit: addSheet, want: ofSmall, message: `only the sheet "Sheet1" is read, not "More"`},
		{name: "first sheet empty", edit: addSheet, want: "\n" + `{"x":5}`},
		{name: "named sheet", rows: small, edit: addSheet, o: Options{Sheet: "more"}, want: "\n" + `{"x":5}`},
		{name: "unknown sheet", rows: small, o: Options{Sheet: "Data"}, message: `there is no sheet "Data"; the sheets are "Sheet1"`},
		{name: "merged", rows: small, edit: func(f *excelize.File) error { return f.MergeCell(firstSheet, "B2", "B3") }, want: strings.Replace(ofSmall, "null", `"a"`, 1)},
		{name: "hidden row", rows: small, edit: func(f *excelize.File) error { return f.SetRowVisible(firstSheet, 3, false) }, want: ofSmall, message: "d.xlsx:3: this row is hidden"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, warnings, err := ReadSheet(workbook(t, tt.rows, tt.edit), tt.o)
			for _, w := range warnings {
				err = errors.Join(err, errors.New(describeWarning(w)))
			}
			if diff := cmp.Diff(tt.want, string(got)); diff != "" || (err == nil) != (tt.message == "") || err != nil && !strings.Contains(err.Error(), tt.message) {
				t.Errorf("got %v, want %q\n%s", err, tt.message, diff)
			}
		})
	}
}

// withPart returns a workbook in which one file of the archive is replaced.
func withPart(t *testing.T, name, content string) Source {
	t.Helper()
	src := workbook(t, nil, nil)
	in, err := zip.NewReader(src, src.Size)
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	out := zip.NewWriter(&file)
	for _, f := range in.File {
		if f.Name != name {
			err = errors.Join(err, out.Copy(f))
		}
	}
	part, createErr := out.CreateHeader(&zip.FileHeader{Name: name})
	_, writeErr := part.Write([]byte(content))
	if err := errors.Join(err, createErr, writeErr, out.Close()); err != nil {
		t.Fatal(err)
	}
	return source("d.xlsx", file.String())
}

func TestSheetFormulas(t *testing.T) {
	t.Parallel()
	for cell, want := range map[string]string{
		`<c r="A2"><f>0.1+0.2</f><v>0.30000000000000004</v></c>`: `{"v":0.3}`,
		`<c r="A2" t="str"><f>"0"&amp;7</f><v>07</v></c>`:        `{"v":"07"}`,
		`<c r="A2" t="e"><f>1/0</f><v>#DIV/0!</v></c>`:           `d.xlsx:2: the cell A2 has the error "#DIV/0!"`,
		`<c r="A2"><f>1+1</f><v></v></c>`:                        "d.xlsx:2: the formula in A2 was never computed",
		`<c t="b"><v>1</v></c><c r="XFD2" s="0"/>`:               `{"v":true}`,
		`<c r="A2"><v>1</c>`:                                     "d.xlsx: this workbook is damaged",
	} {
		got, warnings, err := ReadSheet(withPart(t, "xl/worksheets/sheet1.xml", `<worksheet xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"><sheetData>`+
			`<row r="1"><c r="A1" t="str"><v>v</v></c></row><row r="2">`+cell+`</row></sheetData></worksheet>`), Options{})
		for _, w := range warnings {
			err = errors.Join(err, errors.New(describeWarning(w)))
		}
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%s: %s, want %s", cell, got, want)
		}
	}
}

func TestNumberFormats(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ code, stored, want string }{
		{"General", "1.1000000000000001", "1.1"},
		{"0.00E+00", "1E-7", "1e-07"},
		{"0%", "0.155", "0.155"},
		{`#,##0.0 "days";[Red]\-0\h`, "1234567", "1234567"},
		{"0", "9007199254740993", "9007199254740993"},
		{"00000", "1234", `"01234"`},
		{"[$-407]d. mmmm yyyy", "45351", `"2024-02-29"`},
		{"mmm", "1", `"1900-01-01"`},
		{"dd/mm/yy", "45351.5", `"2024-02-29T12:00:00"`},
		{"yyyy-mm-dd hh:mm", "45351", `"2024-02-29T00:00:00"`},
		{"h:mm AM/PM", "0.35416666666666669", `"08:30:00"`},
		{"[h]:mm", "1.5208333333333333", `"36:30:00"`},
	} {
		if got := parseNumberFormat(tt.code).toJSON(tt.stored, false); got != tt.want {
			t.Errorf("%s as %s: %s, want %s", tt.stored, tt.code, got, tt.want)
		}
	}
	if got := (numberFormat{date: true}).toJSON("43889", true); got != `"2024-02-29"` {
		t.Errorf("counted from 1904: %s", got)
	}
}

func TestWorkbookRefused(t *testing.T) {
	t.Parallel()
	var large bytes.Buffer
	out := zip.NewWriter(&large)
	_, err := out.CreateRaw(&zip.FileHeader{Name: "xl/workbook.xml", UncompressedSize64: maxUnpackedWorkbook + 1})
	if err := errors.Join(err, out.Close()); err != nil {
		t.Fatal(err)
	}
	for data, want := range map[string]string{
		"a,b\n1,2\n":           "this is not an Excel workbook",
		LFSPointer:             "pointer of Git LFS",
		"\xd0\xcf\x11\xe0\xa1": "one with a password",
		large.String()[:40]:    "was the file copied whole?",
		large.String():         "more than 128 MiB",
	} {
		if _, _, err := ReadSheet(source("d.xlsx", data), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %v, want %q", data, err, want)
		}
	}
}

func TestKindsOfSheetWarnings(t *testing.T) {
	t.Parallel()
	src := withPart(t, "xl/worksheets/sheet1.xml", `<worksheet xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"><sheetData>`+
		`<row r="1" hidden="1"><c r="A1"><f>1+1</f><v>0</v></c></row></sheetData></worksheet>`)
	book, _, err := openWorkbook(src)
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	if err := errors.Join(book.SetCalcProps(&excelize.CalcPropsOptions{FullCalcOnLoad: new(true)}), book.Write(&file), book.Close()); err != nil {
		t.Fatal(err)
	}
	_, warnings, err := ReadSheet(source("d.xlsx", file.String()), Options{})
	if err != nil {
		t.Fatal(err)
	}
	findingtest.WantKind(t, finding.FormulaNotComputed, warnings...)
	findingtest.WantKind(t, finding.SheetMisread, warnings...)
}
