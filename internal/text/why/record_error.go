// SPDX-License-Identifier: Apache-2.0

package why

import "strings"

const (
	// These begin lines of a record's error: Volley's own note, and the exception that the Python package sends last.
	noteMark   = "\nnote from volley: "
	pickleMark = "\npickle: "
)

// WithRecordNote adds a line, which may be empty, to the error of a record. To stay within maxBytes it shortens the text
// before it.
func WithRecordNote(recordError, note string, maxBytes int) string {
	if note == "" {
		return recordError
	}
	end := strings.LastIndex(recordError, pickleMark)
	if end < 0 {
		end = len(recordError)
	}
	rest := noteMark + note + recordError[end:]
	if len(rest) >= maxBytes {
		return recordError
	}
	return strings.ToValidUTF8(recordError[:min(end, maxBytes-len(rest))], "") + rest
}

// RecordSummary is the error of a record for a line of text. The Python package reports an exception as one line,
// followed by its traceback and its pickle, which are left out. The task's log has the traceback too.
func RecordSummary(recordError string) string {
	if before, noted, hasNote := strings.Cut(recordError, noteMark); hasNote {
		_, pickle, isPickled := strings.Cut(noted, pickleMark)
		recordError = before
		if isPickled {
			recordError += pickleMark + pickle
		}
	}
	summary, rest, _ := strings.Cut(recordError, "\n")
	if strings.HasPrefix(rest, "Traceback (most recent call last):") || strings.Contains(rest, pickleMark) {
		return summary
	}
	return recordError
}
