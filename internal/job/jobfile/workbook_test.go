// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/xuri/excelize/v2"

	"github.com/volley-batch/volley/internal/text/finding"
)

func TestFormulaThatWasNeverComputedRefusesTheJob(t *testing.T) {
	t.Parallel()
	dir := tree(t, files{})
	book := excelize.NewFile()
	book.Pkg.Store("xl/worksheets/sheet1.xml", []byte(`<worksheet xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"><sheetData>`+
		`<row r="1"><c r="A1" t="inlineStr"><is><t>sum</t></is></c></row><row r="2"><c r="A2"><f>1+1</f><v>0</v></c></row></sheetData></worksheet>`))
	book.Sheet.Delete("xl/worksheets/sheet1.xml")
	asXlsxWriter := &excelize.CalcPropsOptions{FullCalcOnLoad: new(true)}
	if err := errors.Join(book.SetCalcProps(asXlsxWriter), book.SaveAs(filepath.Join(dir, "t.xlsx")), book.Close()); err != nil {
		t.Fatal(err)
	}
	l := loadIn(t, dir, mapOver("t.xlsx"), Options{})
	if !finding.FormulaNotComputed.Is(finding.FirstError(l.Spec.GetWarningRules(), l.Warnings)) {
		t.Errorf("warnings: %v", l.Warnings)
	}
}
