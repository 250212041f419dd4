// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/sharding"
)

// ProtocolVariable is for the environment of a program, and tells it which lines it may send.
const ProtocolVariable = "VOLLEY_SERVE_PROTOCOL=2"

// WarningsVariable tells a program that it may also send "warning".
const WarningsVariable = "VOLLEY_SERVE_WARNINGS=1"

// FilesVariable tells a program that it may ask for pieces of "files".
const FilesVariable = "VOLLEY_SERVE_FILES=1"

// WritersVariable tells a program that it may send "leftOpen" and "writesLater".
const WritersVariable = "VOLLEY_SERVE_WRITERS=1"

// protocolKeys are the keys of a request, for messages.
const protocolKeys = `"next", "first", "rows", "done", "references", "values", "files", "computed", "part", "split", "again", "after", "times", "warning", "leftOpen" or "writesLater"`

// answer is what a program says about one record.
type answer struct {
	id  uint64
	row []byte // a JSON object; nil: none
	// failure is the JSON value that says why the record failed; nil: it is done.
	failure []byte
}

// parseRow reads an object or null. A row whose "error" is an object, or a string that is not empty, says
// that its record failed.
func (a *answer) parseRow(s *scanner) bool {
	if s.Peek() != '{' {
		return bytes.HasPrefix(s.Text[s.At:], []byte("null")) && s.Literal("null") || s.Fail("a row, which is an object or null,")
	}
	row, e, ok := s.row()
	if a.row = row; len(e) > 0 && (e[0] == '{' || e[0] == '"' && len(e) > 2) {
		a.failure = e
	}
	return ok
}

// message returns the failure as text: a string as it is, and an object by its "type" and "message".
func (a *answer) message() string {
	var s string
	if json.Unmarshal(a.failure, &s) == nil {
		return cmp.Or(s, "failed")
	}
	var e struct{ Type, Message string }
	switch {
	case json.Unmarshal(a.failure, &e) != nil || e.Type == "" && e.Message == "":
		return string(a.failure)
	case e.Type == "" || e.Message == "":
		return e.Type + e.Message
	}
	return e.Type + ": " + e.Message
}

// request is a line of the protocol. It points into the line, and reuses its memory from line to line.
type request struct {
	answers []answer // of "done"
	// rows answer the batch that begins with the id first. They have no ids of their own.
	rows               []answer
	first              uint64
	hasRows, hasFirst  bool
	next               uint64 // how many records the program asks for; 0: it does not ask
	references, values bool
	files              bool
	computed, again    []sharding.Run // ids
	after              string         // the error that is the reason for again
	part               *closedPart
	split              *split
	times              StageTimes
	warning            string
	writers            Writers
	scan               scanner
}

// split is the value of "split".
type split struct {
	First *uint64
	Error json.RawMessage
}

// isBatchKey reports whether parseBatchMember reads a key.
func isBatchKey(key string) bool {
	switch key {
	case "references", "values", "files", "computed", "part", "split", "again", "after", "times", "warning", "leftOpen", "writesLater":
		return true
	}
	return false
}

// parseBatchMember reads the value of a key that comes at most once for a batch, and so may allocate. If that is no
// JSON, ok is false, and the scanner has the error.
func (r *request) parseBatchMember(key string) (ok bool, err error) {
	value, ok := r.scan.Value(maxDepth)
	switch {
	case !ok:
	case key == "references":
		r.references, err = parseBool(key, value)
	case key == "values":
		r.values, err = parseBool(key, value)
	case key == "files":
		r.files, err = parseBool(key, value)
	case key == "leftOpen":
		r.writers.LeftOpen, err = parseBool(key, value)
	case key == "writesLater":
		r.writers.WritesLater, err = parseBool(key, value)
	case key == "times":
		r.times, err = parseStageTimes(value)
	case key == "warning":
		if !decodeObject(value, &r.warning) {
			err = errors.New(`want a text for "warning"`)
		}
	case key == "after":
		isText := decodeObject(value, &r.after)
		if !isText {
			err = errors.New(`want a text for "after"`)
		}
	case key == "computed" && r.computed == nil:
		r.computed, err = parseIDRuns(key, value)
	case key == "again" && r.again == nil:
		r.again, err = parseIDRuns(key, value)
	case key == "part" && r.part == nil:
		r.part, err = parseClosedPart(value)
	case key == "split" && r.split == nil:
		r.split = &split{Error: []byte("null")}
		if !decodeObject(value, r.split) || r.split.First == nil {
			err = errors.New(`want a batch for "split", like {"first": 17, "error": "why"}`)
		}
	default:
		err = fmt.Errorf("%q comes twice on a line", key)
	}
	return ok, err
}

func parseBool(key string, value []byte) (bool, error) {
	if string(value) != "true" && string(value) != "false" {
		return false, fmt.Errorf("want true or false for %q", key)
	}
	return value[0] == 't', nil
}

