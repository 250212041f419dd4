// SPDX-License-Identifier: Apache-2.0

package xlsx

import (
	"archive/zip"
	"bytes"
	"errors"
	"io"
	"maps"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/xuri/excelize/v2"
)

func TestCellNames(t *testing.T) {
	t.Parallel()
	for name, want := range map[string][2]int{"A1": {1, 1}, "Z9": {26, 9}, "AA10": {27, 10}, "ZZ1": {702, 1}, "XFD1048576": {MaxColumns, MaxRows}} {
		if got := CellName(want[0], want[1]); got != name {
			t.Errorf("%v is named %s, want %s", want, got, name)
		}
		for _, spelling := range []string{name, "$" + strings.ToLower(name)} {
			if column, row, err := ParseCellName(spelling); err != nil || [2]int{column, row} != want {
				t.Errorf("%s is %d, %d, %v", spelling, column, row, err)
			}
		}
	}
	for _, name := range []string{"", "A", "7", "A0", "A-1", "XFE1", "A1048577", "A1B", "Ä1", strings.Repeat("Z", 99) + "1"} {
		if _, _, err := ParseCellName(name); err == nil {
			t.Errorf("%q passes for a cell", name)
		}
	}
}

// pack returns a workbook with a sheet of the given rows. Other parts are added or replaced, or removed if they are "-".
func pack(t testing.TB, rows string, others map[string]string) *zip.Reader {
	t.Helper()
	parts := map[string]string{
		"xl/workbook.xml":            `<workbook xmlns:r="r"><sheets><sheet name="S" r:id="rId1"/></sheets></workbook>`,
		"xl/_rels/workbook.xml.rels": workbookRelationsPart,
		"xl/worksheets/sheet1.xml":   "<worksheet><sheetData>" + rows + "</sheetData></worksheet>",
	}
	maps.Copy(parts, others)
	maps.DeleteFunc(parts, func(_, content string) bool { return content == "-" })
	var file bytes.Buffer
	out := zip.NewWriter(&file)
	for name, content := range parts {
		part, err := out.CreateHeader(&zip.FileHeader{Name: name})
		if err == nil {
			_, err = io.WriteString(part, content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	return unzip(t, file.Bytes())
}

func unzip(t testing.TB, file []byte) *zip.Reader {
	t.Helper()
	files, err := zip.NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func readFirstSheet(files *zip.Reader) (rows []Row, err error) {
	book, err := Open(files)
	if err != nil {
		return nil, err
	}
	_, err = book.ReadRows(book.Sheets[0], func(row Row) error {
		rows = append(rows, row)
		return nil
	})
	return rows, err
}

func TestReadRows(t *testing.T) {
	t.Parallel()
	const firstText = `<row><c t="s"><v>0</v></c></row>`
	only := func(cell Cell) []Row {
		cell.Column = 1
		return []Row{{Number: 1, Cells: []Cell{cell}}}
	}
	text := func(xml string) map[string]string {
		return map[string]string{"xl/sharedStrings.xml": "<sst><si>" + xml + "</si></sst>"}
	}
	styles := map[string]string{"xl/styles.xml": `<styleSheet><numFmts><numFmt numFmtId="164" formatCode="000"/><numFmt numFmtId="14" formatCode="0"/></numFmts>` +
		`<cellStyleXfs><xf numFmtId="9"/></cellStyleXfs><cellXfs><xf numFmtId="164"/><xf numFmtId="14"/></cellXfs></styleSheet>`}
	for _, tt := range []struct {
		name, rows string
		parts      map[string]string
		want       []Row
		message    string
	}{
		{
			name: "positions are given or implied", rows: `<row r="3" hidden="1"><c r="C3" t="b"><v>1</v></c><c s="1"/><c t="e"><v>#N/A</v></c></row><row/><row><c><f>1</f></c></row>`,
			want: []Row{{3, true, []Cell{{Column: 3, Kind: Bool, Value: "1"}, {Column: 5, Kind: Error, Value: "#N/A"}}}, {5, false, []Cell{{Column: 1, Kind: Number, HasFormula: true}}}},
		},
		{name: "runs without phonetic hints", rows: firstText, parts: text(`<r><t>a </t></r><r><rPr/><t>b</t></r><rPh><t>c</t></rPh>`), want: only(Cell{Value: "a b"})},
		{name: "escapes", rows: firstText, parts: text(`<t>_x000D__x005F_x000D_ _xD83D__xDE00_ _x12_</t>`), want: only(Cell{Value: "\r_x000D_ 😀 _x12_"})},
		{name: "unknown text", rows: `<row><c t="s"><v>1</v></c><c t="s"><v>-1</v></c></row>`, parts: text(`<t>a</t>`)},
		{name: "prefixes", rows: `<x:row xmlns:x="x"><x:c t="inlineStr"><x:is><x:t>a</x:t></x:is></x:c></x:row>`, want: only(Cell{Value: "a"})},
		{
			name: "other encoding and spelling", rows: firstText, want: only(Cell{Value: "é"}),
			parts: map[string]string{`xl\SharedStrings.xml`: `<?xml version="1.0" encoding="windows-1252"?><sst><si><t>` + "\xe9</t></si></sst>"},
		},
		{
			name: "absolute target", want: only(Cell{Kind: Number, Value: "1"}),
			parts: map[string]string{"xl/_rels/workbook.xml.rels": `<R><Relationship Id="rId1" Target="/s.xml"/></R>`, "s.xml": `<row><c><v>1</v></c></row>`},
		},
		{name: "default style", rows: `<row><c><v>1</v></c></row>`, parts: styles, want: only(Cell{Kind: Number, Value: "1", Format: NumberFormat{164, "000"}})},
		{name: "built-in format", rows: `<row><c s="1"><v>1</v></c></row>`, parts: styles, want: only(Cell{Kind: Number, Value: "1", Format: NumberFormat{ID: 14}})},
		{name: "empty styles", parts: map[string]string{"xl/styles.xml": ""}},
		{name: "rows out of order", rows: `<row r="2"/><row r="1"/>`, message: "row 1 follows row 2"},
		{name: "bad name", rows: `<row><c r="1A"/></row>`, message: "not the name of a cell"},
		{name: "cut texts", parts: map[string]string{"xl/sharedStrings.xml": "<sst><si><t>a"}, message: "unexpected EOF"},
		{name: "no sheet", parts: map[string]string{"xl/worksheets/sheet1.xml": "-"}, message: "lacks a file"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, err := readFirstSheet(pack(t, tt.rows, tt.parts))
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Error(diff)
			}
			if (err == nil) != (tt.message == "") || (err != nil && !strings.Contains(err.Error(), tt.message)) {
				t.Errorf("got %v, want %q", err, tt.message)
			}
		})
	}
}

func TestPropertiesOfWorkbook(t *testing.T) {
	t.Parallel()
	book, err := Open(pack(t, `<row><c><v>1</v></c></row>`, map[string]string{"xl/workbook.xml": `<workbook xmlns:r="r"><workbookPr date1904="1"/>` +
		`<sheets><sheet name="S" state="veryHidden" r:id="rId1"/><sheet name="Macro" r:id=""/></sheets><calcPr fullCalcOnLoad="true"/></workbook>`}))
	if err != nil {
		t.Fatal(err)
	}
	got := []bool{book.Date1904, book.Uncomputed, book.Sheets[0].Visible, book.Sheets[1].Visible, book.HasCells(book.Sheets[0]), book.HasCells(book.Sheets[1])}
	if diff := cmp.Diff([]bool{true, true, false, true, true, false}, got); diff != "" {
		t.Error(diff)
	}
}

func TestLibraryReadsWhatIsWritten(t *testing.T) {
	t.Parallel()
	const text = " <a&b>\r\n_x000D_x000D_ 😀"
	var file bytes.Buffer
	w, err := NewWriter(&file, "a&b", []int{2})
	if err != nil {
		t.Fatal(err)
	}
	w.Text(text)
	w.Time(time.Date(2024, 2, 29, 12, 30, 1, 0, time.UTC))
	w.Skip()
	w.Bool(true)
	err = w.EndRow()
	w.Number(-0.25)
	w.Number(math.Inf(1))
	w.Time(time.Date(1900, 2, 1, 0, 0, 0, 0, time.UTC))
	w.Text("=1\x00")
	if err := errors.Join(err, w.EndRow(), w.Close()); err != nil {
		t.Fatal(err)
	}
	book, err := excelize.OpenReader(&file)
	if err != nil {
		t.Fatal(err)
	}
	got, rowsErr := book.GetRows("a&b")
	width, widthErr := book.GetColWidth("a&b", "B")
	panes, panesErr := book.GetPanes("a&b")
	if err := errors.Join(rowsErr, widthErr, panesErr, book.Close()); err != nil {
		t.Fatal(err)
	}
	want := [][]string{{text, "2024-02-29 12:30:01", "", "TRUE"}, {"-0.25", "+Inf", "1900-02-01T00:00:00Z", "=1\uFFFD"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if width != 20 || !panes.Freeze {
		t.Errorf("the times have the width %v, and the panes are %+v", width, panes)
	}
}

func TestTooManyColumns(t *testing.T) {
	t.Parallel()
	w, err := NewWriter(io.Discard, "S", nil)
	if err != nil {
		t.Fatal(err)
	}
	for range MaxColumns + 1 {
		w.Skip()
	}
	if w.EndRow() == nil {
		t.Error("a row is wider than a sheet")
	}
}

func FuzzReadRows(f *testing.F) {
	f.Add(`<row r="2"><c r="B2" t="s" s="1"><f/><v>0</v></c></row><mergeCell ref="A1:A2"/>`, `<sst><si><t>_x0041_</t></si></sst>`)
	f.Fuzz(func(t *testing.T, rows, texts string) {
		read, _ := readFirstSheet(pack(t, rows, map[string]string{"xl/sharedStrings.xml": texts})) // most inputs are damaged
		last := 0
		for _, row := range read {
			if row.Number <= last || row.Number > MaxRows {
				t.Fatalf("row %d follows row %d", row.Number, last)
			}
			last = row.Number
		}
	})
}
