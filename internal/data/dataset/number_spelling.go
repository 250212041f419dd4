// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"fmt"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	// formattedNumber is a number as a spreadsheet shows it: 1,5 or $1,200.50 or (15 %).
	formattedNumber = lazyregexp.New(`^[-−(\p{Sc}\p{Zs}]*\d+([.,'’\p{Zs}]\d{3})*([.,]\d+)?[-)%\p{Sc}\p{Zs}]*$`)
	// dottedThousands is an integer where spreadsheets write semicolons between cells, and a fraction elsewhere.
	dottedThousands = lazyregexp.New(`^-?[1-9]\d{0,2}\.\d{3}$`)
)

// numberSpelling finds out whether a column of CSV has numbers that a program does not get as their author meant them.
type numberSpelling struct {
	formatted, dotted string // an example of each
	hasFractions      bool   // so a dot is a decimal point
	isClear           bool   // a cell is no number that a spreadsheet has formatted
}

func (s *numberSpelling) addCell(cell []byte, delimiter byte) {
	switch rest := bytes.Trim(bytes.TrimPrefix(cell, []byte("-")), "0123456789"); {
	case s.isClear, len(rest) == 0:
	case string(rest) == ".":
		s.hasFractions = s.hasFractions || delimiter != ';' || !dottedThousands.Match(cell)
		if !s.hasFractions && s.dotted == "" {
			s.dotted = string(cell)
		}
	case !formattedNumber.Match(cell):
		s.isClear = true
	case s.formatted == "":
		s.formatted = string(cell)
	}
}

func (s *numberSpelling) listWarnings(file, column string) []table.Warning {
	var msg string
	switch {
	case s.isClear:
		return nil
	case s.formatted != "":
		msg = fmt.Sprintf("the column %.200q is text, because of numbers such as %.40q", column, s.formatted)
	case s.dotted != "" && !s.hasFractions:
		msg = fmt.Sprintf("in the column %.200q, the dot of %s is read as a decimal point", column, s.dotted)
	default:
		return nil
	}
	const hint = "save the table as a workbook, or with numbers such as 1200.5; if it is read right, set `delimiter`"
	return []table.Warning{{Error: table.Error{Name: file, Msg: msg, Hint: hint}, Key: "delimiter"}}
}
