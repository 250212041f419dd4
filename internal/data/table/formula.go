// SPDX-License-Identifier: Apache-2.0

package table

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// formulaOperand is a number, a text or the name of a cell.
const formulaOperand = `[-+(\s]*([0-9.]+([eE][-+]?[0-9]+)?%?|\$?[A-Za-z]{1,3}\$?[0-9]+|"[^"]*")[)\s]*`

var (
	// formulaAction is a call of a function or of a program, or a reference to another sheet or file.
	formulaAction = lazyregexp.New(`[\pL\pN_.]\(|\pL\s+\(\s*"|\|.*!|[\pL\pN'\]]!\$?[A-Za-z]{1,3}\$?[0-9]`)
	// formulaTerm is arithmetic, or one cell after a plus, as typed in the manner of Lotus.
	formulaTerm = lazyregexp.New(`^@?` + formulaOperand + `([-+*/^&=<>:]+` + formulaOperand + `)+$|^\+\$?[A-Z]{1,3}\$?[0-9]+$`)
)

// IsFormula reports whether a spreadsheet that opens a CSV file computes a cell with this text instead of
// showing it. After +, - or @ that takes a call, a reference or arithmetic: numbers, -x and @name are none.
func IsFormula(text string) bool {
	for text != "" && text[0] <= ' ' { // some spreadsheets trim
		text = text[1:]
	}
	if len(text) < 2 || strings.IndexByte("=+-@", text[0]) < 0 {
		return false
	}
	return text[0] == '=' || !isNumber(text) && (formulaAction.MatchString(text) || formulaTerm.MatchString(text))
}