// decodeObject reports whether value fits into a struct, and has no other keys.
func decodeObject(value []byte, into any) bool {
	d := json.NewDecoder(bytes.NewReader(value))
	d.DisallowUnknownFields()
	return d.Decode(into) == nil
}

// parse reads a line. ours is false if its first key is none of protocolKeys.
func (r *request) parse(line []byte) (ours bool, err error) {
	s := &r.scan
	s.reset(line)
	r.answers, r.rows, r.hasRows, r.hasFirst, r.next = r.answers[:0], r.rows[:0], false, false, 0
	r.files = false
	r.references, r.values, r.computed, r.part, r.split, r.times = false, false, nil, nil, nil, StageTimes{}
	r.warning = ""
	r.writers = Writers{}
	r.again = nil
	r.after = ""
	if !s.Consume('{') {
		return false, nil
	}
	for {
		key, ok := s.key()
		switch {
		case ok && string(key) == "done":
			ok = r.parseAnswers()
		case ok && string(key) == "rows":
			r.hasRows, ok = true, r.parseRows()
		case ok && string(key) == "first":
			r.hasFirst = true
			r.first, ok = s.wholeNumber(`the number that came as "first"`)
		case ok && string(key) == "next":
			const want = `the number of records for "next", 1 or more,`
			if s.Peek() == '0' {
				ok = s.Fail(want)
			} else {
				r.next, ok = s.wholeNumber(want)
			}
		case ok && isBatchKey(string(key)):
			if ok, err = r.parseBatchMember(string(key)); err != nil {
				return true, err
			}
		case !ours:
			return false, nil
		case ok:
			return true, fmt.Errorf(`unknown key %q beside %s`, text.Clip(string(key), 60), protocolKeys)
		}
		ours = true
		if !ok || !s.Consume(',') {
			_ = ok && (s.Consume('}') || s.Fail("',' or '}'")) && s.atEnd()
			if s.Want == "" && r.hasRows != r.hasFirst {
				return true, errors.New(`"first" and "rows" belong on one line: {"first": 17, "rows": [row, …]}`)
			}
			return true, s.err()
		}
	}
}

func (r *request) parseRows() bool {
	s := &r.scan
	if !s.Consume('[') {
		return s.Fail(`a list for "rows", like [row, …],`)
	}
	if s.Consume(']') {
		return true
	}
	for {
		if r.rows = append(r.rows, answer{}); !r.rows[len(r.rows)-1].parseRow(s) {
			return false
		}
		if !s.Consume(',') {
			return s.Consume(']') || s.Fail("',' or ']'")
		}
	}
}

func (r *request) parseAnswers() bool {
	s := &r.scan
	if !s.Consume('[') {
		return s.Fail(`a list for "done", like [[id, row], …],`)
	}
	if s.Consume(']') {
		return true
	}
	for r.parseAnswer() {
		if !s.Consume(',') {
			return s.Consume(']') || s.Fail("',' or ']'")
		}
	}
	return false
}

func (r *request) parseAnswer() bool {
	s := &r.scan
	if !s.Consume('[') {
		return s.Fail("[id, row] or [id, null, error]")
	}
	var a answer
	var ok bool
	if a.id, ok = s.wholeNumber("the id of a record"); !ok {
		return false
	}
	if !s.Consume(',') {
		return s.Fail("',' and a row")
	}
	if !a.parseRow(s) {
		return false
	}
	if s.Consume(',') {
		failure, ok := s.Value(maxDepth)
		if !ok {
			return false
		}
		if string(failure) != "null" {
			a.failure = failure
		}
	}
	r.answers = append(r.answers, a)
	return s.Consume(']') || s.Fail("']'")
}

// checkOtherLine says what is wrong with a line that nobody has accepted. It returns nil for one that only
// reports results or metrics: the program does not wait for an answer to that.
func checkOtherLine(line []byte) error {
	var s scanner
	s.reset(line)
	if !s.Consume('{') {
		s.Fail("a JSON object")
		return s.err()
	}
	if s.Consume('}') {
		return errors.New("an empty object; want " + protocolKeys)
	}
	for more := true; more; more = s.Consume(',') {
		key, ok := s.key()
		if ok {
			_, ok = s.Value(maxDepth)
		}
		switch name := string(key); {
		case !ok:
			return s.err()
		case name == "next" || name == "first" || name == "rows" || name == "done" || isBatchKey(name):
			return fmt.Errorf(`%q shares its line only with %s`, name, protocolKeys)
		case name != "metrics" && name != "result":
			return fmt.Errorf(`unknown key %q; want %s`, text.Clip(name, 60), protocolKeys)
		}
	}
	_ = (s.Consume('}') || s.Fail("',' or '}'")) && s.atEnd()
	return s.err()
}
