// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"encoding/csv"
	"slices"
	"strings"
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
	if strings.Trim(line, ",;| \t") == "" || line[0] == '#' || strings.HasPrefix(line, "sep=") {
		return
	}
	if d.header == nil {
		d.setHeader(line)
		return
	}
	texts := splitCells(line, d.separator)
	hasNumber := false
	d.row = d.row[:0]
	for i, text := range texts[:min(len(texts), len(d.header))] {
		if text == "" || d.header[i] == "" {
			continue
		}
		if d.separator != "," {
			text = strings.Replace(text, ",", ".", 1)
		}
		c := newCell(d.header[i], text)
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

func (d *csvDecoder) setHeader(line string) {
	d.separator = guessSeparator(line)
	d.header = splitCells(line, d.separator)
}

func guessSeparator(header string) string {
	return slices.MaxFunc([]string{",", "\t", ";", "|"}, func(a, b string) int { return strings.Count(header, a) - strings.Count(header, b) })
}

func splitCells(line, separator string) []string {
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
