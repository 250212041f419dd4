// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"errors"
	"strings"
	"sync"

	"github.com/volley-batch/volley/client"
)

// Error says that the coordinator or the worker of this process could not start
// or had to stop: the disk is full, the state is damaged.
type Error struct {
	// What has ended; empty where it did not begin.
	What string
	Err  error
}

func (e *Error) Error() string {
	if e.What == "" {
		return e.Err.Error()
	}
	// "the coordinator has stopped: coordinator: …" says it twice.
	text := strings.TrimPrefix(e.Err.Error(), "open the ")
	return e.What + ": " + strings.TrimPrefix(text, "coordinator: ")
}

func (e *Error) Unwrap() error { return e.Err }

// wrapError leaves the errors of calls as they are: their kind says more.
func wrapError(what string, err error) error {
	if _, ok := errors.AsType[*client.Error](err); ok {
		return err
	}
	if _, ok := errors.AsType[*Error](err); ok {
		return err
	}
	return &Error{What: what, Err: err}
}

// firstFailure is how the parts of an instance say that they ended by themselves.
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

// Err gives an error when the coordinator or the worker of this process ends
// by itself.
func (e *firstFailure) Err() <-chan error { return e.errs }
