// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"encoding/csv"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// csvDecoder reads a table line by line, so that a stray quote costs one row. A later header replaces the first: a
// resumed program may append one.
type csvDecoder struct {
	header    []string
	separator string
	row       []cell
}

func (d *csvDecoder) decodeLine(raw []byte, hasEnd bool, to *curves) {
	line := string(raw)
	if d.header == nil && line[0] == '#' && isHeaderOf(line[1:], to.main) { // as numpy.savetxt writes it
		d.setHeader(line[1:])
	}
	if strings.Trim(line, ",;| \t") == "" || line[0] == '#' || strings.HasPrefix(line, "sep=") {
		return
	}
	if d.header == nil {
		d.setHeader(line)
		return
	}
	texts := splitCells(line, d.separator)
	if len(texts) == 1 && len(d.header) > 1 { // the header may have another separator than the rows
		other := splitCells(line, guessSeparator(line))
		if len(other) == len(d.header) && newCell("", other[0]).isNumber {
			texts = other
		}
	}
	if len(texts) == len(d.header)+1 && line[0] == '"' && texts[len(d.header)] != "" { // R gives its row names no heading
		texts = texts[1:]
	}
	hasNumber := false
	d.row = d.row[:0]
	for i, text := range texts[:min(len(texts), len(d.header))] {
		if text == "" || d.header[i] == "" {
			continue
		}
		c := newCell(d.header[i], text)
		if !c.isNumber && strings.Contains(text, ",") {
			c.number, c.isNumber = parseNumber(d.withDecimalPoint(c))
		}
		d.row, hasNumber = append(d.row, c), hasNumber || c.isNumber
	}
	switch {
	case !hasNumber:
		if slices.ContainsFunc(splitCells(line, guessSeparator(line)), func(name string) bool { return name == to.main || stepRank(name) > 0 }) {
			d.setHeader(line)
		}
	case len(texts) > len(d.header) && strings.Join(texts[len(d.header):], "") != "", len(texts) < len(d.header) && !hasEnd:
		to.isDamaged = true
	default:
		to.addRow(d.row)
	}
}

var groupedInteger = lazyregexp.New(`^-?[1-9]\d{0,2}(,\d{3})+$`)

// withDecimalPoint rewrites a number that has a comma. It leaves the ambiguous "1,234" of a table with commas as it is.
func (d *csvDecoder) withDecimalPoint(c cell) string {
	switch isGrouped := groupedInteger.MatchString(c.text); {
	case strings.ContainsAny(c.text, "(["):
		return c.text
	case strings.Contains(c.text, ".") && groupedInteger.MatchString(c.text[:strings.Index(c.text, ".")]), isGrouped && stepRank(c.name) > stepRank("epochs"):
		return strings.ReplaceAll(c.text, ",", "")
	case isGrouped && d.separator == ",":
		return c.text
	default:
		whole, fraction, _ := strings.Cut(c.text, ",")
		return strings.ReplaceAll(whole, ".", "") + "." + fraction
	}
}

// isHeaderOf reports whether a line that may as well be prose names the columns of a table with that metric.
func isHeaderOf(line, metric string) bool {
	names := splitCells(line, guessSeparator(line))
	return slices.Contains(names, metric) && !slices.ContainsFunc(names, func(name string) bool { return newCell("", name).isNumber })
}

func (d *csvDecoder) setHeader(line string) {
	d.separator = guessSeparator(line)
	d.header = splitCells(line, d.separator)
}

// guessSeparator takes spaces only if the first word names the step: otherwise they may be part of one name.
func guessSeparator(header string) string {
	if !strings.ContainsAny(header, ",\t;|") {
		words := strings.Fields(header)
		if len(words) > 1 && stepRank(strings.Trim(words[0], `"`)) > 0 && !strings.ContainsAny(words[1], "0123456789") {
			return " "
		}
	}
	return slices.MaxFunc([]string{",", "\t", ";", "|"}, func(a, b string) int { return strings.Count(header, a) - strings.Count(header, b) })
}

func splitCells(line, separator string) []string {
	if separator == " " {
		line = strings.Join(strings.Fields(line), " ")
	}
	cells := strings.Split(line, separator)
	if strings.Contains(line, `"`) {
		r := csv.NewReader(strings.NewReader(line))
		r.Comma, r.LazyQuotes, r.TrimLeadingSpace = rune(separator[0]), true, separator != "\t"
		cells, _ = r.Read() // with LazyQuotes every line is a row
	}
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	return cells
}
