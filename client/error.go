// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// ErrorKind says what a caller can do about an error.
type ErrorKind int

// The kinds of errors.
const (
	// Internal is a defect, of the coordinator or of this package.
	Internal ErrorKind = iota
	// Unreachable: no coordinator answers.
	Unreachable
	// NotFound: the job, task or file does not exist.
	NotFound
	// Refused: the request is well-formed, but the current state forbids it.
	Refused
	// Invalid: the request is wrong; the text names field and value.
	Invalid
	// Unauthenticated: the coordinator rejects the credential.
	Unauthenticated
	// Canceled: the context ended. Use errors.Is to tell cancellation from a
	// deadline.
	Canceled
)

// Error is the type of this package's errors.
type Error struct {
	Kind ErrorKind
	// Op is the operation, for example "submit job". It may be empty.
	Op string
	// Msg is the message for users.
	Msg string
	// Err is the cause. Its text is not meant for users.
	Err error
}

func (e *Error) Error() string {
	if e.Op == "" {
		return e.Msg
	}
	return e.Op + ": " + e.Msg
}

func (e *Error) Unwrap() error { return e.Err }

// ErrAged is wrapped by the NotFound error of [Client.Resolve] and [Client.Job] for a job that has aged.
var ErrAged = errors.New("the job has aged")

// Kind returns the kind of an error, which may be wrapped. Errors from other
// packages are Internal.
func Kind(err error) ErrorKind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return Internal
}

// contextError is ctx.Err for a call that has ended. The coordinator knows the
// deadline too, and may end the call before our own timer fires.
func contextError(ctx context.Context) error {
	if d, ok := ctx.Deadline(); ok && ctx.Err() == nil && !time.Now().Before(d) {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

func lastClause(msg string) string {
	msg = strings.TrimRight(msg, `"`)
	if i := strings.LastIndex(msg, ": "); i >= 0 {
		return msg[i+2:]
	}
	return msg
}

func invalid(op, format string, args ...any) error {
	return &Error{Kind: Invalid, Op: op, Msg: fmt.Sprintf(format, args...)}
}
