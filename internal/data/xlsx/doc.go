// SPDX-License-Identifier: Apache-2.0

// Package xlsx reads the cells of an Excel workbook, and writes a workbook of one sheet. The format is ECMA-376.
//
// Sheets are streamed in both directions. Only the shared texts of a workbook are held in memory, so a reader must
// bound the unpacked size of the archive. Formulas are not computed: a cell has the result that its writer has stored.
//
// A library that edits workbooks costs every command more to initialize than all others together. The tests use one
// to check this package.
package xlsx
