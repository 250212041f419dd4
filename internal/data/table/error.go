// SPDX-License-Identifier: Apache-2.0

package table

import "fmt"

// Error is a fault in a file, or in the options for it.
type Error struct {
	Name string // of the file
	// Line counts from 1; in Parquet it is the row. 0: the file as a whole.
	Line int64
	Msg  string
	Hint string // what to do; may be empty
	Err  error  // the cause, if reading failed; Msg has its text
}

func (e *Error) Error() string {
	text := e.Name + ": " + e.Msg
	if e.Line > 0 {
		text = fmt.Sprintf("%s:%d: %s", e.Name, e.Line, e.Msg)
	}
	if e.Hint != "" {
		text += "; " + e.Hint
	}
	return text
}

func (e *Error) Unwrap() error { return e.Err }

// clip shortens a user's text for a message.
func clip(text string) string { return fmt.Sprintf("%.60q", text) }
