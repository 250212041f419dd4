// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"iter"
	"time"
)

// Store is a place for objects. It may be used from several goroutines. [CheckKey] says
// what a key is. No key may be the folder of another, such as a and a/b: a directory
// cannot hold both.
type Store interface {
	// Get opens an object from an offset on, for n bytes or, with n < 0, to its end. The
	// caller closes it. Ranges beyond the end are shorter, and empty at the end. A body
	// that breaks off returns an error, never less than was asked for. The context has to
	// live until the body is read.
	Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, Object, error)
	// Put writes an object, and blocks until it is durable. The body is read from its
	// start, and again if need be. What is returned has the tag of what was written.
	Put(ctx context.Context, key string, body io.ReadSeeker, cond Condition) (Object, error)
	// List is the objects whose keys begin with a prefix, in the order of their keys. It
	// ends after the first error. What others have put there under names that are no keys
	// is left out.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete removes objects. One that is not there is no error.
	Delete(ctx context.Context, keys ...string) error
}

// Digested is a body with a known SHA-256. S3 needs the hash to sign a request without TLS, and
// computing it again is a fifth of an upload's CPU time.
type Digested struct {
	*bytes.Reader
	SHA256 [sha256.Size]byte
}

// Object is the metadata of an object.
type Object struct {
	Key  string
	Size int64
	// Tag is an opaque version, S3's ETag. Only Put and a Get of the whole object return it, because a
	// directory would have to read the whole file for every range.
	Tag string
	// Changed is the time of the last write, by the store's clock. Put does not return it.
	Changed time.Time
}

// Condition is what must hold for a Put: one of the two, or nothing.
type Condition struct {
	// Absent: there is no such object.
	Absent bool
	// Tag: it is the one with that tag.
	Tag string
}

// Kinds of errors.
var (
	// ErrNotFound: there is no such object.
	ErrNotFound = errors.New("no such object")
	// ErrCondition: what a Put demanded does not hold.
	ErrCondition = errors.New("the object was changed by somebody else")
	// ErrDenied: the credentials do not allow it, or there are none.
	ErrDenied = errors.New("access denied")
	// ErrNoBucket: the bucket or directory does not exist.
	ErrNoBucket = errors.New("no such bucket")
	// ErrFull: there is no room.
	ErrFull = errors.New("no room left")
	// ErrUnsupported: the store cannot do what is needed.
	ErrUnsupported = errors.New("not supported by this store")
)

// Permanent reports whether a retry is pointless until something changes, such as credentials, the
// bucket or free space.
func Permanent(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrCondition) || Refusal(err) != nil
}

// Refusal returns the kind of an error that affects every request to the store, or nil. The result
// names no object or request, so that all who hit it report the same text.
func Refusal(err error) error {
	for _, kind := range []error{ErrDenied, ErrNoBucket, ErrFull, ErrUnsupported} {
		if errors.Is(err, kind) {
			return kind
		}
	}
	return nil
}

// Check rejects a contradictory condition.
func (c Condition) Check() error {
	if c.Absent && c.Tag != "" {
		return errors.New("a condition cannot require both absence and a tag")
	}
	return nil
}

// SumBytes returns the size of all objects whose keys have a prefix.
func SumBytes(ctx context.Context, s Store, prefix string) (total int64, _ error) {
	for o, err := range s.List(ctx, prefix) {
		if err != nil {
			return 0, err
		}
		total += o.Size
	}
	return total, nil
}
