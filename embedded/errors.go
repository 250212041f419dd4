// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"errors"
	"strings"
	"sync"

	"github.com/volley-batch/volley/client"
)

// Error reports that the coordinator or the worker of this process could not start or had to stop:
// the disk is full, the state is damaged.
type Error struct {
	// What names the part that failed. It may be empty.
	What string
	Err  error
}

func (e *Error) Error() string {
	if e.What == "" {
		return e.Err.Error()
	}
	// Avoid "the coordinator has stopped: coordinator: …".
	text := strings.TrimPrefix(e.Err.Error(), "open the ")
	return e.What + ": " + strings.TrimPrefix(text, "coordinator: ")
}

func (e *Error) Unwrap() error { return e.Err }

// wrapError wraps err in an *Error, unless it is a client error, whose kind is more specific.
func wrapError(what string, err error) error {
	if _, ok := errors.AsType[*client.Error](err); ok {
		return err
	}
	if _, ok := errors.AsType[*Error](err); ok {
		return err
	}
	return &Error{What: what, Err: err}
}

// firstFailure records the first fatal error of an instance's coordinator or worker.
type firstFailure struct {
	once sync.Once
	// done is closed when first is set.
	done  chan struct{}
	first error
	errs  chan error
}

func newFirstFailure() firstFailure {
	return firstFailure{done: make(chan struct{}), errs: make(chan error, 1)}
}

// fail keeps the first error: the others follow from it.
func (e *firstFailure) fail(what string, err error) {
	e.once.Do(func() {
		e.first = &Error{What: what, Err: err}
		close(e.done)
		e.errs <- e.first
	})
}

// Err delivers an error if the coordinator or the worker of this process fails.
func (e *firstFailure) Err() <-chan error { return e.errs }
