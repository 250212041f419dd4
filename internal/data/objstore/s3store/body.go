// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// maxResumes is how often one body may be resumed.
const maxResumes = 5

// body is what Get returns. It goes on where a connection has broken.
type body struct {
	ctx   context.Context
	store *Store
	key   string
	tag   string
	src   io.ReadCloser
	// The next byte, and the one behind the last.
	next, end   int64
	resumesLeft int
}

func (b *body) Read(p []byte) (int, error) {
	for {
		n, err := b.src.Read(p)
		b.next += int64(n)
		if err == nil {
			return n, nil
		}
		if b.next == b.end {
			// The SDK has compared a checksum here, if the whole object was read.
			if !errors.Is(err, io.EOF) {
				err = b.store.wrapError("get", b.key, err)
			}
			return n, err
		}
		if err := b.resume(err); err != nil {
			return n, b.store.wrapError("get", b.key, err)
		}
		if n > 0 {
			return n, nil
		}
	}
}

// resume reopens the body after an error, or returns why it cannot.
func (b *body) resume(cause error) error {
	if errors.Is(cause, io.EOF) {
		cause = io.ErrUnexpectedEOF
	}
	if err := b.ctx.Err(); err != nil {
		return err
	}
	if b.resumesLeft == 0 {
		return fmt.Errorf("byte %d of %d: %w", b.next, b.end, cause)
	}
	b.resumesLeft--
	b.src.Close()
	out, _, err := b.store.getRange(b.ctx, b.key, b.next, b.end-b.next, b.tag)
	if httpStatus(err) == http.StatusPreconditionFailed {
		// Not ErrCondition: to read again from the start helps.
		return errors.New("it was replaced while it was read")
	}
	if err != nil {
		return fmt.Errorf("continue at byte %d: %w", b.next, err)
	}
	b.src = out.Body
	return nil
}

func (b *body) Close() error { return b.src.Close() }
