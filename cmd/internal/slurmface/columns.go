// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// field is something that squeue or sinfo can print of a row.
type field[Row any] struct {
	// letter is for --format, or 0. names are for --Format, in lower case and separated by spaces.
	letter byte
	names  string
	header string
	value  func(Row) string
}

// fixed is the value of a field that is the same for everything in Volley.
func fixed[Row any](text string) func(Row) string { return func(Row) string { return text } }

// column is a field in a format.
type column[Row any] struct {
	field[Row]
	// width is 0 for as much as the value takes. A longer value is cut.
	width        int
	isRightAlign bool
	suffix       string
}

// layout is a parsed format of squeue or sinfo.
type layout[Row any] struct {
	prefix  string
	columns []column[Row]
}

var (
	percentItem = lazyregexp.New(`%%|%(\.?)-?(\d{0,4})(.?)|[^%]+`)
	namedItem   = lazyregexp.New(`^([^:]*)(:(\.?)(\d{0,4})(.*))?$`)
)

// parsePercentFormat reads the value of --format, such as "%.18i %j".
func parsePercentFormat[Row any](fields []field[Row], format string) (layout[Row], error) {
	var l layout[Row]
	for _, match := range percentItem.FindAllStringSubmatch(format, -1) {
		item := match[0]
		letter := match[3]
		if letter == "" {
			l.addText(strings.Replace(item, "%%", "%", 1))
			continue
		}
		f, ok := findFieldByLetter(fields, letter[0])
		if !ok || strings.HasPrefix(format, "%all") {
			return l, fmt.Errorf("the field %s of the format %q is not supported by Volley", item, format)
		}
		width, _ := strconv.Atoi(match[2]) // 0 without digits
		l.columns = append(l.columns, column[Row]{field: f, width: width, isRightAlign: match[1] != ""})
	}
	return l, nil
}

func findFieldByLetter[Row any](fields []field[Row], letter byte) (_ field[Row], ok bool) {
	at := slices.IndexFunc(fields, func(f field[Row]) bool { return f.letter == letter })
	if at < 0 {
		return field[Row]{}, false
	}
	return fields[at], true
}

// parseNamedFormat reads the value of --Format, such as "JobID:.10,Name:|".
func parseNamedFormat[Row any](fields []field[Row], format string) (layout[Row], error) {
	const usualWidth = 20
	var l layout[Row]
	for item := range strings.FieldsFuncSeq(format, func(r rune) bool { return r == ',' }) {
		match := namedItem.FindStringSubmatch(item)
		at := slices.IndexFunc(fields, func(f field[Row]) bool {
			return match != nil && slices.Contains(strings.Fields(f.names), strings.ToLower(match[1]))
		})
		if at < 0 {
			return l, fmt.Errorf("the field %q is not supported by Volley", item)
		}
		c := column[Row]{field: fields[at], width: usualWidth, isRightAlign: match[3] != "", suffix: match[5]}
		if match[2] != "" {
			c.width, _ = strconv.Atoi(match[4]) // 0 without digits
		}
		l.columns = append(l.columns, c)
	}
	return l, nil
}

func (l *layout[Row]) addText(text string) {
	if len(l.columns) == 0 {
		l.prefix += text
		return
	}
	l.columns[len(l.columns)-1].suffix += text
}

func (l *layout[Row]) print(out io.Writer, rows []Row, withHeader bool) error {
	w := bufio.NewWriter(out)
	printLine := func(cell func(column[Row]) string) {
		fmt.Fprint(w, l.prefix)
		for _, c := range l.columns {
			fmt.Fprint(w, pad(cell(c), c.width, c.isRightAlign), c.suffix)
		}
		fmt.Fprintln(w)
	}
	if withHeader {
		printLine(func(c column[Row]) string { return c.header })
	}
	for _, row := range rows {
		printLine(func(c column[Row]) string { return c.value(row) })
	}
	return w.Flush()
}

// pad fills or cuts text to a width, unless that is 0.
func pad(text string, width int, isRightAlign bool) string {
	switch {
	case width == 0:
		return text
	case isRightAlign:
		return fmt.Sprintf("%*.*s", width, width, text)
	}
	return fmt.Sprintf("%-*.*s", width, width, text)
}

// chooseLayout takes the format from the options, else from the variables that begin with prefix, else the usual one.
func chooseLayout[Row any](fields []field[Row], line *commandLine, prefix, usual string) (layout[Row], error) {
	percent := line.last("format")
	named := line.last("Format")
	hasOwnFormat := line.has("long") || line.has("start") || line.has("summarize")
	if percent+named == "" && !hasOwnFormat {
		percent = os.Getenv(prefix + "_FORMAT")
		named = os.Getenv(prefix + "_FORMAT2")
	}
	if percent == "" && named != "" {
		return parseNamedFormat(fields, named)
	}
	return parsePercentFormat(fields, cmp.Or(percent, usual))
}

// printHeading prints the lines that precede the header.
func printHeading(out io.Writer, line *commandLine) {
	if line.has("clusters") {
		name, _, _ := strings.Cut(line.last("clusters"), ",")
		if name == "all" {
			name = clusterName
		}
		fmt.Fprintln(out, "CLUSTER:", name)
	}
	if line.has("long") && !line.has("noheader") {
		fmt.Fprintln(out, time.Now().Format(headerDateLayout))
	}
}
