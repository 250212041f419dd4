// SPDX-License-Identifier: Apache-2.0

package holidayfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxFileBytes = 4 << 20
	maxNameBytes = 100
	icsMark      = "BEGIN:VCALENDAR"
)

var chineseMarksRE = lazyregexp.New(`放假|上班|[补補]班|工作日|是否`)

var errTooLarge = fmt.Errorf("it is larger than %d MiB", maxFileBytes>>20)

// Read returns the holidays and workdays of a file in order, and warnings about what it has not taken as a holiday.
// Times in UTC are put into zone.
func Read(path string, zone *time.Location) (list *volleyv1.HolidayList, warnings []*volleyv1.Finding, err error) {
	switch info, err := os.Stat(path); {
	case err != nil:
		return nil, nil, err
	case !info.Mode().IsRegular():
		return nil, nil, errors.New("it is not a regular file")
	case info.Size() > maxFileBytes:
		return nil, nil, errTooLarge
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	return parse(filepath.Base(path), data, zone)
}

func parse(name string, data []byte, zone *time.Location) (*volleyv1.HolidayList, []*volleyv1.Finding, error) {
	found := &holidays{days: map[calendar.Day]markedDay{}}
	ofFormat, err := readAnyFormat(found, name, data, zone)
	if err != nil {
		return nil, nil, err
	}
	if len(found.days) == 0 {
		return nil, nil, errors.New("it has no holidays: expected rows with a date such as 2026-12-28, or all-day events")
	}
	return found.toList(text.Valid(name)), append(found.listWarnings(name), ofFormat...), nil
}

func readAnyFormat(into *holidays, name string, data []byte, zone *time.Location) (warnings []*volleyv1.Finding, err error) {
	if table.DetectFormat(name) == table.Workbook {
		rows, warnings, err := readWorkbook(newSource(name, data))
		if err != nil {
			return nil, err
		}
		return warnings, readRows(into, rows)
	}
	if bytes.Contains(data, []byte(icsMark)) {
		data = []byte(unfold(string(data))) // a fold may lie within a character
	}
	content, err := decode(newSource(name, data), "")
	if err != nil {
		content, err = decode(newSource(name, data), guessLegacyEncoding(data))
	}
	switch {
	case err != nil:
		return nil, err
	case strings.Contains(strings.ToUpper(content), icsMark):
		return readICS(into, name, unfold(content), zone)
	}
	return nil, readRows(into, splitCSV(content))
}

func newSource(name string, data []byte) table.Source {
	return table.Source{Name: name, Data: bytes.NewReader(data), Size: int64(len(data))}
}

// guessLegacyEncoding tells Japanese, with its runs of bytes beyond ASCII, from
// Western text. A wrong guess garbles names, but no dates. Chinese is known by the words that mark days.
func guessLegacyEncoding(data []byte) string {
	for _, encoding := range []string{"big5", "gbk"} {
		if content, err := decode(newSource("", data), encoding); err == nil && chineseMarksRE.MatchString(content) {
			return encoding
		}
	}
	for i := 2; i < len(data); i++ {
		if data[i-2]&data[i-1]&data[i] >= 0x80 {
			return "shift_jis"
		}
	}
	return "windows-1252"
}

// decode returns a file in UTF-8, with \n between its lines.
func decode(src table.Source, encoding string) (string, error) {
	r, err := table.Open(src, table.Options{Format: table.Lines, Encoding: encoding})
	if err != nil {
		return "", replaceHint(err)
	}
	defer func() { _ = r.Close() }() // frees memory only
	var content strings.Builder
	for number := int64(1); ; number = r.Line() {
		line, err := r.Next()
		switch {
		case errors.Is(err, io.EOF):
			return content.String(), nil
		case err != nil:
			return "", replaceHint(err)
		case int64(content.Len())+r.Line() > 4*maxFileBytes: // it was compressed
			return "", errTooLarge
		}
		content.WriteString(strings.Repeat("\n", int(r.Line()-number)))
		content.Write(line)
	}
}

// replaceHint removes advice about keys that only `map` has.
func replaceHint(err error) error {
	if e, ok := errors.AsType[*table.Error](err); ok {
		return fmt.Errorf("line %d: %s; save it as CSV or ICS in UTF-8", max(e.Line, 1), e.Msg)
	}
	return err
}
