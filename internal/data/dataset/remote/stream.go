// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// maxStreamedScopes is how many folders of a pattern with braces are listed at once, each in its own ranges.
const maxStreamedScopes = 8

// Stream is a listing that goes on only as fast as it is read. It belongs to one goroutine.
type Stream struct {
	pattern *keyPattern
	spans   chan Span
	cancel  context.CancelFunc
	// err is set before spans is closed.
	err error
}

// OpenStream begins to list what a pattern matches, with any number of objects, until ctx ends. It returns nil for a
// name without wildcards, for braces of which an alternative has none or whose folders interleave, and for a pattern that
// List would refuse.
func OpenStream(ctx context.Context, pattern string) *Stream {
	bucket, key, err := splitURL(pattern)
	if err != nil || storeQuery.MatchString(pattern) || len(key) > maxPattern {
		return nil
	}
	p, err := parsePattern(key)
	if err != nil || strings.HasSuffix(key, "/") || slices.ContainsFunc(p.scopes, func(s scope) bool { return s.exact }) {
		return nil
	}
	scopes := listOuterScopes(p.scopes)
	if mayInterleave(scopes) {
		return nil
	}
	s := &Stream{pattern: p, spans: make(chan Span)}
	ctx, s.cancel = context.WithCancel(ctx)
	go func() {
		defer close(s.spans)
		s.err = s.listScopes(ctx, bucket, key, scopes)
	}()
	return s
}

// listOuterScopes returns those that no other has all keys of, by their prefixes. It leaves out a verbatim one.
func listOuterScopes(all []scope) []scope {
	isCovered := func(inner scope) bool {
		return slices.ContainsFunc(all, func(outer scope) bool {
			rest, isInside := strings.CutPrefix(inner.prefix, outer.prefix)
			reachesAll := !outer.flat || (inner.flat && !strings.Contains(rest, "/"))
			isAlsoListed := outer != inner && !outer.verbatim
			return isAlsoListed && isInside && reachesAll
		})
	}
	scopes := slices.DeleteFunc(slices.Clone(all), func(s scope) bool { return s.verbatim || isCovered(s) })
	slices.SortFunc(scopes, func(a, b scope) int { return strings.Compare(a.prefix, b.prefix) })
	return scopes
}

// mayInterleave reports whether a key of one of some sorted scopes may lie between two of another.
func mayInterleave(scopes []scope) bool {
	for i, s := range scopes[1:] {
		if strings.HasPrefix(s.prefix, scopes[i].prefix) {
			return true
		}
	}
	return false
}

// listScopes sends the spans of some scopes as those of one listing. key is the text of the pattern.
func (s *Stream) listScopes(ctx context.Context, bucket, key string, scopes []scope) error {
	if last := s.pattern.scopes[len(s.pattern.scopes)-1]; last.verbatim { // first, since a match there changes what the pattern means
		err := listRanges(ctx, lister{clientOf(ctx), bucket, last.prefix, last.flat}, func(span Span) error {
			_, err := keepMatches(s.pattern, key, span.Objects)
			return err
		})
		if err != nil && !errors.Is(err, objstore.ErrDenied) {
			return err
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxStreamedScopes)
	for i, own := range scopes {
		group.Go(func() error {
			return listRanges(ctx, lister{clientOf(ctx), bucket, own.prefix, own.flat}, func(span Span) (err error) {
				span.Objects, err = keepMatches(s.pattern, key, span.Objects)
				if err != nil {
					return err
				}
				select {
				case s.spans <- placeInScope(span, i, len(scopes)):
					return nil
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			})
		})
	}
	return group.Wait()
}

// placeInScope gives the span of one of so many scopes bounds by which the scopes follow each other.
func placeInScope(span Span, scope, scopes int) Span {
	if scopes == 1 {
		return span
	}
	mark := func(n int, key string) string { return fmt.Sprintf("%06d %s", n, key) }
	if span.After != "" || scope > 0 {
		span.After = mark(scope, span.After)
	}
	switch {
	case span.Through != "":
		span.Through = mark(scope, span.Through)
	case scope+1 < scopes:
		span.Through = mark(scope+1, "")
	}
	return span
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
