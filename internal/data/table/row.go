// SPDX-License-Identifier: Apache-2.0

package table

import "bytes"

// noDelimiter is that of a file with one column: text has no NUL.
const noDelimiter = 0

// rowSyntax is how a row of CSV or TSV divides into cells. A quote is special
// only at the beginning of a cell.
type rowSyntax struct {
	delimiter byte
	// strayQuotes is for TSV, which most programs write without any quoting:
	// quotes that do not make a proper cell of a proper row are text.
	strayQuotes bool
}

// quoteState is what the quotes of a row come to.
type quoteState uint8

const (
	quotesClosed quoteState = iota
	quoteOpen               // the row goes on in the next line
	textAfterQuote
)

// rowScan is the progress in a row that grows line by line.
type rowScan struct {
	at         int
	delimiters int
	open       bool // at is inside of a quoted cell
}

// scan counts the delimiters of row from p.at on.
func (s rowSyntax) scan(row []byte, p *rowScan) quoteState {
	for {
		if p.open {
			end, _ := closingQuote(row, p.at)
			if end < 0 {
				p.at = len(row)
				return quoteOpen
			}
			if p.at, p.open = end+1, false; p.at == len(row) {
				return quotesClosed
			}
			if row[p.at] != s.delimiter {
				return textAfterQuote
			}
			p.at++
			p.delimiters++
		}
		if p.at == len(row) || row[p.at] != '"' {
			plain := row[p.at:]
			q := bytes.IndexByte(plain, '"')
			if q < 0 {
				p.delimiters += s.countDelimiters(plain)
				return quotesClosed
			}
			p.delimiters += s.countDelimiters(plain[:q])
			p.at += q
		}
		p.open = p.at == 0 || row[p.at-1] == s.delimiter
		p.at++
	}
}

func (s rowSyntax) countDelimiters(text []byte) int { return bytes.Count(text, []byte{s.delimiter}) }

// closingQuote finds the first quote from row[at] on that is not doubled, or -1.
func closingQuote(row []byte, at int) (end int, doubled bool) {
	for {
		q := bytes.IndexByte(row[at:], '"')
		if q < 0 {
			return -1, false
		}
		if at += q; at+1 == len(row) || row[at+1] != '"' {
			return at, doubled
		}
		at, doubled = at+2, true
	}
}

// cell returns the cell at row[at], without its quotes, and where the next one
// begins: beyond len(row) after the last. If doubled, its quotes are still
// doubled. With literal no quote is special.
func (s rowSyntax) cell(row []byte, at int, literal bool) (text []byte, doubled bool, next int) {
	if !literal && at < len(row) && row[at] == '"' {
		end, doubled := closingQuote(row, at+1)
		if end >= 0 && (end+1 == len(row) || row[end+1] == s.delimiter) {
			return row[at+1 : end : end], doubled, end + 2
		}
	}
	end := len(row)
	if i := bytes.IndexByte(row[at:], s.delimiter); i >= 0 {
		end = at + i
	}
	return row[at:end:end], false, end + 1
}

// countCells returns the number of cells, and their number without the empty ones
// at the end.
func (s rowSyntax) countCells(row []byte, literal bool) (cells, filled int) {
	for at := 0; at <= len(row); {
		var text []byte
		text, _, at = s.cell(row, at, literal)
		if cells++; len(text) > 0 {
			filled = cells
		}
	}
	return cells, filled
}

// split returns the text of the cells; at most one more than MaxColumns.
func (s rowSyntax) split(row []byte) []string {
	var cells []string
	for at := 0; at <= len(row) && len(cells) <= MaxColumns; {
		text, doubled, next := s.cell(row, at, false)
		if at = next; doubled {
			text = unescapeQuotes(text)
		}
		cells = append(cells, string(text))
	}
	return cells
}

func unescapeQuotes(text []byte) []byte { return bytes.ReplaceAll(text, []byte(`""`), []byte(`"`)) }

// isBlank says that a row has only empty cells, or only spaces. "" alone is not
// blank: it is how programs write an empty value in a table of one column.
func (s rowSyntax) isBlank(row []byte) bool {
	for _, c := range row {
		if c != s.delimiter && c != '"' && c != ' ' {
			return false
		}
	}
	cells, filled := s.countCells(row, false)
	return cells > 1 && filled == 0 || len(bytes.Trim(row, " ")) == 0
}
