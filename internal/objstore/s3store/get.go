// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/volley-batch/volley/internal/objstore"
)

// resumes is how often one body may be resumed.
const resumes = 5

// Get implements objstore.Store.
func (s *Store) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, objstore.Object, error) {
	if err := objstore.CheckRange(key, offset); err != nil {
		return nil, objstore.Object{}, err
	}
	if n == 0 {
		return s.empty(ctx, key)
	}
	out, size, err := s.open(ctx, key, offset, n, "")
	if status(err) == http.StatusRequestedRangeNotSatisfiable {
		return s.empty(ctx, key) // the offset is at the end, or beyond it
	}
	if err != nil {
		return nil, objstore.Object{}, s.fail("get", key, err)
	}
	obj := objstore.Object{Key: key, Size: size, Changed: aws.ToTime(out.LastModified)}
	if offset == 0 && n < 0 {
		obj.Tag = aws.ToString(out.ETag)
	}
	b := &body{ctx: ctx, store: s, key: key, tag: aws.ToString(out.ETag), src: out.Body, next: offset, left: resumes}
	b.end = offset + aws.ToInt64(out.ContentLength)
	return b, obj, nil
}

// empty serves a zero-length range, which S3 cannot express, with a HEAD request.
func (s *Store) empty(ctx context.Context, key string) (io.ReadCloser, objstore.Object, error) {
	out, err := s.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + key)})
	if err != nil {
		return nil, objstore.Object{}, s.fail("get", key, err)
	}
	obj := objstore.Object{Key: key, Size: aws.ToInt64(out.ContentLength), Changed: aws.ToTime(out.LastModified)}
	return io.NopCloser(bytes.NewReader(nil)), obj, nil
}

// open asks for a range, of the object with a tag if there is one, and checks that the
// answer is that range. It returns the size of the whole object.
func (s *Store) open(ctx context.Context, key string, offset, n int64, tag string) (*s3.GetObjectOutput, int64, error) {
	in := &s3.GetObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + key)}
	if tag != "" {
		in.IfMatch = &tag
	}
	switch {
	case n > 0:
		in.Range = aws.String(fmt.Sprintf("bytes=%d-%d", offset, offset+n-1))
	case offset > 0:
		in.Range = aws.String(fmt.Sprintf("bytes=%d-", offset))
	}
	out, err := s.client.GetObject(ctx, in, func(o *s3.Options) {
		if in.Range != nil {
			// Some servers send the checksum of the whole object with a part of it.
			o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		}
	})
	if err != nil {
		return nil, 0, err
	}
	got := aws.ToInt64(out.ContentLength)
	if in.Range == nil || got == 0 {
		return out, got, nil
	}
	size, err := checkRange(aws.ToString(out.ContentRange), offset, n, got)
	if err != nil {
		out.Body.Close()
		return nil, 0, err
	}
	return out, size, nil
}

// checkRange reads the header "bytes FIRST-LAST/SIZE", and returns the size.
func checkRange(header string, offset, n, got int64) (int64, error) {
	_, text, _ := strings.Cut(header, "/")
	size, err := strconv.ParseInt(text, 10, 64)
	if err != nil || !strings.HasPrefix(header, fmt.Sprintf("bytes %d-", offset)) {
		return 0, fmt.Errorf("%w: asked for a range, it has sent %d bytes from %q", objstore.ErrUnsupported, got, header)
	}
	want := size - offset
	if n > 0 {
		want = min(want, n)
	}
	if got != want {
		return 0, fmt.Errorf("asked for %d bytes from %d, the server has sent %d", want, offset, got)
	}
	return size, nil
}

// body is what Get returns. It goes on where a connection has broken.
type body struct {
	ctx   context.Context
	store *Store
	key   string
	tag   string
	src   io.ReadCloser
	// The next byte, and the one behind the last.
	next, end int64
	left      int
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
				err = b.store.fail("get", b.key, err)
			}
			return n, err
		}
		if err := b.resume(err); err != nil {
			return n, b.store.fail("get", b.key, err)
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
	if b.left == 0 {
		return fmt.Errorf("byte %d of %d: %w", b.next, b.end, cause)
	}
	b.left--
	b.src.Close()
	out, _, err := b.store.open(b.ctx, b.key, b.next, b.end-b.next, b.tag)
	if status(err) == http.StatusPreconditionFailed {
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
