// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// Stream is a listing that goes on only as fast as it is read. It belongs to one goroutine.
type Stream struct {
	spans  chan Span
	cancel context.CancelFunc
	// err is set before spans is closed.
	err error
}

// OpenStream begins to list what a pattern matches, with any number of objects, until ctx ends. It returns nil for a
// name without wildcards, for a pattern whose braces name several folders, and for one that List would refuse.
func OpenStream(ctx context.Context, pattern string) *Stream {
	bucket, key, err := splitURL(pattern)
	if err != nil || storeQuery.MatchString(pattern) || len(key) > maxPattern {
		return nil
	}
	p, err := parsePattern(key)
	if err != nil || len(p.scopes) > 1 {
		return nil
	}
	if p.scopes[0].exact || strings.HasSuffix(key, "/") {
		return nil
	}
	s := &Stream{spans: make(chan Span)}
	ctx, s.cancel = context.WithCancel(ctx)
	go func() {
		defer close(s.spans)
		s.err = listRanges(ctx, lister{clientOf(ctx), bucket, p.scopes[0].prefix, p.scopes[0].flat}, func(span Span) (err error) {
			span.Objects, err = keepMatches(p, key, span.Objects)
			if err != nil {
				return err
			}
			select {
			case s.spans <- span:
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		})
	}()
	return s
}

// errLiteralKey is for a key that the pattern names if its wildcards or braces are text.
var errLiteralKey = errors.New("the pattern is also the name of an object")

func keepMatches(p *keyPattern, text string, objects []Object) (matches []Object, _ error) {
	for _, o := range objects {
		switch expanded, verbatim := p.match(o.Key); {
		case isFolderMarker(o):
		case verbatim || o.Key == text:
			return nil, fmt.Errorf("%w: %s", errLiteralKey, o.URL)
		case expanded:
			if err := checkETag(o); err != nil {
				return nil, err
			}
			matches = append(matches, o)
		}
	}
	return matches, nil
}

// Next blocks until there is a span, which has only the matching objects. After the last it returns io.EOF.
func (s *Stream) Next() (Span, error) {
	span, ok := <-s.spans
	switch {
	case ok:
		return span, nil
	case s.err != nil:
		return Span{}, s.err
	}
	return Span{}, io.EOF
}

// Close ends the listing. It may be called from any goroutine, and several times.
func (s *Stream) Close() { s.cancel() }

// NeedsList reports whether List may succeed where a Stream has failed with an error.
func NeedsList(err error) bool {
	return errors.Is(err, ErrNoRanges) || errors.Is(err, errLiteralKey) || errors.Is(err, objstore.ErrDenied)
}
